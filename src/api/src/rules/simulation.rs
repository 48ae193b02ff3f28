//! The route for simulating admission rules.

use axum::extract::State;
use peat_gateway_api_types::{SimulationBody, SimulationView};
use peat_gateway_control::Error;
use peat_gateway_control::enrollment::rules::SimulationInput;
use peat_gateway_control::providers::Proof;
use peat_gateway_identity::Claims;

use crate::Api;
use crate::convert::applicant::certificate_chain;
use crate::convert::simulation::simulation_view;
use crate::request::{Body, Ids, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};

/// Maximum size of `claims` as JSON. Claims that are too large for a token are rejected.
const CLAIMS_BYTES_MAX: usize = 32 << 10;

/// Evaluates each rule against a credential or a set of claims. Nothing is stored, and the credential is
/// not consumed.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/policy-rules/simulate",
    tag = "rules",
    request_body = SimulationBody,
    responses((status = 200, body = SimulationView))
)]
pub(super) async fn simulate_rules(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<SimulationBody>>,
) -> HandlerResult<SimulationView> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let is_small = |claims: &Claims| {
        serde_json::to_vec(claims).is_ok_and(|json| json.len() <= CLAIMS_BYTES_MAX)
    };
    let specimen = match (body.claims, body.token, body.assertion, body.certificate) {
        (Some(claims), None, None, None) if is_small(&claims) => SimulationInput::Claims(claims),
        (None, Some(token), None, None) => {
            SimulationInput::Proof(Proof::Token(token.trim().to_owned()))
        }
        (None, None, Some(assertion), None) => SimulationInput::Proof(Proof::Assertion(assertion)),
        (None, None, None, Some(pem)) => {
            SimulationInput::Proof(Proof::Certificate(certificate_chain(&pem)?))
        }
        _ => {
            let detail = format!(
                "specify exactly one of `claims` (at most {CLAIMS_BYTES_MAX} bytes), `token`, `assertion` and `certificate`"
            );
            return Err(Error::field("invalid_proof", "/claims", detail).into());
        }
    };
    let reply =
        api.service.rules.simulate(&call, (&org, &body.app_id), body.idp_id, specimen).await?;
    Ok(ApiResponse::of(reply, simulation_view).secret())
}
