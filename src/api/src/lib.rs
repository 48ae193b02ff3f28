//! HTTP: routes, bodies, problem documents. Translates, decides nothing.
//!
//! ```text
//!   connection ─► request id ─► room? time? ─► who asks? ─► handler ─► Service
//!                     │                                        │
//!     problem+json ◄──┴── every failure, whoever found it ◄────┘ index, metrics
//! ```
//!
//! * [`auth`]: who asks. * [`origin`]: from where, and whether others could read along.
//! * [`problem`]: failures as RFC 9457 documents.
//! * [`request`], [`response`]: what all routes read and answer alike.
//! * [`connections`]: accepting, serving and draining connections. * [`tls`]: their certificate.
//! * [`layers`]: what surrounds every request.
//! * [`openapi`]: the document at `/openapi.json`, also in `docs/reference/openapi.json`.
//! * A file per resource: its routes. The JSON that they take and give is in `crate::shapes`.

mod access;
mod applicant;
mod asker;
mod audit;
mod auth;
mod bearer;
mod certificates;
mod client_certificate;
mod cluster;
mod connections;
mod cookie;
mod deletion;
mod disconnections;
mod documents;
mod enrollment;
mod formations;
mod health;
mod inbox;
mod jobs;
mod journal;
mod keys;
mod layers;
mod limits;
mod members;
mod metrics;
mod openapi;
mod organizations;
mod origin;
mod overview;
mod page;
mod presence;
mod problem;
mod protection;
mod providers;
mod proxies;
mod reach;
mod request;
mod response;
mod rules;
mod shapes;
mod sinks;
mod snapshot;
mod storage_metrics;
#[cfg(test)]
mod tests;
mod tls;
mod token_exchange;
mod tokens;
mod transfer;
mod upgrade;
mod vitals;
mod watch;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::middleware::from_fn_with_state;
use prometheus::Registry;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use utoipa_axum::router::OpenApiRouter;

pub use auth::Access;
pub use page::Ui;
pub use peat_gateway_control::access::Tokens;
use peat_gateway_control::audit::accesses;
use peat_gateway_control::notices::Notices;
use peat_gateway_control::{Service, refusals};
pub use proxies::TrustedProxies;
pub use tls::ServerCertificate;

use connections::Limits;
use metrics::Metrics;

/// How long requests may go on once the node drains; then their connections are closed.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// What the API is told by the node's configuration.
#[derive(Clone, Debug)]
pub struct ApiSettings {
    /// How callers are authenticated.
    pub access: Access,
    /// Where this API's metrics are registered, and what `/metrics` shows. One per node.
    pub registry: Registry,
    /// Cancelled when a planned stop begins: `/readyz` answers 503 and connections are asked to close,
    /// while everything is served on.
    pub draining: CancellationToken,
    /// What `/health` says besides.
    pub notices: Notices,
    /// What is served at `/_/`.
    pub ui: Ui,
    /// The certificate of this node; without one it speaks plain HTTP.
    pub certificate: Option<ServerCertificate>,
    /// Proxies whose `X-Forwarded-For` and `X-Forwarded-Proto` are believed.
    pub trusted_proxies: TrustedProxies,
    /// Serves other machines over plain HTTP too.
    pub allow_plain_http: bool,
}

/// What handlers share. Cheap to clone.
#[derive(Clone)]
struct Api(Arc<Shared>);

struct Shared {
    service: Service,
    access: Access,
    trusted_proxies: TrustedProxies,
    allow_plain_http: bool,
    metrics: Metrics,
    ui: Ui,
    /// A planned stop has begun; requests are served on.
    draining: CancellationToken,
    notices: Notices,
    /// No more connections, and live streams end.
    shutdown: CancellationToken,
    openapi: Bytes,
}

impl Deref for Api {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

/// Returns all routes. Requests need `ConnectInfo<SocketAddr>`, else they count as remote. The settings' certificate
/// is for [`serve`].
///
/// Refusals are counted but written into the audit log only by [`serve`].
pub fn router(service: Service, settings: ApiSettings) -> Router {
    build(service, settings, CancellationToken::new())
}

/// Serves the API until `shutdown` is cancelled, then drains: accepts no more, ends live streams, and
/// lets requests finish for up to [`DRAIN_TIMEOUT`].
pub async fn serve(
    listener: TcpListener,
    service: Service,
    settings: ApiSettings,
    shutdown: CancellationToken,
) {
    let recorder = tokio::spawn(refusals::record(service.clone(), shutdown.clone()));
    let certificate = settings.certificate.clone();
    let router = build(service.clone(), settings, shutdown.clone());
    let drained = CancellationToken::new();
    let serving = async {
        connections::serve(listener, certificate, router, Limits::default(), shutdown).await;
        drained.cancel();
    };
    tokio::join!(serving, accesses::record(service, drained.clone()));
    if let Err(error) = recorder.await
        && error.is_panic()
    {
        tracing::error!(%error, "the recorder of refusals ended early");
    }
}

fn build(service: Service, settings: ApiSettings, shutdown: CancellationToken) -> Router {
    let (router, document) = routes().split_for_parts();
    let shared = Shared {
        service,
        access: settings.access,
        trusted_proxies: settings.trusted_proxies,
        allow_plain_http: settings.allow_plain_http,
        metrics: Metrics::register(&settings.registry),
        ui: settings.ui,
        draining: settings.draining,
        notices: settings.notices,
        shutdown,
        openapi: openapi::render(&document).into(),
    };
    let api = Api(Arc::new(shared));
    router
        .fallback(page::fallback)
        .method_not_allowed_fallback(problem::wrong_method)
        .layer(from_fn_with_state(api.clone(), layers::surround))
        .merge(page::routes())
        .with_state(api)
}

/// All routes with their documentation. A route that isn't here isn't served.
fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::with_openapi(openapi::base())
        .merge(health::routes())
        .merge(access::routes())
        .merge(cluster::routes())
        .merge(snapshot::routes())
        .merge(upgrade::routes())
        .merge(members::routes())
        .merge(keys::routes())
        .merge(organizations::routes())
        .merge(providers::routes())
        .merge(formations::routes())
        .merge(enrollment::routes())
        .merge(certificates::routes())
        .merge(tokens::routes())
        .merge(inbox::routes())
        .merge(presence::routes())
        .merge(disconnections::routes())
        .merge(overview::routes())
        .merge(vitals::routes())
        .merge(watch::routes())
        .merge(rules::routes())
        .merge(token_exchange::routes())
        .merge(documents::routes())
        .merge(sinks::routes())
        .merge(jobs::routes())
        .merge(journal::routes())
        .merge(audit::routes())
}
