//! The JSON of a device's enrolment request.

use peat_gateway_control::Error;
use peat_gateway_control::enrollment::Evidence;
use peat_gateway_identity::certificate::read_chain;
use rustls::pki_types::CertificateDer;
use serde::Deserialize;
use utoipa::ToSchema;

use super::certificates::TierName;

/// A device's enrolment request, with at most one of `token`, `assertion`, `certificate` and
/// `device_code`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct EnrollBody {
    /// An enrolment token, or a token of the organisation's provider. An enrolment token or a JWT may be sent as
    /// `Authorization: Bearer` instead.
    pub(crate) token: Option<String>,
    /// A SAML response or assertion from the organisation's identity provider, in base64.
    pub(crate) assertion: Option<String>,
    /// A client certificate as PEM, followed by its intermediates. It may be shown in the TLS handshake instead.
    pub(crate) certificate: Option<String>,
    /// A signature by the key of `certificate`, in hexadecimal, over the line
    /// `peat-gateway vouch {org_id}/{app_id} {public_key} {node_id}`.
    pub(crate) certificate_signature: Option<String>,
    /// A code from the route `device-code`. The answer is 202 until a person has approved the code.
    pub(crate) device_code: Option<String>,
    /// The id of the identity provider that issued the proof. Needed if several of the
    /// organisation's providers could have.
    pub(crate) idp_id: Option<String>,
    /// The device's Ed25519 public key: 64 hexadecimal digits.
    pub(crate) public_key: String,
    /// The id that the device wants in the mesh, such as its host name: 1 to 255 bytes.
    pub(crate) node_id: String,
    /// The tier that the device asks for; shown to the operator if the request needs approval.
    pub(crate) tier: Option<TierName>,
    /// Unix time in ms at which the device signed.
    pub(crate) timestamp_ms: u64,
    /// The device's Ed25519 signature, 128 hexadecimal digits, over the line
    /// `peat-gateway enroll {org_id}/{app_id} {timestamp_ms} {node_id}`.
    pub(crate) signature: String,
}

impl EnrollBody {
    pub(crate) fn evidence(&self) -> Result<Option<Evidence>, Error> {
        let proofs = [&self.token, &self.assertion, &self.certificate, &self.device_code];
        if proofs.into_iter().flatten().count() > 1 {
            let detail = "give only one of `token`, `assertion`, `certificate` and `device_code`";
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
                    "`certificate` goes together with `certificate_signature`, in hexadecimal";
                Err(Error::field("invalid_proof", "/certificate_signature", detail))
            }
        }
    }
}

pub(crate) fn signature(text: &str) -> Result<[u8; 64], Error> {
    let mut signature = [0; 64];
    hex::decode_to_slice(text, &mut signature).map_err(|_| {
        let detail = "a signature is 128 hexadecimal digits";
        Error::field("invalid_signature", "/signature", detail)
    })?;
    Ok(signature)
}

pub(crate) fn chain(pem: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    read_chain(pem)
        .map_err(|error| Error::field("invalid_proof", "/certificate", error.to_string()))
}
