//! The URLs in flags and in the member list.

use std::fmt;
use std::net::ToSocketAddrs;
use std::str::FromStr;

use hyper::Uri;

/// `http://HOST:PORT` or `https://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Url {
    /// Whether the scheme is `https`.
    pub is_tls: bool,
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The TCP port.
    pub port: u16,
}

impl Url {
    /// Whether both URLs have the same scheme and port.
    pub const fn has_port_of(&self, other: &Url) -> bool {
        self.is_tls == other.is_tls && self.port == other.port
    }

    /// Whether both URLs resolve to a common address.
    pub fn leads_to(&self, other: &Url) -> bool {
        let addresses = |url: &Url| (&*url.host, url.port).to_socket_addrs().into_iter().flatten();
        self.has_port_of(other)
            && addresses(self).any(|own| addresses(other).any(|address| address == own))
    }
}

impl FromStr for Url {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Url, Self::Err> {
        let parse = || {
            let uri: Uri = text.trim().parse().ok()?;
            let scheme = uri.scheme_str().filter(|scheme| ["http", "https"].contains(scheme))?;
            let host = uri.host()?.trim_matches(['[', ']']).to_owned();
            let port = uri.port_u16()?;
            (uri.path() == "/").then_some(Url { is_tls: scheme == "https", host, port })
        };
        parse().ok_or("must be http://HOST:PORT or https://HOST:PORT")
    }
}

impl fmt::Display for Url {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Url { host, port, .. } = self;
        let scheme = if self.is_tls { "https" } else { "http" };
        if host.contains(':') {
            write!(f, "{scheme}://[{host}]:{port}")
        } else {
            write!(f, "{scheme}://{host}:{port}")
        }
    }
}

/// Formats `urls` as the member list has them: as sorted strings.
pub fn sorted<'a>(urls: impl IntoIterator<Item = &'a Url>) -> Vec<String> {
    let mut texts: Vec<String> = urls.into_iter().map(Url::to_string).collect();
    texts.sort();
    texts
}
