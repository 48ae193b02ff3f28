//! Keeps provider settings out of the state until every node can parse them.

use peat_gateway_state::outcome::code;

use super::Protocol;
use crate::{Error, Kind};

/// The first cluster version in which providers have other settings than [`FIRST_SETTINGS`].
const MORE_SETTINGS_FROM: u16 = 8;
/// The settings of cluster version 7, whose builds fail to read a provider that has any other.
const FIRST_SETTINGS: &[&str] = &[
    "issuer_url",
    "client_id",
    "audiences",
    "scopes",
    "name_claim",
    "groups_claim",
    "clock_skew_s",
    "ca_pem",
    "metadata_xml",
    "entity_id",
    "name_attribute",
    "groups_attribute",
    "authorities_pem",
    "intermediates_pem",
    "policies",
    "purposes",
    "name_from",
    "names",
    "revocation",
    "ocsp_url",
    "crl_urls",
    "crls_pem",
    "offline_grace_ms",
];

/// Rejects settings that the builds of this cluster version may not know.
pub(super) fn check(cluster_version: u16, protocol: &Protocol) -> Result<(), Error> {
    if cluster_version >= MORE_SETTINGS_FROM {
        return Ok(());
    }
    match protocol.settings().keys().find(|name| !FIRST_SETTINGS.contains(&name.as_str())) {
        None => Ok(()),
        Some(name) => {
            let detail = format!(
                "the setting {name} requires cluster version {MORE_SETTINGS_FROM}, but the cluster is at \
                 {cluster_version}: upgrade all nodes, then run `cluster upgrade`"
            );
            Err(Error::new(Kind::Conflict, code::VERSION_NOT_ENABLED, detail))
        }
    }
}
