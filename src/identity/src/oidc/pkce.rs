//! Proof Key for Code Exchange (RFC 7636). The OAuth library would use its own hash and random number generator.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use peat_gateway_crypto::{random, sha256};

/// Returns a new verifier of 43 characters (§4.1).
pub(super) fn random_verifier() -> Result<String, random::Error> {
    let mut bytes = [0; 32];
    random::fill(&mut bytes)?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

/// Returns the request parameters that commit to a verifier (§4.3).
pub(super) fn challenge(verifier: &str) -> [(&'static str, String); 2] {
    [
        ("code_challenge", URL_SAFE_NO_PAD.encode(sha256::digest(verifier))),
        ("code_challenge_method", "S256".to_owned()),
    ]
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_challenge_matches_appendix_b_of_rfc_7636() {
        let [(_, challenge), _] = super::challenge("dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk");
        assert_eq!(challenge, "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    }
}
