//! Records of TLS, and how long each is.

/// Finds the records of TLS in one direction of a connection.
#[derive(Clone, Debug, Default)]
pub struct Records {
    /// An incomplete record header.
    head: Vec<u8>,
    /// How much of a record is still to come.
    left: u32,
    is_lost: bool,
    begin: Begin,
}

/// The progress of a connection's handshake.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Begin {
    /// The handshake is complete.
    #[default]
    Over,
    /// The key exchange. In TLS 1.3 it looks like data, up to a record of known length.
    Keys,
    /// The next record is encrypted.
    Changed,
    /// The head of HTTP's answer comes next.
    Head,
}

/// The length of a record's head.
const HEAD: usize = 5;

impl Records {
    /// Something is missing: records are found again where a packet begins with one.
    pub fn miss(&mut self) {
        *self = Records { is_lost: true, ..Records::default() };
    }

    /// Processes the next bytes. The length of each record with data, without its head, goes to
    /// `out` when the record is complete.
    pub fn take_in(&mut self, mut bytes: &[u8], out: &mut impl FnMut(u32)) {
        if self.is_lost && !is_record(bytes) {
            return;
        }
        self.is_lost = false;
        while !bytes.is_empty() {
            if self.left == 0 {
                let needed = (HEAD - self.head.len()).min(bytes.len());
                self.head.extend_from_slice(&bytes[..needed]);
                bytes = &bytes[needed..];
                if self.head.len() < HEAD {
                    return;
                }
                if !is_record(&self.head) {
                    return self.miss();
                }
                self.left = u32::from(u16::from_be_bytes([self.head[3], self.head[4]]));
            }
            let read = (self.left as usize).min(bytes.len());
            bytes = &bytes[read..];
            self.left -= read as u32;
            if self.left == 0 {
                let length = u32::from(u16::from_be_bytes([self.head[3], self.head[4]]));
                if self.is_message(self.head[0], length) {
                    out(length);
                }
                self.head.clear();
            }
        }
    }
}

impl Records {
    /// Whether a record carries messages, and not the handshake or HTTP headers.
    fn is_message(&mut self, kind: u8, length: u32) -> bool {
        let (begin, is_message) = match (kind, self.begin) {
            (HANDSHAKE, _) if self.begin == Begin::Over => (Begin::Keys, false),
            (CHANGE, Begin::Keys) => (Begin::Changed, false),
            // The end of the handshake in TLS 1.2, then in 1.3.
            (HANDSHAKE, Begin::Changed) => (Begin::Head, false),
            (DATA, Begin::Keys | Begin::Changed) if FINISHED.contains(&length) => {
                (Begin::Head, false)
            }
            (DATA, Begin::Head) => (Begin::Over, false),
            (DATA, Begin::Over) => (Begin::Over, true),
            (_, begin) => (begin, false),
        };
        self.begin = begin;
        is_message
    }
}

/// Types of records.
const CHANGE: u8 = 20;
const HANDSHAKE: u8 = 22;
const DATA: u8 = 23;
/// The length of the Finished record, for each of the two digest sizes.
const FINISHED: [u32; 2] = [53, 69];

/// Whether `data` begins with a record of TLS.
pub fn is_record(data: &[u8]) -> bool {
    matches!(data, [CHANGE..=DATA, 3, 0..=4, high, _, ..] if *high <= 0x48)
}
