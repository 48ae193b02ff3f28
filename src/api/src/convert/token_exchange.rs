//! Conversions for the OAuth token exchange and device code grants.

use peat_gateway_api_types::{ExchangeForm, ExchangedView, certificate_valid_until};
use peat_gateway_control::enrollment::proof::Proof;
use peat_gateway_control::enrollment::{Applicant, Enrolled, Evidence, ProviderCredentials};
use peat_gateway_control::{Error, Kind};
use peat_gateway_host::clock::unix_ms;

use super::applicant::signature;
use super::certificates::public_key;
use super::enrollment::enrolled_view;

const EXCHANGE_GRANT: &str = "urn:ietf:params:oauth:grant-type:token-exchange";

/// The `grant_type` with which a device polls (RFC 8628).
pub(crate) const DEVICE_GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";

const TOKEN_TYPES: &str = "urn:ietf:params:oauth:token-type:";

const MESH_CERTIFICATE: &str = "urn:peat:params:token-type:mesh-certificate";

fn evidence(form: &ExchangeForm) -> Result<Evidence, Error> {
    let malformed = |detail: String| Err(oauth_error("invalid_request", detail));
    if !["", MESH_CERTIFICATE].contains(&form.requested_token_type.as_str()) {
        return malformed(format!("requested_token_type must be {MESH_CERTIFICATE}"));
    }
    if !form.actor_token.is_empty() {
        return malformed("delegation isn't supported: omit actor_token".to_owned());
    }
    let kind = form.subject_token_type.strip_prefix(TOKEN_TYPES);
    match (
        form.grant_type.as_str(),
        kind.zip(non_empty(&form.subject_token)),
        non_empty(&form.device_code),
    ) {
        (EXCHANGE_GRANT, Some(("access_token" | "id_token" | "jwt", token)), _) => {
            Ok(Evidence::Token(token))
        }
        (EXCHANGE_GRANT, Some(("saml2", assertion)), _) => Ok(Evidence::Assertion(assertion)),
        (EXCHANGE_GRANT, ..) => malformed(format!(
            "subject_token is required, and subject_token_type must be {TOKEN_TYPES}access_token, id_token, jwt or saml2"
        )),
        (DEVICE_GRANT, _, Some(code)) => Ok(Evidence::DeviceCode(code)),
        (DEVICE_GRANT, ..) => malformed("device_code is missing".to_owned()),
        _ => Err(oauth_error(
            "unsupported_grant_type",
            format!("grant_type must be {EXCHANGE_GRANT} or {DEVICE_GRANT}"),
        )),
    }
}

/// Validates a token request, and returns the device's application and its proof of possession.
pub(crate) fn applicant(
    form: ExchangeForm,
    org: &str,
    app: &str,
    source: &str,
    request_id: &str,
) -> Result<(Applicant, Proof), Error> {
    let evidence = evidence(&form)?;
    if non_empty(&form.audience).is_some_and(|audience| audience != format!("{org}/{app}")) {
        return Err(oauth_error("invalid_target", "audience must be ORG/FORMATION as in the path"));
    }
    let timestamp_ms = form.timestamp_ms.parse();
    let timestamp_ms = timestamp_ms
        .map_err(|_| oauth_error("invalid_request", "timestamp_ms must be a number"))?;
    let applicant = Applicant {
        org: org.to_owned(),
        app: app.to_owned(),
        key: public_key(&form.public_key)?,
        node_id: form.node_id,
        tier: None,
        token: None,
        provider_credentials: ProviderCredentials {
            idp_id: non_empty(&form.idp_id),
            shown: Some(evidence),
            incidental: None,
        },
        source: source.to_owned(),
        request_id: request_id.to_owned(),
    };
    Ok((applicant, Proof { timestamp_ms, signature: signature(&form.signature)? }))
}

/// Trims a parameter. An empty parameter is treated as omitted (RFC 6749 §3.1).
pub(crate) fn non_empty(parameter: &str) -> Option<String> {
    Some(parameter.trim().to_owned()).filter(|text| !text.is_empty())
}

/// Returns the error for an invalid request, with an OAuth error code.
pub(crate) fn oauth_error(code: &'static str, detail: impl Into<String>) -> Error {
    Error::new(Kind::Invalid, code, detail)
}

/// Returns the token response to a device that was admitted.
pub(crate) fn exchanged_view(enrolled: Enrolled) -> ExchangedView {
    let expires_at = certificate_valid_until(enrolled.certificate.expires_at);
    ExchangedView {
        access_token: hex::encode(&enrolled.certificate.encoded),
        issued_token_type: MESH_CERTIFICATE.to_owned(),
        token_type: "N_A".to_owned(),
        expires_in: expires_at.map(|time| time.saturating_sub(unix_ms()) / 1000),
        enrolled: enrolled_view(enrolled),
    }
}
