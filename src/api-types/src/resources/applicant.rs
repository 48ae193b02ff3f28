//! API type for a device's enrollment request.

use peat_gateway_control::Error;
use peat_gateway_control::enrollment::Evidence;
use peat_gateway_identity::certificate::read_chain;
use rustls::pki_types::CertificateDer;
use serde::Deserialize;
use utoipa::ToSchema;

use super::certificates::TierName;

/// A device's enrollment request, with at most one of `token`, `assertion`, `certificate` and
/// `device_code`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EnrollBody {
    /// An enrollment token, or a token issued by the organization's identity provider. An enrollment token
    /// or a JWT can be sent as `Authorization: Bearer` instead.
    pub(crate) token: Option<String>,
    /// A SAML response or assertion from the organization's identity provider, in base64.
    pub(crate) assertion: Option<String>,
    /// A PEM client certificate, followed by its intermediates. It can be presented in the TLS handshake instead.
    pub(crate) certificate: Option<String>,
    /// A hexadecimal signature, made with the private key of `certificate`, over the line
    /// `peat-gateway vouch {org_id}/{app_id} {public_key} {node_id}`.
    pub(crate) certificate_signature: Option<String>,
    /// A code from the `device-code` endpoint. The response is 202 until a user approves the code.
    pub(crate) device_code: Option<String>,
    /// The ID of the identity provider that issued the credential. Required if more than one of the
    /// organization's providers could have issued it.
    pub(crate) idp_id: Option<String>,
    /// The device's Ed25519 public key: 64 hexadecimal digits.
    pub(crate) public_key: String,
    /// The node ID that the device requests in the mesh, such as its hostname: 1 to 255 bytes.
    pub(crate) node_id: String,
    /// The tier that the device requests; shown to the operator if the request needs approval.
    pub(crate) tier: Option<TierName>,
    /// Unix time in ms at which the device signed the request.
    pub(crate) timestamp_ms: u64,
    /// The device's Ed25519 signature, 128 hexadecimal digits, over the line
    /// `peat-gateway enroll {org_id}/{app_id} {timestamp_ms} {node_id}`.
    pub(crate) signature: String,
}

impl EnrollBody {
    pub(crate) fn evidence(&self) -> Result<Option<Evidence>, Error> {
        let proofs = [&self.token, &self.assertion, &self.certificate, &self.device_code];
        if proofs.into_iter().flatten().count() > 1 {
            let detail =
                "specify only one of `token`, `assertion`, `certificate` and `device_code`";
            return Err(Error::field("invalid_proof", "/token", detail));
        }
        match (&self.certificate, self.certificate_signature.as_ref().map(hex::decode)) {
            (Some(pem), Some(Ok(signature))) => {
                Ok(Some(Evidence::Certificate(chain(pem)?, signature)))
            }
            (None, None) => {
                let assertion = self.assertion.clone().map(Evidence::Assertion);
                Ok(assertion.or_else(|| self.device_code.clone().map(Evidence::DeviceCode)))
            }
            _ => {
                let detail =
                    "`certificate` and a hexadecimal `certificate_signature` must be sent together";
                Err(Error::field("invalid_proof", "/certificate_signature", detail))
            }
        }
    }
}

pub(crate) fn signature(text: &str) -> Result<[u8; 64], Error> {
    let mut signature = [0; 64];
    hex::decode_to_slice(text, &mut signature).map_err(|_| {
        let detail = "the signature must be 128 hexadecimal digits";
        Error::field("invalid_signature", "/signature", detail)
    })?;
    Ok(signature)
}

pub(crate) fn chain(pem: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    read_chain(pem)
        .map_err(|error| Error::field("invalid_proof", "/certificate", error.to_string()))
}
