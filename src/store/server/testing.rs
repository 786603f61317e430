//! What the unit tests share: flags, and keys and certificates in temporary files.

use std::path::PathBuf;

use base64::prelude::{BASE64_STANDARD, Engine};
use laconic_common::Failure;
use ring::rand::SystemRandom;
use ring::signature::{EcdsaKeyPair, EcdsaSigningAlgorithm};
use tempfile::TempDir;

use crate::flags::{self, Environment, Flags, Invocation};

/// The flags and the warnings for a command `line` and these `variables`.
pub fn read_flags(line: &str, variables: &[(&str, &str)]) -> Result<(Flags, Vec<String>), Failure> {
    let arguments = Vec::from_iter(line.split_whitespace().map(str::to_owned));
    let variables = variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned()));
    match flags::read(&arguments, &Environment::from_iter(variables))? {
        Invocation::Serve { flags, warnings } => Ok((*flags, warnings)),
        Invocation::Print(text) => panic!("it only prints {text}"),
    }
}

/// The flags of a valid command `line`.
pub fn flags(line: &str) -> Flags {
    read_flags(line, &[]).unwrap().0
}

/// Asserts that `result` blames the operator's input, in one line that contains `words`.
#[track_caller]
pub fn assert_refused<T>(result: Result<T, Failure>, words: &str) {
    match result {
        Err(Failure::Input(line)) => {
            assert!(line.contains(words) && !line.contains('\n'), "{line:?} lacks {words:?}");
        }
        Err(other) => panic!("{other:?} is not about the input"),
        Ok(_) => panic!("it was accepted, instead of failing with {words:?}"),
    }
}

/// A new private key in PKCS #8.
pub fn new_key(algorithm: &'static EcdsaSigningAlgorithm) -> Vec<u8> {
    EcdsaKeyPair::generate_pkcs8(algorithm, &SystemRandom::new()).unwrap().as_ref().to_vec()
}

/// A directory that is deleted with its files when the test ends.
pub struct Files(TempDir);

impl Files {
    pub fn new() -> Files {
        Files(TempDir::new().unwrap())
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.0.path().join(name);
        std::fs::write(&path, content).unwrap();
        path
    }

    /// Writes `der` in PEM format. `label` is such as `CERTIFICATE`.
    pub fn write_pem(&self, name: &str, label: &str, der: &[u8]) -> PathBuf {
        let text = BASE64_STANDARD.encode(der);
        self.write(name, format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n"))
    }
}
