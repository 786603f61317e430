//! Finds the cluster that the flags name.

use laconic_server::{Credentials, Remote};

use crate::cli::endpoints::Endpoints;
use crate::cli::failure::Failure;

pub fn find(flags: &Endpoints) -> Result<Remote, Failure> {
    if flags.cert.is_some() != flags.key.is_some() {
        return Err(Failure::input("--cert and --key need each other"));
    }
    let identity = flags.cert.clone().zip(flags.key.clone());
    let credentials = Credentials { authorities: flags.cacert.clone(), identity };
    Ok(Remote::find(&flags.endpoints, &credentials)?)
}
