//! The routes that only SAML needs: the form of the HTTP-POST binding, and the gateway's certificates.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_DISPOSITION, CONTENT_SECURITY_POLICY, REFERRER_POLICY,
};
use axum::response::{Html, IntoResponse, Response};
use peat_gateway_api_types::query::{SamlCertificateQuery, SamlRequestQuery};
use peat_gateway_identity::saml::RequestForm;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::Api;
use crate::marking::escape_html;
use crate::problem::Failure;
use crate::request::{Ids, ReadRequest};

const SUBMIT_SCRIPT: &str = "document.forms[0].submit()";
/// Allows only [`SUBMIT_SCRIPT`], by its hash. There is no `form-action`, because Chrome would also apply it to
/// the provider's redirects to other hosts.
const FORM_POLICY: &str = "default-src 'none'; script-src 'sha256-ePniVEkSivX/c7XWBGafqh8tSpiRrKiqYeqbG7N1TOE='; \
                           base-uri 'none'; frame-ancestors 'none'";

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(saml_request_form))
        .routes(routes!(service_provider_certificate))
}

/// Returns a page that posts a sign-in request to a SAML provider (the HTTP-POST binding).
#[utoipa::path(
    get,
    path = "/session/request/{provider}",
    tag = "providers",
    params(SamlRequestQuery),
    responses((status = 200, body = String, content_type = "text/html"))
)]
async fn saml_request_form(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    headers: HeaderMap,
    request: ReadRequest<SamlRequestQuery>,
) -> Response {
    let SamlRequestQuery { id, state } = request.parameters;
    let form = api.service.sign_in.saml_request_form(&provider, &id, &state).await;
    let RequestForm { action, request } = match form {
        Ok(form) => form,
        Err(error) => return super::browser::failed(&headers, error),
    };
    let [action, request, state] = [action, request, state].map(|value| escape_html(&value));
    let page = format!(
        "<!doctype html><html lang=\"en\"><meta name=\"viewport\" content=\"width=device-width\">\
         <title>Signing in</title><main><form method=\"post\" action=\"{action}\">\
         <input type=\"hidden\" name=\"SAMLRequest\" value=\"{request}\">\
         <input type=\"hidden\" name=\"RelayState\" value=\"{state}\">\
         <button>Continue to your identity provider</button></form></main>\
         <script>{SUBMIT_SCRIPT}</script></html>"
    );
    // With `no-referrer`, browsers send `Origin: null`, which some providers reject.
    let headers = [
        (CONTENT_SECURITY_POLICY, FORM_POLICY),
        (CACHE_CONTROL, "no-store"),
        (REFERRER_POLICY, "strict-origin"),
    ];
    (headers, Html(page)).into_response()
}

/// Returns a certificate of the gateway in PEM, for SAML providers that don't import metadata.
#[utoipa::path(
    get,
    path = "/session/certificate/{provider}",
    tag = "providers",
    params(SamlCertificateQuery),
    responses((status = 200, body = String, content_type = "text/plain"))
)]
async fn service_provider_certificate(
    State(api): State<Api>,
    Ids(provider): Ids<String>,
    request: ReadRequest<SamlCertificateQuery>,
) -> Result<impl IntoResponse, Failure> {
    let key = request.parameters.key.as_deref();
    let pem = api.service.sign_in.saml_certificate(&provider, key).await?;
    // Entra ID accepts only files with this extension.
    Ok(([(CONTENT_DISPOSITION, "attachment; filename=\"peat-gateway.cer\"")], pem))
}
