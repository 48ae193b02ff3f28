//! Validates a token's claims, and extracts the identity from them.

use serde_json::Value;

use super::Settings;
use super::token::{names_any, text, texts};
use crate::{Claims, Error, Identity};

/// Maximum number of characters of a provider's text that a message quotes.
const QUOTED_CHARACTERS_MAX: usize = 200;
/// The prefix for the name of a user known only by subject, so that a subject can't be mistaken for an
/// email address.
const SUBJECT_PREFIX: &str = "sub:";

/// Claims that are verified to come from the provider, to be intended for this gateway, and to be current.
pub(super) struct VerifiedClaims {
    pub(super) claims: Claims,
    pub(super) proof_hash: [u8; 32],
    pub(super) valid_until_ms: u64,
}

impl VerifiedClaims {
    /// Validates the issuer, audience and timestamps.
    pub(super) fn new(
        claims: Claims,
        proof_hash: [u8; 32],
        settings: &Settings,
        audiences: &[String],
        now_ms: u64,
    ) -> Result<Self, Error> {
        let issuer = text(&claims, "iss").unwrap_or_default();
        if !settings.is_issuer(issuer) {
            let why =
                format!("the token's issuer is {}, not {}", quoted(issuer), settings.issuer_url);
            return Err(Error::Refused(why));
        }
        if !names_any(claims.get("aud"), audiences) {
            return Err(Error::Refused(format!(
                "the token's audience is {}: configure the provider to add {} to `aud`",
                quoted(&texts(claims.get("aud")).collect::<Vec<_>>().join(", ")),
                audiences.join(" or ")
            )));
        }
        let valid_until_ms = check_times(&claims, settings.clock_skew_ms(), now_ms)?;
        Ok(Self { claims, proof_hash, valid_until_ms })
    }

    /// Whether the claims lack the name or the groups, which many providers return only from the UserInfo endpoint.
    pub(super) fn is_sparse(&self, settings: &Settings) -> bool {
        name(&self.claims, settings).is_none() || groups(&self.claims, settings).is_none()
    }

    /// Adds the claims from a UserInfo response that the token lacks.
    pub(super) fn add_user_info(&mut self, mut info: Claims) -> Result<(), Error> {
        if info.get("sub") != self.claims.get("sub") {
            let why =
                "the provider's UserInfo endpoint returned a different subject than the ID token";
            return Err(Error::Refused(why.to_owned()));
        }
        // `email_verified` applies to the accompanying address, so both must come from the same source.
        let ignored = if has_verified_email(&info) { &mut self.claims } else { &mut info };
        ignored.remove("email");
        ignored.remove("email_verified");
        for (name, value) in info {
            self.claims.entry(name).or_insert(value);
        }
        Ok(())
    }

    /// Returns the identity that the claims describe.
    pub(super) fn into_identity(self, settings: &Settings) -> Result<Identity, Error> {
        let Self { mut claims, proof_hash, valid_until_ms } = self;
        let reject = |why: &str| Err(Error::Refused(why.to_owned()));
        if claims.contains_key("events") {
            return reject(
                "the token reports an event, such as a logout, and can't be used to authenticate",
            );
        }
        if claims.contains_key("cnf") {
            return reject(
                "the token is bound to a key (`cnf`); the gateway accepts only bearer tokens",
            );
        }
        let Some(subject) = text(&claims, "sub").map(str::to_owned) else {
            return reject("the token has no subject (`sub`)");
        };
        // Admission rules also read the claims, and must not match an address that anyone could have entered.
        if !has_verified_email(&claims)
            && let Some(address) = claims.remove("email")
        {
            claims.insert("unverified_email".to_owned(), address);
        }
        let name = name(&claims, settings)
            .map_or_else(|| format!("{SUBJECT_PREFIX}{subject}"), str::to_owned);
        let groups = texts(groups(&claims, settings)).map(str::to_owned).collect();
        Ok(Identity { subject, name, groups, claims, proof_hash, valid_until_ms })
    }
}

/// Validates the timestamps, and returns the time at which the token stops being accepted.
fn check_times(claims: &Claims, skew_ms: u64, now_ms: u64) -> Result<u64, Error> {
    let time_ms = |name: &str| match claims.get(name).map(Value::as_f64) {
        None => Ok(None),
        Some(Some(seconds)) => Ok(Some((seconds * 1000.0) as u64)),
        Some(None) => Err(Error::Refused(format!("the token's `{name}` is not a number"))),
    };
    let Some(end_ms) = time_ms("exp")? else {
        return Err(Error::Refused("the token has no expiration time (`exp`)".to_owned()));
    };
    let valid_until_ms = end_ms.saturating_add(skew_ms);
    if now_ms >= valid_until_ms {
        return Err(Error::Refused(format!(
            "the token expired {} s ago: get a new one, or check the provider and gateway clocks",
            (now_ms - end_ms) / 1000
        )));
    }
    let early_ms = time_ms("nbf")?.max(time_ms("iat")?).unwrap_or(0).saturating_sub(now_ms);
    if early_ms > skew_ms {
        return Err(Error::Refused(format!(
            "the token becomes valid in {} s: check the provider and gateway clocks",
            early_ms / 1000
        )));
    }
    Ok(valid_until_ms)
}

fn has_verified_email(claims: &Claims) -> bool {
    // Amazon Cognito encodes the flag as a string.
    let verified = claims.get("email_verified").is_some_and(|flag| flag == true || flag == "true");
    verified && claims.contains_key("email")
}

fn name<'c>(claims: &'c Claims, settings: &Settings) -> Option<&'c str> {
    let claim = settings.name_claim.as_deref().unwrap_or("email");
    let name = nested(claims, claim)?.as_str()?;
    let is_trusted = claim != "email" || has_verified_email(claims);
    let is_reserved = name.to_lowercase().starts_with(SUBJECT_PREFIX);
    (is_trusted && !is_reserved && !name.is_empty()).then_some(name)
}

fn groups<'c>(claims: &'c Claims, settings: &Settings) -> Option<&'c Value> {
    nested(claims, settings.groups_claim.as_deref().unwrap_or("groups"))
}

/// Looks up a claim by a dotted path. A name may itself contain dots, such as `https://example.com/groups`.
fn nested<'c>(claims: &'c Claims, path: &str) -> Option<&'c Value> {
    claims.get(path).or_else(|| {
        claims.iter().find_map(|(name, value)| {
            nested(value.as_object()?, path.strip_prefix(name.as_str())?.strip_prefix('.')?)
        })
    })
}

/// Formats a provider's text for a message: truncated, quoted, and with control characters escaped.
pub(super) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(QUOTED_CHARACTERS_MAX).collect::<String>())
}
