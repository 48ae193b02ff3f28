//! Checks a token's claims, and reads the identity from them.

use serde_json::Value;

use super::Settings;
use super::token::{names_any, text, texts};
use crate::{Claims, Error, Identity};

/// Most characters of a provider's text that a message repeats.
const QUOTED_CHARACTERS_MAX: usize = 200;
/// Prefixes the name of a person known only by subject, so that a subject can't pass for an e-mail
/// address.
const SUBJECT_PREFIX: &str = "sub:";

/// Claims that the provider is known to have made, for this gateway and this time.
pub(super) struct Checked {
    pub(super) claims: Claims,
    pub(super) proof_hash: [u8; 32],
    pub(super) valid_until_ms: u64,
}

impl Checked {
    /// Checks issuer, audience and times.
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
                "the token's audience is {}: have the provider add {} to `aud`",
                quoted(&texts(claims.get("aud")).collect::<Vec<_>>().join(", ")),
                audiences.join(" or ")
            )));
        }
        let valid_until_ms = check_times(&claims, settings.clock_skew_ms(), now_ms)?;
        Ok(Self { claims, proof_hash, valid_until_ms })
    }

    /// Whether the claims leave the name or the groups open, which many providers tell at their UserInfo endpoint only.
    pub(super) fn is_sparse(&self, settings: &Settings) -> bool {
        name(&self.claims, settings).is_none() || groups(&self.claims, settings).is_none()
    }

    /// Adds the claims of a UserInfo answer that the token lacks.
    pub(super) fn add_user_info(&mut self, mut info: Claims) -> Result<(), Error> {
        if info.get("sub") != self.claims.get("sub") {
            let why =
                "the provider's UserInfo endpoint describes another subject than the ID token";
            return Err(Error::Refused(why.to_owned()));
        }
        // `email_verified` speaks of the address beside it, so both must come from the same source.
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
        let refused = |why: &str| Err(Error::Refused(why.to_owned()));
        if claims.contains_key("events") {
            return refused("the token reports an event, such as a logout, and vouches for nobody");
        }
        if claims.contains_key("cnf") {
            return refused(
                "the token is bound to a key (`cnf`); the gateway takes bearer tokens only",
            );
        }
        let Some(subject) = text(&claims, "sub").map(str::to_owned) else {
            return refused("the token names no subject (`sub`)");
        };
        // Admission rules read the claims too, and must not match an address that anybody could have typed.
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

/// Returns the time from which on the token is refused.
fn check_times(claims: &Claims, skew_ms: u64, now_ms: u64) -> Result<u64, Error> {
    let time_ms = |name: &str| match claims.get(name).map(Value::as_f64) {
        None => Ok(None),
        Some(Some(seconds)) => Ok(Some((seconds * 1000.0) as u64)),
        Some(None) => Err(Error::Refused(format!("the token's `{name}` is not a number"))),
    };
    let Some(end_ms) = time_ms("exp")? else {
        return Err(Error::Refused("the token has no end (`exp`)".to_owned()));
    };
    let valid_until_ms = end_ms.saturating_add(skew_ms);
    if now_ms >= valid_until_ms {
        return Err(Error::Refused(format!(
            "the token expired {} s ago: get a new one, or compare the clocks of provider and gateway",
            (now_ms - end_ms) / 1000
        )));
    }
    let early_ms = time_ms("nbf")?.max(time_ms("iat")?).unwrap_or(0).saturating_sub(now_ms);
    if early_ms > skew_ms {
        return Err(Error::Refused(format!(
            "the token is valid only in {} s: compare the clocks of provider and gateway",
            early_ms / 1000
        )));
    }
    Ok(valid_until_ms)
}

fn has_verified_email(claims: &Claims) -> bool {
    // Amazon Cognito writes the flag as a text.
    let verified = claims.get("email_verified").is_some_and(|flag| flag == true || flag == "true");
    verified && claims.contains_key("email")
}

fn name<'c>(claims: &'c Claims, settings: &Settings) -> Option<&'c str> {
    let claim = settings.name_claim.as_deref().unwrap_or("email");
    let name = nested(claims, claim)?.as_str()?;
    let is_believed = claim != "email" || has_verified_email(claims);
    let is_reserved = name.to_lowercase().starts_with(SUBJECT_PREFIX);
    (is_believed && !is_reserved && !name.is_empty()).then_some(name)
}

fn groups<'c>(claims: &'c Claims, settings: &Settings) -> Option<&'c Value> {
    nested(claims, settings.groups_claim.as_deref().unwrap_or("groups"))
}

/// Finds a claim by a path with dots. A name may have dots itself, as `https://example.com/groups` has.
fn nested<'c>(claims: &'c Claims, path: &str) -> Option<&'c Value> {
    claims.get(path).or_else(|| {
        claims.iter().find_map(|(name, value)| {
            nested(value.as_object()?, path.strip_prefix(name.as_str())?.strip_prefix('.')?)
        })
    })
}

/// Makes a provider's text fit for a message: short, in quotes, with control characters escaped.
pub(super) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(QUOTED_CHARACTERS_MAX).collect::<String>())
}
