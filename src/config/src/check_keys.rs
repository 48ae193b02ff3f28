//! Validates the settings of the keys that encrypt secrets.

use peat_gateway_host::missing_feature::missing_feature;
use reqwest::Url;

use super::raw::RawConfig;
use super::{Cluster, Keys};

impl Keys {
    /// Returns the name of the key provider, with `auto` resolved.
    pub fn provider(&self) -> &str {
        match self.provider.as_str() {
            "auto" if self.kms_key_arn.is_some() => "aws-kms",
            "auto" if self.vault_addr.is_some() => "vault",
            "auto" => "local",
            named => named,
        }
    }
}

pub(super) fn keys(given: &mut RawConfig, keys: &Keys, cluster: Option<&Cluster>) {
    for (feature, there, variable, needed) in [
        ("vault", cfg!(feature = "vault"), "PEAT_VAULT_ADDR", keys.vault_addr.is_some()),
        ("aws-kms", cfg!(feature = "aws-kms"), "PEAT_KMS_KEY_ARN", keys.kms_key_arn.is_some()),
    ] {
        if !there && (needed || keys.provider() == feature) {
            given.problem(format!("keys: {variable} {}", missing_feature(feature)));
        }
    }
    match keys.provider() {
        "local" => {
            let several = cluster.is_some_and(Cluster::has_peers);
            if several && keys.kek.is_none() && !given.has("keys.kek") {
                given.problem(
                    "keys.kek: a multi-node cluster requires the same key on every node; set PEAT_KEK or \
                     PEAT_KEK_FILE"
                        .into(),
                );
            }
        }
        "plaintext" => {
            if keys.kek.is_some() {
                given.problem("keys.kek: a key is set, but keys.provider is plaintext".into());
            }
        }
        "vault" => {
            if keys.vault_addr.is_none() && !given.has("keys.vault_addr") {
                given
                    .problem("keys.vault_addr: keys.provider is vault; set PEAT_VAULT_ADDR".into());
            }
        }
        "aws-kms" => {
            if keys.kms_key_arn.is_none() && !given.has("keys.kms_key_arn") {
                given.problem(
                    "keys.kms_key_arn: keys.provider is aws-kms; set PEAT_KMS_KEY_ARN".into(),
                );
            }
        }
        other => given.problem(format!(
            "keys.provider: {other:?} is not one of auto, local, vault, aws-kms or plaintext"
        )),
    }
    vault(given, keys);
    for (key, arn) in
        [("kms_key_arn", &keys.kms_key_arn), ("kms_key_arn_previous", &keys.kms_key_arn_previous)]
    {
        if let Some(arn) = arn
            && !is_key_arn(arn)
        {
            given.problem(format!(
                "keys.{key}: {arn:?} is not a key ARN such as arn:aws:kms:region:account:key/id; an alias \
                 is not accepted because it could be pointed at another key"
            ));
        }
    }
}

fn vault(given: &mut RawConfig, keys: &Keys) {
    let Some(address) = &keys.vault_addr else { return };
    if !is_private(address) {
        given.problem(format!(
            "keys.vault_addr: {address:?} must begin with https://; http:// is for loopback only"
        ));
    }
    if keys.vault_token.is_none() && keys.vault_role.is_none() && !given.has("keys.vault_token") {
        given.problem(
            "keys.vault_token: set PEAT_VAULT_TOKEN, or PEAT_VAULT_ROLE for AppRole or Kubernetes authentication"
                .into(),
        );
    }
    if keys.vault_token.is_some() && keys.vault_role.is_some() {
        given.problem("keys.vault_role: can't be combined with vault_token; choose one".into());
    }
    if keys.vault_secret_id.is_some() && keys.vault_role.is_none() {
        given.problem("keys.vault_secret_id: set, but vault_role (the role ID) is not".into());
    }
    let secrets = [("vault_token", &keys.vault_token), ("vault_secret_id", &keys.vault_secret_id)];
    for (key, secret) in secrets {
        if secret.as_ref().is_some_and(|secret| secret.expose().contains('\n')) {
            given.problem(format!("keys.{key}: the secret has multiple lines"));
        }
    }
    let names = [
        ("vault_mount", Some(&keys.vault_mount)),
        ("vault_transit_key", Some(&keys.vault_transit_key)),
        ("vault_transit_key_previous", keys.vault_transit_key_previous.as_ref()),
        ("vault_auth_mount", keys.vault_auth_mount.as_ref()),
    ];
    for (key, name) in names {
        // These names become URL path segments.
        let fits = |c: char| c.is_ascii_alphanumeric() || "_-./".contains(c);
        if name.is_some_and(|name| !name.chars().all(fits) || name.contains("..")) {
            given.problem(format!(
                "keys.{key}: may contain only letters, digits, '_', '-', '.' and '/'"
            ));
        } else if key.starts_with("vault_transit_key")
            && name.is_some_and(|name| name.contains('/'))
        {
            given.problem(format!("keys.{key}: must be a name; set the mount path in vault_mount"));
        }
    }
}

/// Returns whether traffic to this address is safe from eavesdropping: HTTPS, or HTTP to loopback.
pub(super) fn is_private(address: &str) -> bool {
    Url::parse(address).is_ok_and(|url| match (url.scheme(), url.host_str()) {
        ("https", Some(_)) => true,
        ("http", Some(host)) => ["localhost", "127.0.0.1", "[::1]"].contains(&host),
        _ => false,
    })
}

fn is_key_arn(arn: &str) -> bool {
    let parts: Vec<&str> = arn.split(':').collect();
    matches!(parts.as_slice(), ["arn", _, "kms", region, _, key]
        if !region.is_empty() && key.starts_with("key/"))
}
