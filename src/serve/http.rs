//! The HTTP API over this node: who is let in, how requests may travel, and what it serves.

use peat_gateway_cluster::Handle;
use prometheus::Registry;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use super::ServeError;
use crate::api::{Access, ApiSettings, Notices, ServerCertificate, Tokens};
use crate::config::{self, Config};
use crate::keys::Keyring;
use crate::service::mesh_address::MeshAddresses;
use crate::service::{Service, Settings};

/// Builds the use cases over a running node.
pub(super) fn service(config: &Config, handle: &Handle, keyring: &Keyring) -> Service {
    let settings = Settings {
        sinks: super::sink_settings(config),
        mesh_node_name: config.mesh.node_name.clone(),
        mesh: MeshAddresses { bind: config.mesh.bind, advertise: config.mesh.advertise.clone() },
    };
    Service::new(handle.clone(), keyring.clone(), settings)
}

/// Reads the API's certificate, where it has one. Blocks shortly; for start only.
///
/// # Errors
/// Its files can't be used.
pub(super) fn certificate(config: &Config) -> Result<Option<ServerCertificate>, ServeError> {
    let config::Gateway { tls_cert, tls_key, .. } = &config.gateway;
    let (Some(cert), Some(key)) = (tls_cert, tls_key) else {
        return Ok(None);
    };
    ServerCertificate::load(cert.clone(), key.clone()).map(Some).map_err(ServeError::Certificate)
}

/// Says at the start what plain HTTP means for other machines: they are refused, or others can read along.
fn warn_of_plain_http(gateway: &config::Gateway, allowed: bool) {
    if allowed {
        warn!(
            "PEAT_ALLOW_PLAIN_HTTP or --insecure-open lets plain HTTP of other machines pass: whoever can listen \
             there reads their tokens and secrets"
        );
    } else if gateway.tls_cert.is_none() && gateway.trusted_proxies.is_empty() {
        warn!(
            "the HTTP API has no certificate, so other machines are refused; set PEAT_TLS_CERT and PEAT_TLS_KEY, \
             or PEAT_TRUSTED_PROXIES where a proxy speaks TLS for it"
        );
    }
}

/// What the API is told. `registry` is where all of this node's metrics are, `draining` says that a
/// planned stop has begun.
pub(super) fn settings(
    config: &Config,
    certificate: Option<ServerCertificate>,
    registry: &Registry,
    draining: &CancellationToken,
) -> ApiSettings {
    let gateway = &config.gateway;
    let access = match &gateway.admin_token {
        Some(token) => Access::Tokens(Tokens::new(token.expose().lines())),
        None if gateway.insecure_open => Access::Open,
        None => Access::Loopback,
    };
    let allow_plain_http = gateway.allow_plain_http || gateway.insecure_open;
    if !gateway.bind.ip().is_loopback() {
        warn_of_plain_http(gateway, allow_plain_http);
    }
    ApiSettings {
        access,
        registry: registry.clone(),
        draining: draining.clone(),
        notices: Notices::default(),
        certificate,
        trusted_proxies: gateway.trusted_proxies.clone(),
        allow_plain_http,
    }
}
