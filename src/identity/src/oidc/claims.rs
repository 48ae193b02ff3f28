//! Validates a token's claims, and extracts the identity from them.

use serde_json::Value;

use super::Settings;
use super::discovery::Metadata;
use super::quote::quoted;
use super::token::{text, texts};
use crate::{Claims, Error, Identity, withheld};

/// The prefix for the name of a user known only by subject, so that a subject can't be mistaken for an
/// email address.
const SUBJECT_PREFIX: &str = "sub:";
/// The claims that state whether `email` is verified: the standard one, and Entra ID's.
const EMAIL_VERIFIED: [&str; 2] = ["email_verified", "xms_edov"];
const USERNAME: &str = "preferred_username";

/// Whom a token must be issued for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Audience {
    /// The gateway as the provider's client: ID tokens and logout tokens, whose audience `id_token` checks.
    Client,
    /// The gateway's API.
    Api,
}

/// Claims that are verified to come from the provider, to be intended for this gateway, and to be current.
pub(super) struct VerifiedClaims {
    pub(super) claims: Claims,
    pub(super) proof_hash: [u8; 32],
    pub(super) valid_until_ms: u64,
    /// The claim that names a user who has no verified email address, if the provider has a suitable one.
    fallback_name_claim: Option<&'static str>,
}

impl VerifiedClaims {
    /// Validates the issuer, the timestamps and, for the API, the audience.
    pub(super) fn new(
        claims: Claims,
        proof_hash: [u8; 32],
        settings: &Settings,
        metadata: &Metadata,
        audience: Audience,
        now_ms: u64,
    ) -> Result<Self, Error> {
        let issuer = text(&claims, "iss").unwrap_or_default();
        let issues_access_tokens = || {
            metadata.access_token_issuer() == Some(issuer) || settings.is_entra_v1_issuer(issuer)
        };
        if !(settings.is_issuer(issuer) || (audience == Audience::Api && issues_access_tokens())) {
            let why =
                format!("the token's issuer is {}, not {}", quoted(issuer), settings.issuer_url);
            return Err(Error::Rejected(why));
        }
        let is_accepted = |named| settings.accepts_audience(named);
        if audience == Audience::Api && !texts(claims.get("aud")).any(is_accepted) {
            return Err(wrong_audience(&claims, &settings.accepted_audiences().join(" or ")));
        }
        let valid_until_ms = check_times(&claims, settings.clock_skew_ms(), now_ms)?;
        // Users can't change these claims at these providers. Elsewhere, they may be able to.
        let fallback_name_claim = match settings.name_claim {
            None if metadata.is_microsoft(settings) => Some("upn"),
            None if settings.is_uds() => Some(USERNAME),
            _ => None,
        };
        Ok(Self { claims, proof_hash, valid_until_ms, fallback_name_claim })
    }

    /// Whether the claims lack the name or the groups, which many providers return only from the UserInfo endpoint.
    pub(super) fn is_sparse(&self, settings: &Settings) -> bool {
        name(&self.claims, settings).is_none()
            || !self.has_groups(settings)
            || subject(&self.claims, settings).is_none()
    }

    /// Whether the claims list all of the user's groups.
    pub(super) fn has_groups(&self, settings: &Settings) -> bool {
        groups(&self.claims, settings).is_some()
            && !withheld::contains(&self.claims, settings.groups_claim())
    }

    /// Whether a UserInfo response describes the token's subject.
    pub(super) fn is_about_subject(&self, info: &Claims) -> bool {
        text(info, "sub").is_some_and(|subject| {
            [text(&self.claims, "sub"), okta_user(&self.claims)].contains(&Some(subject))
        })
    }

    /// Adds the claims from a UserInfo response that the token lacks.
    pub(super) fn add_user_info(&mut self, mut info: Claims) -> Result<(), Error> {
        if !self.is_about_subject(&info) {
            let why =
                "the provider's UserInfo endpoint returned a different subject than the ID token";
            return Err(Error::Rejected(why.to_owned()));
        }
        // `email_verified` applies to the accompanying address, so both must come from the same source.
        let ignored = if has_verified_email(&info) { &mut self.claims } else { &mut info };
        ignored.retain(|name, _| name != "email" && !EMAIL_VERIFIED.contains(&name.as_str()));
        // This would change who the subject is.
        info.remove("cid");
        withheld::merge(&mut self.claims, info);
        Ok(())
    }

    /// Returns the identity that the claims describe.
    pub(super) fn into_identity(self, settings: &Settings) -> Result<Identity, Error> {
        let Self { mut claims, proof_hash, valid_until_ms, fallback_name_claim } = self;
        let reject = |why: &str| Err(Error::Rejected(why.to_owned()));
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
        let Some(subject) = subject(&claims, settings).map(str::to_owned) else {
            return reject(&format!(
                "the token has no subject (`{}`): configure the provider to send it, or change subject_claim",
                settings.subject_claim.as_deref().unwrap_or("sub")
            ));
        };
        // Admission rules also read the claims, and must not match an address that anyone could have entered.
        if !has_verified_email(&claims)
            && let Some(address) = claims.remove("email")
        {
            claims.insert("unverified_email".to_owned(), address);
        }
        // Users pick a username when they register, so it must not pass for another user's address.
        let fallback = fallback_name_claim.and_then(|claim| {
            text(&claims, claim)
                .filter(|name| !(is_reserved(name) || (claim == USERNAME && name.contains('@'))))
        });
        let name = name(&claims, settings)
            .or(fallback)
            .map_or_else(|| format!("{SUBJECT_PREFIX}{subject}"), str::to_owned);
        let groups = match groups(&claims, settings) {
            // Zitadel sends an object that has a key for each role.
            Some(Value::Object(roles)) => roles.keys().cloned().collect(),
            other => texts(other).map(str::to_owned).collect(),
        };
        Ok(Identity { subject, name, groups, claims, proof_hash, valid_until_ms })
    }
}

pub(super) fn wrong_audience(claims: &Claims, expected: &str) -> Error {
    Error::Rejected(format!(
        "the token's audience is {}: configure the provider to add {expected} to `aud`",
        quoted(&texts(claims.get("aud")).collect::<Vec<_>>().join(", ")),
    ))
}

/// Validates the timestamps, and returns the time at which the token stops being accepted.
fn check_times(claims: &Claims, skew_ms: u64, now_ms: u64) -> Result<u64, Error> {
    let time_ms = |name: &str| match claims.get(name).map(Value::as_f64) {
        None => Ok(None),
        Some(Some(seconds)) => Ok(Some((seconds * 1000.0) as u64)),
        Some(None) => Err(Error::Rejected(format!("the token's `{name}` is not a number"))),
    };
    let Some(end_ms) = time_ms("exp")? else {
        return Err(Error::Rejected("the token has no expiration time (`exp`)".to_owned()));
    };
    let valid_until_ms = end_ms.saturating_add(skew_ms);
    if now_ms >= valid_until_ms {
        return Err(Error::Rejected(format!(
            "the token expired {} s ago: get a new one, or check the provider and gateway clocks",
            (now_ms - end_ms) / 1000
        )));
    }
    let early_ms = time_ms("nbf")?.max(time_ms("iat")?).unwrap_or(0).saturating_sub(now_ms);
    if early_ms > skew_ms {
        return Err(Error::Rejected(format!(
            "the token becomes valid in {} s: check the provider and gateway clocks",
            early_ms / 1000
        )));
    }
    Ok(valid_until_ms)
}

fn has_verified_email(claims: &Claims) -> bool {
    // Amazon Cognito and Entra ID can encode the flag as a string.
    let is_true = |flag: &Value| flag == true || flag == "true" || flag == "1";
    let flag = EMAIL_VERIFIED.into_iter().find_map(|name| claims.get(name));
    flag.is_some_and(is_true) && claims.contains_key("email")
}

fn subject<'c>(claims: &'c Claims, settings: &Settings) -> Option<&'c str> {
    match &settings.subject_claim {
        Some(claim) => nested(claims, claim)?.as_str().filter(|subject| !subject.is_empty()),
        None => okta_user(claims).or_else(|| text(claims, "sub")),
    }
}

/// Returns the user's ID in an Okta access token. Its `sub` is the user's login, which can change, and which would
/// make the user a different person than in an ID token.
fn okta_user(claims: &Claims) -> Option<&str> {
    text(claims, "uid").filter(|_| claims.contains_key("cid"))
}

fn name<'c>(claims: &'c Claims, settings: &Settings) -> Option<&'c str> {
    let claim = settings.name_claim();
    let name = nested(claims, claim)?.as_str()?;
    // Users of UDS Core choose their usernames, and could choose another user's address.
    let is_address =
        claim == "email" || (claim == USERNAME && settings.is_uds() && name.contains('@'));
    let is_own = |email: &str| email.eq_ignore_ascii_case(name) && has_verified_email(claims);
    let is_trusted = !is_address || text(claims, "email").is_some_and(is_own);
    (is_trusted && !is_reserved(name) && !name.is_empty()).then_some(name)
}

fn is_reserved(name: &str) -> bool {
    name.to_lowercase().starts_with(SUBJECT_PREFIX)
}

fn groups<'c>(claims: &'c Claims, settings: &Settings) -> Option<&'c Value> {
    nested(claims, settings.groups_claim())
}

/// Looks up a claim by a dotted path. A name may itself contain dots, such as `https://example.com/groups`.
fn nested<'c>(claims: &'c Claims, path: &str) -> Option<&'c Value> {
    claims.get(path).or_else(|| {
        claims.iter().find_map(|(name, value)| {
            nested(value.as_object()?, path.strip_prefix(name.as_str())?.strip_prefix('.')?)
        })
    })
}
