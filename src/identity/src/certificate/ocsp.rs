//! OCSP requests and responses (RFC 6960).
//!
//! Requests have no nonce, as in RFC 5019, because large CAs sign their responses in advance. A response's
//! validity period limits how long it can be replayed.

use peat_gateway_crypto::checksum;
use x509_cert::der::asn1::OctetString;
use x509_cert::der::oid::db::rfc5280::{ID_AD_OCSP, ID_KP_OCSP_SIGNING};
use x509_cert::der::oid::db::rfc5912::ID_SHA_1;
use x509_cert::der::{self, Any, Decode, Encode};
use x509_cert::ext::pkix::{AuthorityInfoAccessSyntax, CrlReason};
use x509_cert::spki::AlgorithmIdentifierOwned;
use x509_ocsp::{
    BasicOcspResponse, CertId, CertStatus, OcspGeneralizedTime, OcspRequest, OcspResponse, Request,
    TbsRequest,
};

use super::cache::{DatedResponse, Status};
use super::fetch;
use super::source_error::SourceError;
use super::x509::{ParsedCertificate, http_url, millis};
use crate::{Fetcher, Finding};

/// Maximum number of signer certificates read from a response. Further ones are ignored.
const SIGNERS_MAX: usize = 4;

/// Returns the OCSP responder URL in a certificate.
pub(super) fn responder_of(certificate: &ParsedCertificate) -> Option<String> {
    let access = certificate.extension::<AuthorityInfoAccessSyntax>()?.0;
    access
        .iter()
        .filter(|description| description.access_method == ID_AD_OCSP)
        .find_map(|description| http_url(&description.access_location))
}

/// Requests a certificate's status, and verifies that the issuer, its delegate or a `trusted` responder signed it.
pub(super) async fn status(
    fetcher: &Fetcher,
    url: &str,
    certificate: &ParsedCertificate,
    issuer: &ParsedCertificate,
    trusted: &[ParsedCertificate],
    now_ms: u64,
) -> Result<DatedResponse<Status>, SourceError> {
    let (id, response) = send_request(fetcher, url, certificate, issuer).await?;
    let Some(bytes) = response.response_bytes else {
        return Err(SourceError::ResponderStatus(response.response_status));
    };
    let basic = verified(bytes.response.as_bytes(), std::slice::from_ref(issuer), trusted, now_ms)?;
    // Responders differ in how they encode the hash algorithm's parameters.
    let is_requested = |other: &CertId| {
        id == CertId { hash_algorithm: id.hash_algorithm.clone(), ..other.clone() }
    };
    let single =
        basic.tbs_response_data.responses.iter().find(|single| is_requested(&single.cert_id));
    let single = single.ok_or(SourceError::OtherCertificate)?;
    let time_ms = |time: OcspGeneralizedTime| millis(time.0.to_unix_duration());
    let status = match single.cert_status {
        CertStatus::Good(_) => Status::Good,
        CertStatus::Revoked(info) if info.revocation_reason == Some(CrlReason::CertificateHold) => {
            Status::OnHold
        }
        CertStatus::Revoked(_) => Status::Revoked,
        CertStatus::Unknown(_) => Status::Unknown,
    };
    Ok(DatedResponse::new(status, time_ms(single.this_update), single.next_update.map(time_ms)))
}

/// Parses a response that one of `issuers`, a delegate of theirs or a `trusted` responder signed.
fn verified(
    signed: &[u8],
    issuers: &[ParsedCertificate],
    trusted: &[ParsedCertificate],
    now_ms: u64,
) -> Result<BasicOcspResponse, SourceError> {
    let basic = BasicOcspResponse::from_der(signed).map_err(SourceError::NotOcsp)?;
    let enclosed = basic.certs.iter().flatten().take(SIGNERS_MAX);
    let delegates: Vec<_> = enclosed
        .filter_map(|signer| ParsedCertificate::new(&signer.to_der().ok()?).ok())
        .filter(|signer| {
            signer.purposes().contains(&ID_KP_OCSP_SIGNING)
                && issuers.iter().any(|issuer| issuer.has_signed(&signer.der))
        })
        .collect();
    let responders = trusted.iter().chain(&delegates);
    let responders = responders.filter(|signer| signer.validity_ms().contains(&now_ms));
    if !responders.chain(issuers).any(|signer| signer.has_signed(signed)) {
        return Err(SourceError::UntrustedResponder);
    }
    Ok(basic)
}

/// Reports whether the responder in the settings signs with a trusted key.
pub(super) fn assess(
    url: &str,
    response: &OcspResponse,
    issuers: &[ParsedCertificate],
    trusted: &[ParsedCertificate],
    now_ms: u64,
) -> Finding {
    let signed = response.response_bytes.as_ref().map(|bytes| bytes.response.as_bytes());
    match signed.map(|signed| verified(signed, issuers, trusted, now_ms)) {
        Some(Err(why)) => Finding::failed(format!("{url} responds, but {why}")),
        // The request was for a CA's certificate, which a responder may decline without signing.
        Some(Ok(_)) | None => Finding::passed(format!("{url} responds to OCSP requests")),
    }
}

/// Sends an OCSP request. Returns the certificate ID used in the request, and the unverified response.
pub(super) async fn send_request(
    fetcher: &Fetcher,
    url: &str,
    certificate: &ParsedCertificate,
    issuer: &ParsedCertificate,
) -> Result<(CertId, OcspResponse), SourceError> {
    let (id, request) =
        encode_request(certificate, issuer).map_err(SourceError::UnencodableRequest)?;
    let body = fetch::ocsp(fetcher, url, request).await?;
    Ok((id, OcspResponse::from_der(&body).map_err(SourceError::NotOcsp)?))
}

fn encode_request(
    certificate: &ParsedCertificate,
    issuer: &ParsedCertificate,
) -> der::Result<(CertId, Vec<u8>)> {
    // SHA-1 is used only to identify the issuer, and is the only hash that every responder supports.
    let hash = |bytes: &[u8]| OctetString::new(checksum::sha1_thumbprint(bytes));
    let id = CertId {
        hash_algorithm: AlgorithmIdentifierOwned { oid: ID_SHA_1, parameters: Some(Any::null()) },
        issuer_name_hash: hash(&certificate.fields.issuer.to_der()?)?,
        issuer_key_hash: hash(issuer.key())?,
        serial_number: certificate.fields.serial_number.clone(),
    };
    let request_list = vec![Request { req_cert: id.clone(), single_request_extensions: None }];
    let tbs_request = TbsRequest { request_list, ..TbsRequest::default() };
    Ok((id, OcspRequest { tbs_request, optional_signature: None }.to_der()?))
}
