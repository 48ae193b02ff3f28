//! The secrets to search for, and the responses that are allowed to contain them.

use peat_gateway_mesh::genesis::Genesis;

use crate::support::cluster::{ADMIN_TOKEN, CLUSTER_TOKEN, KEK};

/// The key that all secrets are migrated to.
pub const NEW_KEK: &str = "4c1e9a07d3b85f62e0f7a1849d2c6b3518e4f09b7a6d5c2310fe9d8c7b6a5948";
/// The webhook sink's signing secret.
pub const WEBHOOK_KEY: &[u8; 32] = b"canary-webhook-key-41f7d2a60be93";
/// The value of a custom webhook header.
pub const HEADER: &str = "canary-header-51ce0d94";
/// Sent with webhooks as a bearer token.
pub const BEARER: &str = "canary-bearer-8e27fb10";
/// The secret part of a notifier's URL.
pub const NOTIFIER_PATH: &str = "canary-notifier-path-3d91c5";
/// The password of a NATS sink, one of its three authentication methods.
pub const NATS_PASSWORD: &str = "canary-nats-password-77d0";
/// The token of a NATS sink; see [`NATS_PASSWORD`].
pub const NATS_TOKEN: &str = "canary-nats-token-c2f43b";
/// The secret in a NATS sink's `.creds` text; see [`NATS_PASSWORD`].
pub const NATS_CREDS: &str = "canary-nats-creds-19ab6e";
/// A bearer token that the gateway rejects.
pub const WRONG_TOKEN: &str = "canary-wrong-token-e6b80a";

const MESH_SEED: &[u8; 32] = b"canary-mesh-seed-5d0b71e94fa2c68";
const AUTHORITY: &[u8; 32] = b"canary-authority-a93e60f17c5d28b";
/// In a genesis, the name precedes the two secrets, and the creation time and policy follow them.
const GENESIS_HEAD: &[u8] = b"\x05\x00field";
const GENESIS_TAIL: &[u8] = &[0, 0, 0, 0, 0, 0, 0, 0, 1];

/// A secret that the test knows.
pub struct Canary {
    /// The secret's name in failure messages.
    pub name: &'static str,
    /// The secret itself.
    pub secret: Vec<u8>,
    /// Whether the gateway stores the secret encrypted. With encryption off, such a secret is on every
    /// disk.
    pub sealed: bool,
    /// The requests whose responses must contain the secret. No other response may.
    pub shown_by: &'static [&'static str],
}

impl Canary {
    /// A secret that is stored encrypted.
    pub fn sealed(name: &'static str, secret: impl AsRef<[u8]>) -> Self {
        Self { sealed: true, ..Self::unstored(name, secret) }
    }

    /// A secret that is not stored, or is stored only as a hash.
    pub fn unstored(name: &'static str, secret: impl AsRef<[u8]>) -> Self {
        Self { name, secret: secret.as_ref().to_vec(), sealed: false, shown_by: &[] }
    }

    /// Sets the requests whose responses may contain this secret.
    pub fn shown_by(self, shown_by: &'static [&'static str]) -> Self {
        Self { shown_by, ..self }
    }
}

/// Returns a genesis whose authority has an independent key, like one from a hardware security module.
pub fn genesis() -> Genesis {
    let encoded = [GENESIS_HEAD, MESH_SEED, AUTHORITY, GENESIS_TAIL].concat();
    Genesis::decode(&encoded).expect("it is the stored form")
}

/// Returns the secrets that are known before the cluster starts.
pub fn known() -> Vec<Canary> {
    let key = |text: &str| hex::decode(text).expect("hexadecimal digits");
    vec![
        Canary::sealed("the mesh seed", MESH_SEED),
        Canary::sealed("the authority's secret", AUTHORITY),
        // The secret that devices get is derived from the seed at each use.
        Canary::unstored("the formation secret", *genesis().formation_secret()).shown_by(&[
            "formation credentials",
            "enrollment request",
            "POST enroll",
            "GET /orgs/{org_id}/formations/{app_id}/credentials",
        ]),
        Canary::sealed("a given signing secret", WEBHOOK_KEY),
        Canary::sealed("a webhook's header", HEADER),
        Canary::sealed("a webhook's bearer token", BEARER),
        Canary::sealed("a NATS password", NATS_PASSWORD),
        Canary::sealed("a NATS token", NATS_TOKEN),
        Canary::sealed("NATS creds", NATS_CREDS),
        Canary::unstored("a wrong bearer token", WRONG_TOKEN),
        Canary::unstored("the admin token", ADMIN_TOKEN),
        Canary::unstored("the cluster token", CLUSTER_TOKEN),
        Canary::unstored("the sealing key", key(KEK)),
        Canary::unstored("the next sealing key", key(NEW_KEK)),
    ]
}
