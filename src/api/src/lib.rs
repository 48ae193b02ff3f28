//! The HTTP API: routes, bodies and problem documents. It translates requests and has no business logic.
//!
//! ```text
//!   connection ─► request ID ─► limits ─► authentication ─► handler ─► Service
//!                     │                                        │
//!     problem+json ◄──┴── any error, from any step ◄───────────┘ index, metrics
//! ```
//!
//! * [`auth`]: authentication. * [`origin`]: the client address, and whether the transport is secure.
//! * [`problem`]: errors as RFC 9457 documents.
//! * [`request`], [`response`]: request parsing and response building shared by all routes.
//! * [`query`]: query parameters. * [`paging`]: page sizes and cursors.
//! * [`connections`]: accepting, serving and draining connections. * [`tls`]: the server certificate.
//! * [`layers`]: the middleware around every request.
//! * [`openapi`]: the document at `/openapi.json`, also in `docs/reference/openapi.json`.
//! * One file of routes per resource. Their request and response types are in [`peat_gateway_api_types`].
//! * [`convert`]: conversions between those types and the server's own.

mod access;
mod admin_access;
mod applicant;
mod audit;
mod auth;
mod bearer;
mod certificates;
mod client_certificate;
mod cluster;
mod connections;
mod content;
mod convert;
mod cookie;
mod deletion;
mod devices;
mod disconnections;
mod document_queries;
mod documents;
mod enrollment;
mod etag_and_gzip;
mod formation_settings;
mod formations;
mod health;
mod history;
mod import;
mod inbox;
mod ingress;
mod jobs;
mod journal;
mod json;
mod keys;
mod layers;
mod limits;
mod links;
mod local_user;
mod marking;
mod members;
mod metric_totals;
mod metrics;
mod moves;
mod notifiers;
mod openapi;
mod organizations;
mod origin;
mod overview;
mod page;
mod paging;
mod path_ids;
mod presence;
mod problem;
mod providers;
mod proxies;
mod query;
mod request;
mod request_context;
mod response;
mod rotation;
mod rules;
mod schemas;
mod scim;
mod scope;
mod security_headers;
mod selection;
mod sinks;
mod snapshot;
mod spans;
mod storage_metrics;
#[cfg(test)]
mod tests;
mod tile_archive;
mod tls;
mod token_exchange;
mod tokens;
mod upgrade;
mod vitals;
mod watch;

use std::ops::Deref;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::Router;
use axum::middleware::from_fn_with_state;
use peat_gateway_config::tile_archive_path;
use peat_gateway_host::problems::ProblemRegistry;
use prometheus::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use utoipa_axum::router::OpenApiRouter;

pub use admin_access::Access;
pub use page::Ui;
use peat_gateway_control::Service;
pub use peat_gateway_control::access::Tokens;
pub use proxies::TrustedProxies;
pub use tile_archive::check_tile_archive;
pub use tls::{CertificateError, ServerCertificate};

use connections::Limits;
use metrics::{Metrics, Scraper};

/// How long in-flight requests may continue once the node starts draining, before their connections close.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The API settings from the node's configuration.
#[derive(Clone, Debug)]
pub struct ApiSettings {
    /// How callers are authenticated.
    pub access: Access,
    /// The registry for this API's metrics, which `/metrics` exposes. One per node.
    pub registry: Registry,
    /// Canceled when a graceful shutdown starts: `/readyz` returns 503 and clients are told to close their
    /// connections, while requests continue to be served.
    pub draining: CancellationToken,
    /// The problems that `/health` reports. The server adds those of its service.
    pub notices: ProblemRegistry,
    /// The UI served at `/_/`.
    pub ui: Ui,
    /// This node's server certificate. Without one, the node serves plain HTTP.
    pub certificate: Option<ServerCertificate>,
    /// Proxies whose `X-Forwarded-For` and `X-Forwarded-Proto` headers are trusted.
    pub trusted_proxies: TrustedProxies,
    /// Whether remote clients may use plain HTTP.
    pub allow_plain_http: bool,
}

/// The state shared by handlers. Cheap to clone.
#[derive(Clone)]
struct Api(Arc<Shared>);

struct Shared {
    service: Service,
    access: Access,
    trusted_proxies: TrustedProxies,
    allow_plain_http: bool,
    metrics: Metrics,
    ui: Ui,
    /// The PMTiles file of the UI's map.
    tile_archive: OnceLock<PathBuf>,
    /// Canceled when a graceful shutdown starts. Requests continue to be served.
    draining: CancellationToken,
    problems: ProblemRegistry,
    /// Canceled to stop accepting connections and to close live streams.
    shutdown: CancellationToken,
}

impl Deref for Api {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

/// Returns the router with all routes. Requests without `ConnectInfo<SocketAddr>` are treated as remote. The
/// certificate in the settings is used only by [`serve`].
///
/// Rejected requests are counted, but only [`serve`] writes them to the audit log.
pub fn router(service: Service, settings: ApiSettings) -> Router {
    Server::new(service, settings, CancellationToken::new()).into_router()
}

/// Serves the API until `shutdown` is canceled, then drains: stops accepting connections, closes live
/// streams, and lets requests finish for up to [`DRAIN_TIMEOUT`].
pub async fn serve(
    listener: TcpListener,
    service: Service,
    settings: ApiSettings,
    shutdown: CancellationToken,
) {
    Server::new(service, settings, shutdown).serve(listener).await;
}

/// A node's API, which also reports the node's health and metrics outside of requests. Cheap to clone.
#[derive(Clone)]
pub struct Server {
    api: Api,
    routes: Router<Api>,
    certificate: Option<ServerCertificate>,
    tiles: Option<page::MapTiles>,
}

impl Server {
    /// Registers the API's metrics. Requests are served once [`Server::serve`] runs.
    pub fn new(service: Service, settings: ApiSettings, shutdown: CancellationToken) -> Self {
        let (routes, _) = routes().split_for_parts();
        service.register_problems(&settings.notices);
        let shared = Shared {
            service,
            access: settings.access,
            trusted_proxies: settings.trusted_proxies,
            allow_plain_http: settings.allow_plain_http,
            metrics: Metrics::register(&settings.registry),
            ui: settings.ui,
            tile_archive: OnceLock::new(),
            draining: settings.draining,
            problems: settings.notices,
            shutdown,
        };
        Self { api: Api(Arc::new(shared)), routes, certificate: settings.certificate, tiles: None }
    }

    /// Makes the UI's map load tiles from a URL with `{z}`, `{x}` and `{y}` or from the PMTiles file at a `file://`
    /// URL, and show `credit` for them. A server and its clones keep the first file that they are given.
    #[must_use]
    pub fn with_map_tiles(self, url: Option<&str>, credit: Option<&str>) -> Self {
        let credit = credit.unwrap_or_default();
        let tiles = if let Some(path) = url.and_then(tile_archive_path) {
            self.api.tile_archive.get_or_init(|| path);
            page::MapTiles::archive(credit)
        } else {
            url.and_then(|url| page::MapTiles::server(url, credit))
        };
        Self { tiles, ..self }
    }

    /// Returns the node's readiness, alarms and problems.
    pub fn health(&self) -> peat_gateway_api_types::HealthView {
        self.api.health()
    }

    /// Returns all of the node's metrics in the Prometheus text format.
    ///
    /// # Errors
    /// A metric can't be encoded.
    pub fn metrics(&self) -> Result<Vec<u8>, prometheus::Error> {
        self.api.render_metrics(Scraper { sees_organizations: true, expires_at: None })
    }

    /// See [`serve`].
    pub async fn serve(self, listener: TcpListener) {
        let service = self.api.service.clone();
        let shutdown = self.api.shutdown.clone();
        let recorder = tokio::spawn(service.rejections.clone().run(shutdown.clone()));
        let certificate = self.certificate.clone();
        let router = self.into_router();
        let drained = CancellationToken::new();
        let serving = async {
            connections::serve(listener, certificate, router, Limits::default(), shutdown).await;
            drained.cancel();
        };
        tokio::join!(serving, service.access_log.clone().run(drained.clone()));
        if let Err(error) = recorder.await
            && error.is_panic()
        {
            tracing::error!(%error, "the task that records rejected requests panicked");
        }
    }

    fn into_router(self) -> Router {
        self.routes
            .fallback(page::fallback)
            .method_not_allowed_fallback(problem::wrong_method)
            .layer(from_fn_with_state(self.api.clone(), layers::middleware))
            .merge(page::routes(self.tiles))
            .with_state(self.api)
    }
}

/// All routes with their documentation. A route that isn't here isn't served.
fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::with_openapi(openapi::base())
        .merge(health::routes())
        .merge(access::routes())
        .merge(scim::routes())
        .merge(cluster::routes())
        .merge(snapshot::routes())
        .merge(upgrade::routes())
        .merge(members::routes())
        .merge(keys::routes())
        .merge(organizations::routes())
        .merge(history::routes())
        .merge(import::routes())
        .merge(providers::routes())
        .merge(formations::routes())
        .merge(enrollment::routes())
        .merge(certificates::routes())
        .merge(tokens::routes())
        .merge(inbox::routes())
        .merge(presence::routes())
        .merge(links::routes())
        .merge(devices::routes())
        .merge(moves::routes())
        .merge(notifiers::routes())
        .merge(rotation::routes())
        .merge(formation_settings::routes())
        .merge(content::routes())
        .merge(disconnections::routes())
        .merge(overview::routes())
        .merge(tile_archive::routes())
        .merge(vitals::routes())
        .merge(watch::routes())
        .merge(rules::routes())
        .merge(token_exchange::routes())
        .merge(documents::routes())
        .merge(document_queries::routes())
        .merge(sinks::routes())
        .merge(schemas::routes())
        .merge(jobs::routes())
        .merge(ingress::routes())
        .merge(journal::routes())
        .merge(audit::routes())
}
