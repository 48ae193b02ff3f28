//! The sign-in routes that programs call: `peat-gateway login`, and the providers themselves.

use axum::Extension;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use peat_gateway_api_types::query::NoticeQuery;
use peat_gateway_api_types::{RedeemBody, Redeemed, TerminalBody, TerminalSignIn};
use peat_gateway_control::providers::{self, Destination, NewSession, PendingSignIn};
use peat_gateway_control::{Error, Kind, Reply};
use peat_gateway_identity::{DeviceCode, PollResult};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::Api;
use crate::client_certificate::ClientChain;
use crate::problem::Failure;
use crate::request::{
    Body, Empty, FromBody, Ids, OptionalBody, WriteRequest, WriteRequestWithQuery,
};
use crate::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(begin_terminal_sign_in))
        .routes(routes!(begin_sign_in_by_code))
        .routes(routes!(redeem_sign_in))
        .routes(routes!(back_channel_logout))
        .routes(routes!(service_provider_metadata))
}

/// A form that a provider posts.
pub(super) struct Form(pub(super) providers::ProviderResponse);

impl FromBody for Form {
    fn read(_: &HeaderMap, bytes: &Bytes) -> Result<Self, Error> {
        Ok(Self(providers::ProviderResponse::read(bytes)))
    }
}

/// Starts a program's sign-in through a browser on the same machine.
#[utoipa::path(
    post,
    path = "/session/login/{provider}",
    tag = "providers",
    params(NoticeQuery),
    request_body = TerminalBody,
    responses((status = 200, body = TerminalSignIn))
)]
async fn begin_terminal_sign_in(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    WriteRequestWithQuery(request, notice): WriteRequestWithQuery<Body<TerminalBody>, NoticeQuery>,
) -> HandlerResult<TerminalSignIn> {
    api.service.settings.require_acceptance(&notice).await?;
    let terminal = Destination::Terminal(request.body.0.port);
    let PendingSignIn { url, state, ticket } =
        api.service.sign_in.begin(&provider, terminal).await?;
    Ok(uncached(&api, TerminalSignIn { url, state, ticket }))
}

/// Starts a program's sign-in with a device code, which the user approves on any machine.
#[utoipa::path(
    post,
    path = "/session/device/{provider}",
    tag = "providers",
    params(NoticeQuery),
    responses((status = 200, body = DeviceCode))
)]
async fn begin_sign_in_by_code(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    WriteRequestWithQuery(_request, notice): WriteRequestWithQuery<Empty, NoticeQuery>,
) -> HandlerResult<DeviceCode> {
    api.service.settings.require_acceptance(&notice).await?;
    Ok(uncached(&api, api.service.sign_in.begin_device_code(&provider).await?))
}

/// Completes a program's sign-in, and returns the session secret once.
#[utoipa::path(
    post,
    path = "/session/token/{provider}",
    tag = "providers",
    params(NoticeQuery),
    request_body = RedeemBody,
    responses((status = 201, description = "Signed in", body = Redeemed), (status = 202, description = "Not approved yet", body = Redeemed))
)]
async fn redeem_sign_in(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    chain: Option<Extension<ClientChain>>,
    WriteRequestWithQuery(request, notice): WriteRequestWithQuery<
        OptionalBody<RedeemBody>,
        NoticeQuery,
    >,
) -> HandlerResult<Redeemed> {
    api.service.settings.require_acceptance(&notice).await?;
    let WriteRequest { call, body: OptionalBody(body), .. } = request;
    let waiting = |status| Ok(uncached(&api, status).with_status(StatusCode::ACCEPTED));
    let opened = match (body.ticket, body.answer, body.device_code) {
        (Some(ticket), Some(provider_response), None) => {
            let provider_response = providers::ProviderResponse::read(provider_response.as_bytes());
            api.service.sign_in.finish(&call, &provider, &ticket, &provider_response).await?.0
        }
        (None, None, Some(code)) => {
            match api.service.sign_in.poll_device_code(&call, &provider, &code).await? {
                PollResult::Pending => return waiting(Redeemed::Pending),
                PollResult::SlowDown => return waiting(Redeemed::SlowDown),
                PollResult::Done(opened) => opened,
            }
        }
        (None, None, None) => {
            let Extension(ClientChain(chain)) = chain.unwrap_or_default();
            api.service.sign_in.with_certificate(&call, &provider, &chain).await?
        }
        _ => {
            let detail = "specify either ticket and answer, or device_code";
            return Err(Error::new(Kind::Unprocessable, "invalid_body", detail).into());
        }
    };
    let response = ApiResponse::of(opened, |NewSession { secret, name, expires_at }| {
        Redeemed::SignedIn { token: secret.text().to_string(), name, expires_at }
    });
    Ok(response.created("/session").secret())
}

/// Revokes the sessions identified by an OpenID provider's `logout_token` (OpenID Connect Back-Channel
/// Logout 1.0).
#[utoipa::path(
    post,
    path = "/session/logout/{provider}",
    tag = "providers",
    request_body(content = Object, content_type = "application/x-www-form-urlencoded"),
    responses((status = 200))
)]
async fn back_channel_logout(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    request: WriteRequest<Form>,
) -> HandlerResult<()> {
    match api.service.sign_in.back_channel_logout(&request.call, &provider, &request.body.0).await {
        // §2.8 of the specification requires 400 for a rejected token.
        Err(error) if error.kind == Kind::Unauthenticated => {
            Err(Error { kind: Kind::Invalid, ..error }.into())
        }
        ended => Ok(ApiResponse::no_content(ended?).with_status(StatusCode::OK).secret()),
    }
}

/// Returns the gateway's SAML service provider metadata or, for an OpenID provider with `private_key_jwt`, its
/// public key as a JWK Set.
#[utoipa::path(
    get,
    path = "/session/metadata/{provider}",
    tag = "providers",
    responses((status = 200, content((String = "application/samlmetadata+xml"), (Object = "application/json"))))
)]
async fn service_provider_metadata(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
) -> Result<impl IntoResponse, Failure> {
    if let Some(keys) = api.service.sign_in.client_key_set(&provider).await? {
        return Ok(([(header::CONTENT_TYPE, "application/json")], keys.to_string()));
    }
    let metadata = api.service.sign_in.saml_metadata(&provider).await?;
    Ok(([(header::CONTENT_TYPE, "application/samlmetadata+xml")], metadata))
}

/// Builds a response for a secret value that doesn't come from the replicated state.
fn uncached<T>(api: &Api, value: T) -> ApiResponse<T> {
    ApiResponse::of(Reply { value, index: api.service.status.applied_index() }, |value| value)
        .secret()
}
