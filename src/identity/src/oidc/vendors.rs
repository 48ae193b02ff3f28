//! How Entra ID, AD FS, Okta and Dex differ from other providers in the tokens that they issue.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reqwest::Url;

use super::token::{text, texts};
use super::{Settings, Token};

impl Token {
    /// Whether the token may come from this provider, whose access tokens can name another issuer than its ID
    /// tokens. This only selects the provider that verifies the token.
    pub fn may_come_from(&self, settings: &Settings) -> bool {
        let Some(issuer) = text(&self.claims, "iss") else { return false };
        // AD FS names its other issuer only in the discovery document. By default, it is on the same host.
        let host = |url: &str| Some(Url::parse(url).ok()?.host_str()?.to_owned());
        let may_be_ad_fs = || {
            settings.issuer_url.trim_end_matches('/').ends_with("/adfs")
                && (host(issuer) == host(&settings.issuer_url) || self.names_audience(settings))
        };
        settings.is_issuer(issuer) || settings.is_entra_v1_issuer(issuer) || may_be_ad_fs()
    }

    /// Whether the token has the form of an access token from Okta's org authorization server, which doesn't
    /// publish the key that signs them.
    pub fn needs_introspection(&self) -> bool {
        let issuer = text(&self.claims, "iss");
        self.claims.contains_key("cid")
            && texts(self.claims.get("aud")).any(|audience| Some(audience) == issuer)
    }

    /// Whether the token looks like an ID token but may be an access token from Dex, which gives both the same
    /// claims.
    pub fn may_be_dex_access_token(&self) -> bool {
        let has = |name| self.claims.contains_key(name);
        // Dex's subject is a Protobuf message that starts with the user's ID (field 1) and the connector's (field 2).
        let subject = text(&self.claims, "sub").and_then(|text| URL_SAFE_NO_PAD.decode(text).ok());
        let has_dex_subject = matches!(
            subject.as_deref(),
            Some([0x0a, length, rest @ ..]) if rest.get(usize::from(*length)) == Some(&0x12)
        );
        has("at_hash") && !has("c_hash") && !has("typ") && (has_dex_subject || !has("nonce"))
    }
}
