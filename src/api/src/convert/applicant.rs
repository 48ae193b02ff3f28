//! Conversions for a device's enrollment request.

use peat_gateway_api_types::EnrollBody;
use peat_gateway_control::Error;
use peat_gateway_control::enrollment::Evidence;
use peat_gateway_identity::certificate::read_chain;
use rustls::pki_types::CertificateDer;

/// Returns the assertion, certificate or device code in the request. The caller handles `token`.
pub(crate) fn evidence(body: &EnrollBody) -> Result<Option<Evidence>, Error> {
    let credentials = [&body.token, &body.assertion, &body.certificate, &body.device_code];
    if credentials.into_iter().flatten().count() > 1 {
        let detail = "specify only one of `token`, `assertion`, `certificate` and `device_code`";
        return Err(Error::field("invalid_proof", "/token", detail));
    }
    match (&body.certificate, body.certificate_signature.as_ref().map(hex::decode)) {
        (Some(pem), Some(Ok(signature))) => {
            Ok(Some(Evidence::Certificate(certificate_chain(pem)?, signature)))
        }
        (None, None) => {
            let assertion = body.assertion.clone().map(Evidence::Assertion);
            Ok(assertion.or_else(|| body.device_code.clone().map(Evidence::DeviceCode)))
        }
        _ => {
            let detail =
                "`certificate` and a hexadecimal `certificate_signature` must be sent together";
            Err(Error::field("invalid_proof", "/certificate_signature", detail))
        }
    }
}

/// Parses a device's Ed25519 signature.
pub(crate) fn signature(text: &str) -> Result<[u8; 64], Error> {
    let mut signature = [0; 64];
    hex::decode_to_slice(text, &mut signature).map_err(|_| {
        let detail = "the signature must be 128 hexadecimal digits";
        Error::field("invalid_signature", "/signature", detail)
    })?;
    Ok(signature)
}

/// Parses a PEM certificate followed by its intermediates.
pub(crate) fn certificate_chain(pem: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    read_chain(pem)
        .map_err(|error| Error::field("invalid_proof", "/certificate", error.to_string()))
}
