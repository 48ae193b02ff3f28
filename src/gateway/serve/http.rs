//! Sets up this node's HTTP API: authentication, TLS and the service behind the routes.

use std::io::{self, IsTerminal as _, Write as _};

use peat_gateway_api::{Access, ApiSettings, ServerCertificate, Tokens, TrustedProxies, Ui};
use peat_gateway_cluster::{Handle, listen};
use peat_gateway_config::{self as config, Config};
use peat_gateway_control::cluster::overrides::{outbound_policy, public_url};
use peat_gateway_control::formations::mesh_address::MeshAddresses;
use peat_gateway_control::{Service, Settings, providers};
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_keys::Keyring;
use prometheus::Registry;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::ServeError;

/// Builds the service layer on top of a running node.
pub(super) fn service(config: &Config, handle: &Handle, keyring: &Keyring) -> Service {
    let settings = Settings {
        sinks: super::sinks::sink_settings(config, handle),
        providers: provider_settings(config, handle),
        mesh_node_name: config.mesh.node_name.clone(),
        mesh: MeshAddresses {
            bind: listen::supported(config.mesh.bind),
            advertise: config.mesh.advertise.clone(),
        },
    };
    let service = Service::new(handle.clone(), keyring.clone(), settings);
    let crl_bytes_max = config.identity.crl_disk_mib_max.saturating_mul(1 << 20);
    service.providers.keep_crls_in(config.gateway.data_dir.join("crls"), crl_bytes_max);
    service.port_range.set_exposed(config.mesh.service_ports);
    if config.mesh.bind.port() == 0 {
        service.formations.bound_ports().track_ephemeral();
    } else if config.mesh.port_fallback == Some(true) {
        service.formations.bound_ports().enable_fallback(&config.gateway.data_dir);
    }
    if let Some(port) = config.mesh.shared_port {
        service.formations.set_shared_port(port, &config.mesh.shared_advertise);
    }
    service
}

/// Logs the UI's address. If the log is redirected, also prints it on the terminal.
pub(super) fn announce_ui(config: &Config, handle: &Handle) {
    let url = format!("{}/_/", public_url(config, handle).get());
    info!(%url, "serving the admin UI");
    if io::stdout().is_terminal() && !io::stderr().is_terminal() {
        // A terminal that has gone away must not stop the node.
        drop(writeln!(io::stdout(), "Admin UI: {url}"));
    }
}

fn provider_settings(config: &Config, handle: &Handle) -> providers::Settings {
    let identity = &config.identity;
    providers::Settings {
        public_url: public_url(config, handle),
        allow_private: identity.allow_private,
        outbound: outbound_policy(config, handle),
        client_certificates: identity.client_certificates
            || identity.client_certificate_header.is_some(),
        revalidation: peat_gateway_control::access::Revalidation {
            interval_ms: identity.session_revalidation_s.saturating_mul(1000),
            grace_ms: identity.session_grace_s.saturating_mul(1000),
            session_unverified_ms: identity.session_unverified_s.saturating_mul(1000),
            api_token_unverified_ms: identity.api_token_unverified_s.saturating_mul(1000),
        },
        configured: config.oidc.clone().map(|settings| providers::Configured {
            settings,
            secret: identity.oidc_client_secret.clone(),
            admin_group: identity.oidc_admin_group.clone(),
        }),
    }
}

/// Checks the PMTiles file of the UI's map, if one is configured. Blocks.
pub(super) fn check_tiles(config: &Config) -> Result<(), ServeError> {
    let url = config.gateway.ui_tile_url.as_deref();
    let Some(path) = url.and_then(config::tile_archive_path) else { return Ok(()) };
    peat_gateway_api::check_tile_archive(&path).map_err(|source| ServeError::Start {
        action: "use the tile archive",
        target: format!("{} (PEAT_UI_TILE_URL)", path.display()),
        source,
    })
}

/// Reads the API's certificate, if configured. Blocks briefly, so call it only at startup.
///
/// # Errors
/// The certificate or key file is unusable.
pub(super) fn certificate(config: &Config) -> Result<Option<ServerCertificate>, ServeError> {
    let config::Gateway { tls_cert, tls_key, .. } = &config.gateway;
    let Some(cert) = tls_cert else { return Ok(None) };
    let Some(key) = tls_key else { return Ok(None) };
    ServerCertificate::from_files(cert.clone(), key.clone(), config.identity.client_certificates)
        .map(Some)
        .map_err(|error| ServeError::Certificate(error.to_string()))
}

/// Warns at startup that plain HTTP from remote clients is either rejected or open to eavesdropping.
fn warn_of_plain_http(gateway: &config::Gateway, allowed: bool) {
    if allowed {
        warn!(
            "PEAT_ALLOW_PLAIN_HTTP or --insecure-open allows plain HTTP from remote clients; anyone who can \
             intercept the traffic can read their tokens and secrets"
        );
    } else if gateway.tls_cert.is_none()
        && gateway.trusted_proxies.is_empty()
        && gateway.trusted_proxy_names.is_empty()
    {
        warn!(
            "the HTTP API has no certificate, so remote clients are rejected; set PEAT_TLS_CERT and PEAT_TLS_KEY, \
             or PEAT_TRUSTED_PROXIES if a proxy terminates TLS"
        );
    }
}

/// Builds the API's settings. `registry` holds this node's metrics, and `draining` signals a
/// graceful shutdown.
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
        notices: ProblemRegistry::default(),
        ui: Ui { folder: gateway.ui_dir.clone() },
        certificate,
        trusted_proxies: TrustedProxies::from_iter(gateway.trusted_proxies.iter().copied())
            .with_certificate_header(config.identity.client_certificate_header.as_deref()),
        allow_plain_http,
    }
}
