//! Finds the cluster that the flags name.

use laconic_admin::{Credentials, Remote};

use crate::cli::endpoints::Endpoints;
use crate::cli::failure::Failure;

/// The cluster, to which all endpoints must belong.
pub fn find(flags: &Endpoints) -> Result<Remote, Failure> {
    Ok(find_first(flags)?.of_one_cluster()?)
}

/// The cluster of the first endpoint that answers. Its diagnosis names the endpoints of others.
pub fn find_first(flags: &Endpoints) -> Result<Remote, Failure> {
    Ok(Remote::find(&flags.endpoints, &credentials(flags)?)?)
}

/// The certificates and the user that the flags name.
pub fn credentials(flags: &Endpoints) -> Result<Credentials, Failure> {
    if flags.cert.is_some() != flags.key.is_some() {
        return Err(Failure::input("--cert and --key need each other"));
    }
    let identity = flags.cert.clone().zip(flags.key.clone());
    let login = flags.user.as_ref().map(|user| match &flags.password {
        Some(password) => Some((user.clone(), password.clone())),
        None => user.split_once(':').map(|(name, password)| (name.into(), password.into())),
    });
    let missing = || Failure::input("--user needs NAME:PASSWORD, or --password");
    let login = login.map(|login| login.ok_or_else(missing)).transpose()?;
    Ok(Credentials { authorities: flags.cacert.clone(), identity, login })
}
