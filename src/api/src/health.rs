//! The public routes for health probes and metrics scrapers.

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use peat_gateway_api_types::{HealthStatus, HealthView};
use peat_gateway_cluster::ReadinessError;
use peat_gateway_control::access::{Operation, Resource, SignedIn, TokenStanding};
use peat_gateway_control::{Caller, Error, Kind, ProbeError};
use peat_gateway_host::problems::ProblemKind;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::metrics::Scraper;
use super::problem::Failure;
use super::request_context::RequestContext;
use crate::convert::health::health_view;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(livez))
        .routes(routes!(readyz))
        .routes(routes!(health))
        .routes(routes!(metrics))
        .routes(routes!(openapi))
}

/// Reports whether the process is alive, regardless of the cluster state. Returns 503 if the disk has
/// been stalled for so long that the process should be restarted.
#[utoipa::path(get, path = "/livez", tag = "health", responses((status = 200, body = HealthView)))]
async fn livez(State(api): State<Api>) -> Result<Json<HealthView>, Failure> {
    match api.service.status.check_liveness() {
        Ok(()) => Ok(Json(health_view(Ok(()), Vec::new()))),
        Err(reason) => Err(Failure(Error::new(Kind::Unavailable, "stuck", reason.to_string()))),
    }
}

/// Reports whether this node is ready to serve requests. While it returns 503, route requests to other nodes.
#[utoipa::path(get, path = "/readyz", tag = "health", responses((status = 200, body = HealthView)))]
async fn readyz(State(api): State<Api>) -> Result<Json<HealthView>, Failure> {
    match api.ready() {
        Ok(()) => {
            // A key problem leaves the node ready: reads, and writes that need no key, still work.
            let is_shown = |kind| matches!(kind, ProblemKind::ALARM | ProblemKind::KEY_PROVIDER);
            Ok(Json(health_view(Ok(()), api.problems.current(is_shown))))
        }
        Err(reason) => Err(Failure(Error::new(Kind::Unavailable, "not_ready", reason))),
    }
}

impl Api {
    /// Returns `Ok` if requests should be routed to this node, or else the reason that it isn't ready.
    fn ready(&self) -> Result<(), String> {
        if self.draining.is_cancelled() || self.shutdown.is_cancelled() {
            return Err("the node is draining".to_owned());
        }
        self.service.status.check_readiness().map_err(|error| error.to_string())
    }

    /// Returns the node's health, without contacting other nodes.
    pub(super) fn health(&self) -> HealthView {
        let mut health = health_view(self.ready(), self.problems.current(|_| true));
        health.completeness = self.service.completeness.worst_status();
        if !health.problems.is_empty() || !health.alarms.is_empty() {
            health.status = HealthStatus::Degraded;
        }
        health
    }

    /// Returns the node's metrics in the Prometheus text format.
    pub(super) fn render_metrics(&self, scraper: Scraper) -> Result<Vec<u8>, prometheus::Error> {
        let status = &self.service.status;
        let version = status.cluster_version();
        let ready = self.ready().is_ok();
        self.metrics.render(&status.local(), &status.health(), version, ready, scraper)
    }

    /// Returns the Unix time in ms from which a caller's credential is rejected; `None` if it doesn't expire.
    async fn expiration(&self, caller: &Caller) -> Option<u64> {
        let named = caller.named()?;
        let SignedIn::ApiToken(token) = &named.signed_in else { return Some(named.until) };
        // A failed read must not fail the scrape, which then reports the secret's own expiration.
        let standings = self.service.api_tokens.standings(std::slice::from_ref(token), 0).await;
        match standings.unwrap_or_default().get(&token.id) {
            Some(TokenStanding::ValidUntil(suspension)) => Some(named.until.min(*suspension)),
            _ => Some(named.until),
        }
    }
}

/// Returns the node's health. The status is always 200, as scripts for earlier gateways expect.
#[utoipa::path(get, path = "/health", tag = "health", responses((status = 200, body = HealthView)))]
async fn health(State(api): State<Api>) -> Json<HealthView> {
    let leaderless = matches!(
        api.service.status.check_readiness(),
        Err(ProbeError::Readiness(
            ReadinessError::NoLeaderContact | ReadinessError::LeaderContactLost { .. }
        ))
    );
    Json(HealthView { leaderless, ..api.health() })
}

/// Returns this node's metrics in the Prometheus text format. Series with an organization label are
/// included only for callers with permission to read them.
#[utoipa::path(
    get,
    path = "/metrics",
    tag = "health",
    responses((status = 200, body = String, content_type = "text/plain"))
)]
async fn metrics(
    State(api): State<Api>,
    Extension(context): Extension<RequestContext>,
) -> Result<Response, Failure> {
    let scraper = Scraper {
        sees_organizations: context.caller.may(Operation::ReadMetrics, Resource::Platform),
        expires_at: api.expiration(&context.caller).await,
    };
    let text = api.render_metrics(scraper).map_err(Error::internal)?;
    Ok(([(header::CONTENT_TYPE, prometheus::TEXT_FORMAT)], text).into_response())
}

/// Returns the OpenAPI document of this API.
#[utoipa::path(
    get,
    path = "/openapi.json",
    tag = "health",
    responses((status = 200, body = Object, content_type = "application/json"))
)]
async fn openapi() -> Response {
    let rendering = tokio::task::spawn_blocking(super::openapi::text);
    let document = rendering.await.expect("rendering the document doesn't panic");
    ([(header::CONTENT_TYPE, "application/json")], document).into_response()
}
