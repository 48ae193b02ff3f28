//! The settings of a client certificate provider, and the state of its CRLs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The settings of a client certificate provider.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CertificateSettings)]
pub struct Settings {
    /// The trusted CA certificates, as PEM.
    pub authorities_pem: String,
    /// Intermediate CA certificates that clients don't send themselves, as PEM.
    #[serde(default)]
    pub intermediates_pem: String,
    /// Certificate policy OIDs. If any are set, the chain must be valid for one of them, as the trusted CA names it.
    #[serde(default)]
    pub policies: Vec<String>,
    /// Extended key usage OIDs. A certificate needs all of them, in addition to client authentication.
    #[serde(default)]
    pub purposes: Vec<String>,
    /// The certificate field that provides the holder's name.
    #[serde(default)]
    pub name_from: NameFrom,
    /// Maps values of the `name_from` field (case-insensitive) to user names. An unlisted value is used
    /// as the name.
    #[serde(default)]
    pub names: BTreeMap<String, String>,
    /// Whether revocation is checked, and what happens if no OCSP responder or CRL is available.
    #[serde(default)]
    pub revocation: Revocation,
    /// An OCSP responder that overrides the one specified in the leaf certificate.
    #[serde(default)]
    pub ocsp_url: Option<String>,
    /// Certificates of locally trusted OCSP responders, as PEM. They may sign responses for any of the CAs.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub ocsp_responders_pem: String,
    /// CRL URLs, which every node downloads in the background, in addition to those in certificates.
    #[serde(default)]
    pub crl_urls: Vec<String>,
    /// CRLs as PEM, for sites that can't reach any server. If they don't fit in the settings, they are imported instead.
    #[serde(default)]
    pub crls_pem: String,
    /// How long past its `nextUpdate` an OCSP response or a CRL is accepted if no newer one is available, in ms.
    #[serde(default)]
    pub offline_grace_ms: u64,
}

/// The certificate field that identifies its holder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = CertificateNameFrom)]
pub enum NameFrom {
    /// The first email address among the subject alternative names.
    #[default]
    Email,
    /// The user principal name among the subject alternative names.
    Upn,
    /// The subject's most specific common name.
    CommonName,
    /// The ten digits at the end of the common name on a Common Access Card.
    Edipi,
    /// The first DNS name among the subject alternative names.
    Dns,
    /// The first URI among the subject alternative names, such as a SPIFFE ID.
    Uri,
    /// The full subject, in RFC 4514 format.
    Subject,
}

/// How strictly revocation is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = CertificateRevocation)]
pub enum Revocation {
    /// A certificate is accepted only if an OCSP responder or a CRL confirms that it isn't revoked.
    #[default]
    Required,
    /// If every source is down, the certificate is accepted and a warning is logged. A response that can't be used
    /// isn't an outage.
    BestEffort,
    /// Revocation is not checked.
    Off,
}

/// The state of one CRL on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct CrlStatus {
    /// The CRL's URL, `import` or `crls_pem`.
    pub source: String,
    /// The ID of an imported CRL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crl_id: Option<String>,
    /// The subject of the CA that issues the CRL, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// The number of entries; absent if the node doesn't have the CRL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entries: Option<u64>,
    /// The CRL's `nextUpdate` as Unix time in ms; absent if the node doesn't have the CRL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_update_at: Option<u64>,
    /// Whether the node has this CRL and it is current, or doesn't need it.
    pub ok: bool,
    /// The state in words and, if there is a problem, what to do.
    pub detail: String,
}

impl CrlStatus {
    /// Describes the CRL and its state in one sentence.
    pub fn text(&self) -> String {
        let issuer = self.issuer.as_ref().map(|issuer| format!(" of {issuer}")).unwrap_or_default();
        let source = if self.crl_id.is_some() { "an imported file" } else { &self.source };
        format!("the revocation list{issuer} in {source} {}", self.detail)
    }
}
