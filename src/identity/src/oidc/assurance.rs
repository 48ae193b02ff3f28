//! Requirements on how and when a user authenticated: `acr`, `amr` and `auth_time`.
//!
//! The request parameters are only hints, which a provider may ignore and a user may remove from the URL. The
//! requirements are therefore enforced on the token.

use serde_json::{Value, json};

use super::Settings;
use super::quote::quoted;
use super::token::texts;
use crate::{Claims, Error};

/// Returns the parameters that request the required authentication from the provider.
pub(super) fn parameters(settings: &Settings) -> Vec<(&'static str, String)> {
    let mut parameters = Vec::new();
    match (settings.acr_values.first(), settings.entra_tenant()) {
        (None, _) => {}
        // Entra ID has Conditional Access authentication contexts instead of `acr_values`.
        (Some(context), Some(_)) => {
            let claims = json!({"id_token": {"acrs": {"essential": true, "value": context}}});
            parameters.push(("claims", claims.to_string()));
        }
        (Some(_), None) => parameters.push(("acr_values", settings.acr_values.join(" "))),
    }
    parameters.extend(settings.max_age_s.map(|seconds| ("max_age", seconds.to_string())));
    parameters
}

/// Checks a token that starts a session, enrolls a device or authenticates a request.
pub(super) fn check(claims: &Claims, settings: &Settings, now_ms: u64) -> Result<(), Error> {
    check_methods(claims, settings, true)?;
    let Some(max_age_s) = settings.max_age_s else { return Ok(()) };
    let Some(seconds) = claims.get("auth_time").and_then(Value::as_f64) else {
        let why = "max_age_s is set, but the token has no sign-in time: configure the provider to send `auth_time`";
        return Err(Error::Rejected(why.to_owned()));
    };
    let at_ms = (seconds * 1000.0) as u64;
    let skew_ms = settings.clock_skew_ms();
    if at_ms.saturating_sub(now_ms) > skew_ms {
        let why = "the token's `auth_time` is in the future: check the provider and gateway clocks";
        return Err(Error::Rejected(why.to_owned()));
    }
    let age_ms = now_ms.saturating_sub(at_ms);
    if age_ms > max_age_s.saturating_mul(1000).saturating_add(skew_ms) {
        return Err(Error::Rejected(format!(
            "the user authenticated {} s ago, but the limit is {max_age_s} s: sign in at the provider again",
            age_ms / 1000
        )));
    }
    Ok(())
}

/// Checks a refreshed ID token, which describes the original sign-in and may omit how it happened (OpenID Connect
/// Core §12.2).
pub(super) fn check_refreshed(claims: &Claims, settings: &Settings) -> Result<(), Error> {
    check_methods(claims, settings, false)
}

fn check_methods(claims: &Claims, settings: &Settings, is_mandatory: bool) -> Result<(), Error> {
    let acr: &[&str] = if settings.entra_tenant().is_some() { &["acrs", "acr"] } else { &["acr"] };
    for (names, accepted) in [(acr, &settings.acr_values), (&["amr"][..], &settings.amr_values)] {
        let found: Vec<_> = names.iter().flat_map(|name| texts(claims.get(*name))).collect();
        let is_met = accepted.iter().any(|value| found.contains(&value.as_str()));
        if accepted.is_empty() || is_met || (found.is_empty() && !is_mandatory) {
            continue;
        }
        let found = if found.is_empty() { "missing".to_owned() } else { quoted(&found.join(" ")) };
        return Err(Error::Rejected(format!(
            "stronger authentication is required: the token's `{}` is {found}, but must be {}; sign in again \
             with multi-factor authentication",
            names[0],
            accepted.join(" or ")
        )));
    }
    Ok(())
}
