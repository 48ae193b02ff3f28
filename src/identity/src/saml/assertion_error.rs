//! Why an assertion with a verified signature isn't accepted.

use super::xml::XmlError;

/// Why an assertion with a verified signature isn't accepted.
#[derive(Debug, thiserror::Error)]
pub(super) enum AssertionError {
    // Structure
    #[error(transparent)]
    Xml(#[from] XmlError),
    #[error("its Assertion has no ID")]
    NoId,
    #[error("it has no AuthnStatement, so it doesn't confirm a sign-in")]
    NoAuthnStatement,
    #[error("it has an {element}: configure the provider to encrypt only the whole assertion")]
    PartlyEncrypted { element: &'static str },
    #[error("it has a condition that the gateway doesn't support")]
    UnsupportedCondition,

    // Parties
    #[error("its issuer is {found:?}, not {expected:?}")]
    OtherIssuer { found: String, expected: String },
    #[error("it is intended for another service: its audience must be {expected:?}")]
    OtherAudience { expected: String },
    #[error("it has no bearer confirmation for the recipient {expected:?}")]
    OtherRecipient { expected: String },
    #[error("it isn't a response to this browser's request: sign in again from the gateway's page")]
    OtherRequest,

    // Times
    #[error("it has no IssueInstant")]
    NoIssueInstant,
    #[error("its SubjectConfirmationData has no NotOnOrAfter")]
    NoExpiry,
    #[error("its {attribute} isn't a valid timestamp")]
    InvalidTimestamp { attribute: &'static str },
    #[error("it becomes valid in {seconds} s: check the clocks of the provider and the gateway")]
    NotYetValid { seconds: u64 },
    #[error("it expired {seconds} s ago: get a new one, or check the clocks")]
    Expired { seconds: u64 },
    #[error("the session at the provider has expired: sign in again")]
    SessionExpired,

    // Subject and name
    #[error("it has no NameID: set name_attribute, or configure the provider to send one")]
    NoNameId,
    #[error("its NameID changes with every sign-in: set name_attribute")]
    TransientNameId,
    #[error(
        "it lacks the attribute {attribute:?}: configure the provider to send it, or change {setting}"
    )]
    MissingAttribute { attribute: String, setting: &'static str },
    #[error("its attribute {attribute:?} must have exactly one value")]
    AmbiguousSubject { attribute: String },
    #[error("its NameID, name attribute or subject attribute is empty")]
    EmptyName,
}
