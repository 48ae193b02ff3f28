//! Validates a signed assertion as SAML profiles §4.1.4.3 requires, and extracts the identity.

use peat_gateway_crypto::sha256;
use serde_json::{Value, json};

use super::Settings;
use super::assertion_error::AssertionError;
use super::xml::{self, ASSERTION, Element};
use crate::{Claims, Identity};

const BEARER: &str = "urn:oasis:names:tc:SAML:2.0:cm:bearer";
const TRANSIENT: &str = "urn:oasis:names:tc:SAML:2.0:nameid-format:transient";
pub(super) const OBJECT_ID: &str = "http://schemas.microsoft.com/identity/claims/objectidentifier";
pub(super) const PRIMARY_SID: &str =
    "http://schemas.microsoft.com/ws/2008/06/identity/claims/primarysid";
/// Attributes that identify a user permanently. The first one present is the subject if there is no `NameID`.
const PERMANENT_IDS: [&str; 4] = [
    "urn:oasis:names:tc:SAML:attribute:subject-id",
    "urn:oasis:names:tc:SAML:attribute:pairwise-id",
    OBJECT_ID,
    PRIMARY_SID,
];
/// The claim with the time at which the provider wants the session to end.
const SESSION_END_CLAIM: &str = "session_not_on_or_after_ms";
/// Maximum clock skew between the provider and the gateway.
const CLOCK_SKEW_MS: u64 = 60_000;
/// An older assertion is rejected regardless of its expiry. This bounds how long a used assertion must be
/// remembered.
const AGE_MS_MAX: u64 = 24 * 3_600_000;

/// The values that an assertion must match to be accepted.
pub(super) struct Expected<'a> {
    pub(super) issuer: &'a str,
    pub(super) audience: &'a str,
    pub(super) recipient: &'a str,
    /// The ID of the request that the assertion responds to. Devices present unsolicited assertions.
    pub(super) request_id: Option<&'a str>,
    pub(super) now_ms: u64,
}

pub(super) fn identity(
    assertion: &Element,
    expected: &Expected<'_>,
    settings: &Settings,
) -> Result<Identity, AssertionError> {
    let issuer = &assertion.one(ASSERTION, "Issuer")?.text;
    if issuer != expected.issuer {
        return Err(AssertionError::OtherIssuer {
            found: issuer.clone(),
            expected: expected.issuer.to_owned(),
        });
    }
    let conditions = assertion.one(ASSERTION, "Conditions")?;
    check_conditions(conditions, expected.audience)?;
    let subject = assertion.one(ASSERTION, "Subject")?;
    let confirmation = confirmation(subject, expected)?;
    let valid_until_ms = check_times(assertion, conditions, confirmation, expected.now_ms)?;
    if expected.request_id.is_some() && assertion.all(ASSERTION, "AuthnStatement").next().is_none()
    {
        return Err(AssertionError::NoAuthnStatement);
    }

    // Skipping an encrypted part could hide the group that a deny rule matches.
    for part in ["EncryptedID", "EncryptedAttribute"] {
        if !assertion.anywhere(part).is_empty() {
            return Err(AssertionError::PartlyEncrypted { element: part });
        }
    }

    let mut claims = attributes(assertion);
    let (subject, name) = subject_and_name(subject, &claims, settings)?;
    let groups = texts(&claims, &settings.groups_attribute);
    claims.remove(SESSION_END_CLAIM);
    if let Some(end_ms) = session_end_ms(assertion, expected.now_ms)? {
        claims.insert(SESSION_END_CLAIM.to_owned(), json!(end_ms));
    }
    claims.insert("iss".to_owned(), json!(issuer));
    claims.insert("sub".to_owned(), json!(subject));
    claims.insert("acr".to_owned(), json!(context_class(assertion)));
    // The hash includes the recipient, so that one organization's provider can't consume another's IDs.
    let id = assertion.attribute("ID").ok_or(AssertionError::NoId)?;
    let proof_hash = sha256::digest(["saml", expected.recipient, issuer, id].join("\0"));
    Ok(Identity { subject, name, groups, claims, proof_hash, valid_until_ms })
}

/// The `NameID` is optional, and AD FS sends none by default.
fn subject_and_name(
    subject: &Element,
    claims: &Claims,
    settings: &Settings,
) -> Result<(String, String), AssertionError> {
    let has_name_id = subject.all(ASSERTION, "NameID").next().is_some();
    let name_id = has_name_id.then(|| subject.one(ASSERTION, "NameID")).transpose()?;
    let stable_id = name_id.filter(|name_id| name_id.attribute("Format") != Some(TRANSIENT));
    let missing = |attribute: &str, setting| AssertionError::MissingAttribute {
        attribute: attribute.to_owned(),
        setting,
    };
    let name = match (&settings.name_attribute, stable_id) {
        (Some(attribute), _) => (texts(claims, attribute).into_iter().next())
            .ok_or_else(|| missing(attribute, "name_attribute"))?,
        (None, Some(name_id)) => name_id.text.clone(),
        (None, None) if has_name_id => return Err(AssertionError::TransientNameId),
        (None, None) => return Err(AssertionError::NoNameId),
    };
    let permanent = PERMANENT_IDS.into_iter().find(|id| !has_name_id && claims.contains_key(*id));
    let subject = match settings.subject_attribute.as_deref().or(permanent) {
        // The order of values isn't stable, so the first of several wouldn't be either.
        Some(attribute) => match &texts(claims, attribute)[..] {
            [only] => only.clone(),
            [] => return Err(missing(attribute, "subject_attribute")),
            _ => return Err(AssertionError::AmbiguousSubject { attribute: attribute.to_owned() }),
        },
        None => stable_id.map_or(&name, |name_id| &name_id.text).clone(),
    };
    if name.is_empty() || subject.is_empty() {
        return Err(AssertionError::EmptyName);
    }
    Ok((subject, name))
}

/// Returns the earliest `SessionNotOnOrAfter`.
fn session_end_ms(assertion: &Element, now_ms: u64) -> Result<Option<u64>, AssertionError> {
    let statements = assertion.all(ASSERTION, "AuthnStatement");
    let ends = statements.map(|statement| time_ms(statement, "SessionNotOnOrAfter"));
    let end_ms = ends.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().min();
    if end_ms.is_some_and(|end_ms| end_ms <= now_ms) {
        return Err(AssertionError::SessionExpired);
    }
    Ok(end_ms)
}

fn check_conditions(conditions: &Element, audience: &str) -> Result<(), AssertionError> {
    let mut restrictions = conditions.all(ASSERTION, "AudienceRestriction").peekable();
    let names_gateway = |restriction: &Element| {
        restriction.all(ASSERTION, "Audience").any(|named| named.text == audience)
    };
    if restrictions.peek().is_none() || !restrictions.all(names_gateway) {
        return Err(AssertionError::OtherAudience { expected: audience.to_owned() });
    }
    let known = ["AudienceRestriction", "OneTimeUse", "ProxyRestriction"];
    if !conditions.children.iter().all(|child| known.iter().any(|name| child.is(ASSERTION, name))) {
        return Err(AssertionError::UnsupportedCondition);
    }
    Ok(())
}

/// Returns the `SubjectConfirmationData` that lets the bearer present the assertion here.
fn confirmation<'a>(
    subject: &'a Element,
    expected: &Expected<'_>,
) -> Result<&'a Element, AssertionError> {
    let data = subject
        .all(ASSERTION, "SubjectConfirmation")
        .filter(|confirmation| confirmation.attribute("Method") == Some(BEARER))
        .flat_map(|confirmation| confirmation.all(ASSERTION, "SubjectConfirmationData"))
        .find(|data| data.attribute("Recipient") == Some(expected.recipient))
        .ok_or_else(|| AssertionError::OtherRecipient {
            expected: expected.recipient.to_owned(),
        })?;
    if expected.request_id.is_some() && data.attribute("InResponseTo") != expected.request_id {
        return Err(AssertionError::OtherRequest);
    }
    Ok(data)
}

/// Validates the timestamps, and returns the time at which the assertion stops being accepted.
fn check_times(
    assertion: &Element,
    conditions: &Element,
    confirmation: &Element,
    now_ms: u64,
) -> Result<u64, AssertionError> {
    let issued = time_ms(assertion, "IssueInstant")?.ok_or(AssertionError::NoIssueInstant)?;
    if confirmation.attribute("NotOnOrAfter").is_none() {
        return Err(AssertionError::NoExpiry);
    }
    let mut start = issued;
    let mut end = issued + AGE_MS_MAX;
    for element in [conditions, confirmation] {
        start = start.max(time_ms(element, "NotBefore")?.unwrap_or(start));
        end = end.min(time_ms(element, "NotOnOrAfter")?.unwrap_or(end));
    }
    if now_ms + CLOCK_SKEW_MS < start {
        let seconds = (start - now_ms) / 1000;
        return Err(AssertionError::NotYetValid { seconds });
    }
    if now_ms >= end + CLOCK_SKEW_MS {
        let seconds = (now_ms - end) / 1000;
        return Err(AssertionError::Expired { seconds });
    }
    Ok(end + CLOCK_SKEW_MS)
}

fn time_ms(element: &Element, attribute: &'static str) -> Result<Option<u64>, AssertionError> {
    let Some(text) = element.attribute(attribute) else { return Ok(None) };
    xml::time_ms(text).map(Some).ok_or(AssertionError::InvalidTimestamp { attribute })
}

/// Returns each attribute's values as a list under its `Name`. Some providers repeat the attribute for each value.
fn attributes(assertion: &Element) -> Claims {
    let mut claims = Claims::new();
    let statements = assertion.all(ASSERTION, "AttributeStatement");
    for attribute in statements.flat_map(|statement| statement.all(ASSERTION, "Attribute")) {
        if let Some(name) = attribute.attribute("Name")
            && let Value::Array(values) = claims.entry(name).or_insert_with(|| json!([]))
        {
            values
                .extend(attribute.all(ASSERTION, "AttributeValue").map(|value| json!(value.text)));
        }
    }
    claims
}

fn texts(claims: &Claims, name: &str) -> Vec<String> {
    let values = claims.get(name.trim()).and_then(Value::as_array).into_iter().flatten();
    values.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Returns how the subject signed in, such as by password or smart card.
fn context_class(assertion: &Element) -> Option<&str> {
    let statement = assertion.all(ASSERTION, "AuthnStatement").next()?;
    let context = statement.one(ASSERTION, "AuthnContext").ok()?;
    Some(&context.one(ASSERTION, "AuthnContextClassRef").ok()?.text)
}
