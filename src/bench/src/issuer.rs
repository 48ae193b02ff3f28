//! The load generator's OpenID issuer: it publishes one key on loopback and signs a token for each device (ES256).

use anyhow::anyhow;
use axum::routing::get;
use axum::{Json, Router};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair as _};
use serde_json::json;
use tokio::net::TcpListener;

use super::cluster::Cluster;

const AUDIENCE: &str = "gateway";
const TOKEN_VALIDITY_S: u64 = 600;
/// Number of admission rules. Only the last one matches.
const RULES: u32 = 10;

#[derive(Debug)]
pub(super) struct Issuer {
    url: String,
    key: EcdsaKeyPair,
}

impl Issuer {
    /// Starts an issuer that serves until the process exits.
    pub(super) async fn start() -> anyhow::Result<&'static Self> {
        let random = SystemRandom::new();
        let key = EcdsaKeyPair::generate_pkcs8(&ES256, &random)
            .ok()
            .and_then(|generated| {
                EcdsaKeyPair::from_pkcs8(&ES256, generated.as_ref(), &random).ok()
            })
            .ok_or_else(|| anyhow!("could not generate the issuer's key"))?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        // An uncompressed point is one format byte followed by both coordinates.
        let [x, y] =
            [1..33, 33..65].map(|part| URL_SAFE_NO_PAD.encode(&key.public_key().as_ref()[part]));
        let keys = json!({"keys": [{"kty": "EC", "crv": "P-256", "kid": "1", "x": x, "y": y}]});
        let discovery = json!({"issuer": url, "jwks_uri": format!("{url}/keys")});
        let router = Router::new()
            .route("/.well-known/openid-configuration", get(Json(discovery)))
            .route("/keys", get(Json(keys)));
        tokio::spawn(axum::serve(listener, router).into_future());
        Ok(Box::leak(Box::new(Self { url, key })))
    }

    /// Registers this issuer as an organization's identity provider, and adds the admission rules.
    pub(super) async fn register(&self, cluster: &mut Cluster, org: &str) -> anyhow::Result<()> {
        let provider = json!({"issuer_url": self.url, "client_id": AUDIENCE, "client_secret": "unused", "used_for": ["devices"]});
        cluster.create(&format!("/orgs/{org}/idps"), &provider.to_string()).await?;
        for number in 1..=RULES {
            let when = json!({"claim": "realm_access.roles", "equals": format!("unit-{number}")});
            let rule = json!({"when": when, "tier": "Endpoint", "priority": number});
            cluster.create(&format!("/orgs/{org}/policy-rules"), &rule.to_string()).await?;
        }
        Ok(())
    }

    pub(super) fn token(&self, subject: &str, now_ms: u64) -> String {
        let claims = json!({
            "iss": self.url, "aud": AUDIENCE, "sub": subject, "iat": now_ms / 1000, "exp": now_ms / 1000 + TOKEN_VALIDITY_S,
            "realm_access": {"roles": ["device", format!("unit-{RULES}")]},
        });
        let parts = [json!({"alg": "ES256", "kid": "1"}), claims];
        let signed = parts.map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes());
        let signature = signature.expect("the system RNG worked when the key was generated");
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }
}
