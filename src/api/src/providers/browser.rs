//! The routes that a browser visits while a user signs in.

use axum::Extension;
use axum::extract::State;
use axum::http::header::{ACCEPT, CACHE_CONTROL, LOCATION, REFERRER_POLICY, SET_COOKIE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{AppendHeaders, Html, IntoResponse, Response};
use peat_gateway_api_types::query::{NoticeQuery, SignInMethodsQuery, SignInQuery};
use peat_gateway_api_types::{ProviderKind, SignInMethod, SignInPage};
use peat_gateway_cluster::Consistency;
use peat_gateway_control::Error;
use peat_gateway_control::providers::{self, Destination, StoredProvider, TICKET_LIFE_S};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::programs::Form;
use crate::client_certificate::ClientChain;
use crate::marking::escape_html;
use crate::origin::Origin;
use crate::problem::Failure;
use crate::request::{self, Ids, ReadRequest, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};
use crate::{Api, cookie};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_sign_in_methods))
        .routes(routes!(begin_sign_in))
        .routes(routes!(take_redirected_answer, take_posted_answer))
}

/// Lists the providers available for sign-in, with the sign-in notice and the classification banner. The response reveals
/// no organization other than `org_id`.
#[utoipa::path(
    get,
    path = "/session/methods",
    tag = "providers",
    params(SignInMethodsQuery),
    responses((status = 200, body = SignInPage))
)]
async fn list_sign_in_methods(
    State(api): State<Api>,
    request: ReadRequest<SignInMethodsQuery>,
) -> HandlerResult<SignInPage> {
    let reply = api
        .service
        .sign_in
        .list_methods(&request.call, request.parameters.org_id.as_deref())
        .await?;
    let method = |StoredProvider { record, definition }| SignInMethod {
        provider: record.name.to_string(),
        kind: definition.protocol.kind(),
        display_name: definition.display_name,
        login_url: api.service.providers.url("login", &record.name),
    };
    let mut page = SignInPage::default();
    page.notice = api.service.settings.notice().await?;
    page.banner = api.service.settings.banner().await?;
    Ok(ApiResponse::of(reply, |all| {
        page.providers = all.into_iter().map(method).collect();
        page
    }))
}

/// Redirects the browser to the provider, or signs in the user with the connection's client certificate.
#[utoipa::path(
    get,
    path = "/session/login/{provider}",
    tag = "providers",
    params(SignInQuery, NoticeQuery),
    responses((status = 303, description = "Redirect to the provider or to the UI"))
)]
async fn begin_sign_in(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    Extension(origin): Extension<Origin>,
    parts: Parts,
    request: ReadRequest<(SignInQuery, NoticeQuery)>,
) -> Response {
    let begun = async {
        let (SignInQuery { return_to }, notice) = &request.parameters;
        api.service.settings.require_acceptance(notice).await?;
        let destination = Destination::page(return_to.as_deref().unwrap_or("/_/"))?;
        let same_site = match api.service.sign_in.provider_kind(&provider).await? {
            ProviderKind::Oidc => "; SameSite=Lax",
            // A SAML response is a cross-site POST. Browsers accept `None` only together with `Secure`.
            ProviderKind::Saml if origin.private => "; SameSite=None",
            ProviderKind::Saml => "",
            ProviderKind::Certificate => {
                let ClientChain(chain) = parts.extensions.get().cloned().unwrap_or_default();
                let opened =
                    api.service.sign_in.with_certificate(&request.call, &provider, &chain).await?;
                return Ok(redirect(
                    api.service.providers.location(&destination),
                    [cookie::set(&api, &opened.value.secret, &origin)],
                ));
            }
        };
        let begun = api.service.sign_in.begin(&provider, destination).await?;
        let ticket = ticket_cookie(&origin, &begun.state, &begun.ticket, TICKET_LIFE_S);
        Ok(redirect(begun.url, [ticket + same_site]))
    };
    begun.await.unwrap_or_else(|error| failed(&parts.headers, error))
}

/// Handles an OpenID provider's response and signs the browser in.
#[utoipa::path(
    get,
    path = "/session/callback/{provider}",
    tag = "providers",
    responses((status = 303, description = "Redirect to the UI"), (status = 307, description = "Redirect to the CLI"))
)]
async fn take_redirected_answer(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    Extension(origin): Extension<Origin>,
    parts: Parts,
) -> Response {
    let provider_response =
        providers::ProviderResponse::read(parts.uri.query().unwrap_or_default().as_bytes());
    finish(&api, &provider, &origin, parts, &provider_response).await
}

/// Handles a SAML provider's response and signs the browser in.
#[utoipa::path(
    post,
    path = "/session/callback/{provider}",
    tag = "providers",
    request_body(content = Object, content_type = "application/x-www-form-urlencoded"),
    responses((status = 303, description = "Redirect to the UI"), (status = 307, description = "Redirect to the CLI"))
)]
async fn take_posted_answer(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    Extension(origin): Extension<Origin>,
    parts: Parts,
    request: WriteRequest<Form>,
) -> Response {
    finish(&api, &provider, &origin, parts, &request.body.0).await
}

async fn finish(
    api: &Api,
    provider: &str,
    origin: &Origin,
    mut parts: Parts,
    provider_response: &providers::ProviderResponse,
) -> Response {
    if let Some(terminal) = Destination::in_state(provider_response.state()) {
        let query = parts.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        // 307 makes the browser post a form again.
        return (StatusCode::TEMPORARY_REDIRECT, redirect(terminal.location() + &query, []))
            .into_response();
    }
    let call = request::call(&mut parts, Consistency::default(), None);
    let ticket = cookie::value(&parts.headers, &ticket_name(origin, provider_response.state()))
        .unwrap_or_default();
    match api.service.sign_in.finish(&call, provider, ticket, provider_response).await {
        Ok((opened, destination)) => {
            let spent = ticket_cookie(origin, provider_response.state(), "", 0);
            redirect(
                api.service.providers.location(&destination),
                [cookie::set(api, &opened.value.secret, origin), spent],
            )
        }
        Err(error) => failed(&parts.headers, error),
    }
}

/// Each sign-in has its own cookie, so that sign-ins can be in progress in several tabs.
fn ticket_name(origin: &Origin, state: &str) -> String {
    format!("{}-login-{state}", cookie::prefix(origin))
}

fn ticket_cookie(origin: &Origin, state: &str, ticket: &str, life_s: u64) -> String {
    let name = ticket_name(origin, state);
    let secure = cookie::secure_attribute(origin);
    format!("{name}={ticket}; Max-Age={life_s}; Path=/; HttpOnly{secure}")
}

fn redirect<const N: usize>(location: String, cookies: [String; N]) -> Response {
    let private = [(CACHE_CONTROL, "no-store"), (REFERRER_POLICY, "no-referrer")];
    let cookies = AppendHeaders(cookies.map(|cookie| (SET_COOKIE, cookie)));
    (StatusCode::SEE_OTHER, [(LOCATION, location)], private, cookies, ()).into_response()
}

/// Returns an HTML error page to a browser at `/session/{route}/{provider}`, and the usual problem document to other clients.
pub(super) fn failed(headers: &HeaderMap, error: Error) -> Response {
    let why = escape_html(&error.detail);
    let failure = Failure(error).into_response();
    if !headers.get(ACCEPT).is_some_and(|accepted| accepted.as_bytes().starts_with(b"text/html")) {
        return failure;
    }
    let page = format!(
        "<!doctype html><html lang=\"en\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>Not signed in</title><main><h1>You are not signed in</h1><p>Reason: {why}</p>\
         <p><a href=\"../../_/login\" rel=\"noreferrer\">Back to the sign-in page</a></p></main></html>"
    );
    (failure.into_parts().0, Html(page)).into_response()
}
