//! Validates the files that the configuration refers to, for `config check`.

use peat_gateway_cluster::validate_peer_tls;
use peat_gateway_config::{Config, Problems, Process};
use peat_gateway_host::causes::chain;

use super::{ServeError, http, keyring, peer_tls};
use crate::kubernetes::{Remedy as _, StatefulSet};
use crate::otlp;

/// Reads the certificate, key and tile files as startup does, without starting anything. Performs blocking disk I/O.
///
/// # Errors
/// Every problem that would prevent a node from starting.
pub fn check(config: &Config) -> Result<(), Problems> {
    let peers = peer_tls(config).map_or(Ok(()), |files| {
        let own_address = config.cluster.peer_address.as_deref().unwrap_or_default();
        validate_peer_tls(&files, own_address)
    });
    let problems: Vec<String> = [
        http::certificate(config).map(drop).map_err(|error: ServeError| chain(&error)),
        http::check_tiles(config).map_err(|error| chain(&error)),
        peers.map_err(|reason| format!("could not use the peer certificates: {reason}")),
        keyring::check(config).map_err(|error| chain(&error)),
        peat_gateway_backup::recovery::check(config).map_err(|error| chain(&error)),
        StatefulSet::of(&config.cluster).map(drop).map_err(|error| error.describe()),
    ]
    .into_iter()
    .filter_map(Result::err)
    .chain(otlp::Settings::read(&Process, None).err().into_iter().flat_map(|problems| problems.0))
    .collect();
    if problems.is_empty() { Ok(()) } else { Err(Problems(problems)) }
}
