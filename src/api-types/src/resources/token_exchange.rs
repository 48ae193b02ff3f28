//! API types for the OAuth token exchange and device code grants.

use peat_gateway_control::enrollment::proof::Proof;
use peat_gateway_control::enrollment::{Applicant, Enrolled, Evidence, Vouching};
use peat_gateway_control::{Error, Kind};
use peat_gateway_host::clock::unix_ms;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::applicant::signature;
use super::certificates::{public_key, valid_until};
use super::enrollment::EnrolledView;

const EXCHANGE_GRANT: &str = "urn:ietf:params:oauth:grant-type:token-exchange";

pub(crate) const DEVICE_GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";

const TOKEN_TYPES: &str = "urn:ietf:params:oauth:token-type:";

const MESH_CERTIFICATE: &str = "urn:peat:params:token-type:mesh-certificate";

/// A token request, with the device's proof of possession as in the `enroll` endpoint.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ExchangeForm {
    /// The OAuth grant: `urn:ietf:params:oauth:grant-type:token-exchange` or
    /// `urn:ietf:params:oauth:grant-type:device_code`.
    pub(crate) grant_type: String,
    /// The provider's token, or a SAML assertion in base64url.
    #[serde(default)]
    pub(crate) subject_token: String,
    /// The type of `subject_token`: `urn:ietf:params:oauth:token-type:` followed by `access_token`,
    /// `id_token`, `jwt` or `saml2`.
    #[serde(default)]
    pub(crate) subject_token_type: String,
    /// The type of token to issue; if given, it must be
    /// `urn:peat:params:token-type:mesh-certificate`.
    #[serde(default)]
    pub(crate) requested_token_type: String,
    /// The formation to enroll in; if given, it must be the path's `{org_id}/{app_id}`.
    #[serde(default)]
    pub(crate) audience: String,
    /// Rejected if set, because a mesh certificate can't express delegation.
    #[serde(default)]
    pub(crate) actor_token: String,
    /// The code from the `device-code` endpoint.
    #[serde(default)]
    pub(crate) device_code: String,
    /// The ID of the identity provider that issued the credential. Required if more than one of the
    /// organization's providers could have issued it.
    #[serde(default)]
    pub(crate) idp_id: String,
    /// The device's Ed25519 public key: 64 hexadecimal digits.
    pub(crate) public_key: String,
    /// The node ID that the device requests in the mesh.
    pub(crate) node_id: String,
    /// Unix time in ms at which the device signed the request.
    pub(crate) timestamp_ms: String,
    /// The device's signature over `peat-gateway enroll {org_id}/{app_id} {timestamp_ms} {node_id}`, in hexadecimal.
    pub(crate) signature: String,
}

impl ExchangeForm {
    fn evidence(&self) -> Result<Evidence, Error> {
        let malformed = |why: String| Err(invalid("invalid_request", why));
        if !["", MESH_CERTIFICATE].contains(&self.requested_token_type.as_str()) {
            return malformed(format!("requested_token_type must be {MESH_CERTIFICATE}"));
        }
        if !self.actor_token.is_empty() {
            return malformed("delegation isn't supported: omit actor_token".to_owned());
        }
        let kind = self.subject_token_type.strip_prefix(TOKEN_TYPES);
        match (
            self.grant_type.as_str(),
            kind.zip(given(&self.subject_token)),
            given(&self.device_code),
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
            _ => Err(invalid(
                "unsupported_grant_type",
                format!("grant_type must be {EXCHANGE_GRANT} or {DEVICE_GRANT}"),
            )),
        }
    }

    pub(crate) fn applicant(
        self,
        org: &str,
        app: &str,
        (source, request_id): (&str, &str),
    ) -> Result<(Applicant, Proof), Error> {
        let shown = Some(self.evidence()?);
        if given(&self.audience).is_some_and(|audience| audience != format!("{org}/{app}")) {
            return Err(invalid("invalid_target", "audience must be ORG/FORMATION as in the path"));
        }
        let timestamp_ms = self.timestamp_ms.parse();
        let timestamp_ms = timestamp_ms
            .map_err(|_| invalid("invalid_request", "timestamp_ms must be a number"))?;
        let applicant = Applicant {
            org: org.to_owned(),
            app: app.to_owned(),
            key: public_key(&self.public_key)?,
            node_id: self.node_id,
            tier: None,
            token: None,
            vouching: Vouching { idp_id: given(&self.idp_id), shown, incidental: None },
            source: source.to_owned(),
            request_id: request_id.to_owned(),
        };
        Ok((applicant, Proof { timestamp_ms, signature: signature(&self.signature)? }))
    }
}

pub(crate) fn given(parameter: &str) -> Option<String> {
    Some(parameter.trim().to_owned()).filter(|text| !text.is_empty())
}

pub(crate) fn invalid(code: &'static str, detail: impl Into<String>) -> Error {
    Error::new(Kind::Invalid, code, detail)
}

/// A mesh certificate as an RFC 8693 §2.2.1 token response, with all fields of the `enroll` response.
#[derive(Serialize, ToSchema)]
pub(crate) struct ExchangedView {
    /// The certificate in the mesh's wire format, in hexadecimal.
    pub(crate) access_token: String,
    /// The type of the issued token: always `urn:peat:params:token-type:mesh-certificate`.
    pub(crate) issued_token_type: &'static str,
    /// Always `N_A`, because a certificate is not a bearer token.
    pub(crate) token_type: &'static str,
    /// Seconds until the certificate expires; omitted if it never expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) expires_in: Option<u64>,
    #[serde(flatten)]
    pub(crate) enrolled: EnrolledView,
}

impl From<Enrolled> for ExchangedView {
    fn from(enrolled: Enrolled) -> Self {
        let end = valid_until(enrolled.certificate.expires_at);
        Self {
            access_token: hex::encode(&enrolled.certificate.encoded),
            issued_token_type: MESH_CERTIFICATE,
            token_type: "N_A",
            expires_in: end.map(|end| end.saturating_sub(unix_ms()) / 1000),
            enrolled: EnrolledView::enrolled(enrolled),
        }
    }
}

/// An OAuth error response (RFC 6749 §5.2).
#[derive(Serialize, ToSchema)]
pub(crate) struct OauthError {
    /// The OAuth error code, such as `invalid_request` or `authorization_pending`.
    pub(crate) error: String,
    /// What is wrong, and what to do.
    pub(crate) error_description: String,
    /// The gateway's own error code, as in problem documents.
    pub(crate) code: String,
}

/// A request for a device code.
#[derive(Deserialize, ToSchema)]
pub(crate) struct DeviceEnrollmentForm {
    /// The ID of the provider that issues the code. Required if the organization has more than one OpenID
    /// provider.
    #[serde(default)]
    pub(crate) idp_id: String,
}
