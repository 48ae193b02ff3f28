//! The settings of a provider of client certificates.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The settings of a provider of client certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = CertificateSettings)]
pub struct Settings {
    /// The certificates of the trusted authorities, as PEM.
    pub authorities_pem: String,
    /// Intermediate authorities that clients don't send themselves, as PEM.
    #[serde(default)]
    pub intermediates_pem: String,
    /// Certificate policies as dotted numbers. If any are given, a certificate and its intermediates must share one of them.
    #[serde(default)]
    pub policies: Vec<String>,
    /// Extended key usages as dotted numbers. A certificate needs all of them, besides client authentication.
    #[serde(default)]
    pub purposes: Vec<String>,
    /// The certificate's field from which the holder's name is taken.
    #[serde(default)]
    pub name_from: NameFrom,
    /// Maps values of the field `name_from`, in any letter case, to people's names. An unlisted
    /// value is used as the name.
    #[serde(default)]
    pub names: BTreeMap<String, String>,
    /// Whether revocation is checked, and what happens when no OCSP responder or list answers.
    #[serde(default)]
    pub revocation: Revocation,
    /// An OCSP responder that overrides the responder named in a holder's certificate.
    #[serde(default)]
    pub ocsp_url: Option<String>,
    /// Addresses of revocation lists, tried before the addresses that a certificate names.
    #[serde(default)]
    pub crl_urls: Vec<String>,
    /// Revocation lists as PEM, for sites that reach no server.
    #[serde(default)]
    pub crls_pem: String,
    /// How long past its `nextUpdate` an OCSP answer or a list still counts while no newer one can be had, ms.
    #[serde(default)]
    pub offline_grace_ms: u64,
}

/// The field of a certificate that names its holder.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = CertificateNameFrom)]
pub enum NameFrom {
    /// The first e-mail address among the alternative names.
    #[default]
    Email,
    /// The user principal name among the alternative names.
    Upn,
    /// The subject's most specific common name.
    CommonName,
    /// The ten digits that end the common name on a Common Access Card.
    Edipi,
    /// The first DNS name among the alternative names.
    Dns,
    /// The first URI among the alternative names, such as a SPIFFE id.
    Uri,
    /// The whole subject, as RFC 4514 writes it.
    Subject,
}

/// How strictly revocation is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = CertificateRevocation)]
pub enum Revocation {
    /// A certificate is only taken if a responder or a list says that it isn't revoked.
    #[default]
    Required,
    /// A certificate is also taken, with a warning in the log, if no source answers.
    BestEffort,
    /// No source is asked.
    Off,
}
