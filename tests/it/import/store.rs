//! Writes the stores of the single-node gateway, as `docs/reference/migration.md` describes them.

use std::path::Path;

use aes_gcm::aead::Aead;
use aes_gcm::{Aes256Gcm, KeyInit, Nonce};
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::policy::Policy;
use redb::{Database, TableDefinition};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

/// The old gateway's local key, which isn't the cluster's.
pub const OLD_KEK: [u8; 32] = [0x42; 32];
/// The data key of every envelope.
pub const DATA_KEY: [u8; 32] = [6; 32];
/// A time at which the old gateway was running, in Unix ms.
pub const THEN: u64 = 1_750_000_000_000;
/// The secret of every provider.
pub const CLIENT_SECRET: &str = "canary-old-client-secret";

/// Each table with the column of its ID in Postgres.
const TABLES: [(&str, &str); 9] = [
    ("orgs", ""),
    ("formations", "app_id"),
    ("genesis", "app_id"),
    ("enrollment_tokens", "token_id"),
    ("cdc_sinks", "sink_id"),
    ("cdc_cursors", "document_id"),
    ("idp_configs", "idp_id"),
    ("policy_rules", "rule_id"),
    ("enrollment_audit", "audit_id"),
];

/// The rows of an old gateway: table, the parts of the redb key, and value. A later row replaces one with its key.
#[derive(Default)]
pub struct OldStore(Vec<(&'static str, Vec<String>, Vec<u8>)>);

/// Returns a genesis that is the same for the same arguments.
pub fn genesis(org: &str, app: &str) -> Genesis {
    let seed = Zeroizing::new(Sha256::digest(format!("{org}/{app}")).into());
    Genesis::create(app, Policy::Controlled, THEN, seed).expect("a genesis")
}

/// Returns the secret of the token with this label.
pub fn secret(label: &str) -> String {
    format!("peat_{}", hex::encode(&Sha256::digest(label)[..16]))
}

/// Returns [`DATA_KEY`] as the local provider wraps it.
pub fn locally_wrapped() -> Vec<u8> {
    encrypt(&OLD_KEK, &DATA_KEY)
}

/// Encrypts with AES-256-GCM, and prepends the nonce.
pub fn encrypt(key: &[u8; 32], plaintext: &[u8]) -> Vec<u8> {
    let nonce = [9; 12];
    let ciphertext = Aes256Gcm::new(key.into()).encrypt(&Nonce::from(nonce), plaintext);
    [nonce.as_slice(), &ciphertext.expect("it is encrypted")].concat()
}

fn merged(mut record: Value, changes: Value) -> Vec<u8> {
    for (name, value) in changes.as_object().into_iter().flatten() {
        record[name] = value.clone();
    }
    record.to_string().into_bytes()
}

impl OldStore {
    /// Adds any row.
    pub fn put(&mut self, table: &'static str, key: &[&str], value: Vec<u8>) {
        self.0.push((table, key.iter().map(|part| (*part).to_owned()).collect(), value));
    }

    /// Adds an organization whose quotas allow one formation. `changes` replaces fields, here and below.
    pub fn organization(&mut self, org: &str, changes: Value) {
        let quotas = json!({
            "max_formations": 1, "max_peers_per_formation": 200, "max_documents_per_formation": 300,
            "max_cdc_sinks": 4, "max_enrollments_per_hour": 500,
        });
        let record =
            json!({"org_id": org, "display_name": "Old", "quotas": quotas, "created_at": THEN});
        self.put("orgs", &[org], merged(record, changes));
    }

    /// Adds a formation. Its genesis is in an envelope if there is a wrapped key.
    pub fn formation(&mut self, org: &str, app: &str, policy: &str, wrapped_key: Option<&[u8]>) {
        let genesis = genesis(org, app);
        let record =
            json!({"app_id": app, "mesh_id": genesis.mesh_id(), "enrollment_policy": policy});
        self.put("formations", &[org, app], record.to_string().into_bytes());
        let stored = wrapped_key.map_or_else(
            || genesis.encode().to_vec(),
            |key| {
                let length = u16::try_from(key.len()).expect("a short key").to_le_bytes();
                [b"PENV\x01".as_slice(), &length, key, &encrypt(&DATA_KEY, &genesis.encode())]
                    .concat()
            },
        );
        self.put("genesis", &[org, app], stored);
    }

    /// Adds a token whose secret is [`secret`] of its label.
    pub fn token(&mut self, org: &str, app: &str, label: &str, changes: Value) {
        let record = json!({
            "token_id": secret(label), "org_id": org, "app_id": app, "label": label, "max_uses": null, "uses": 0,
            "expires_at": null, "created_at": THEN + 1, "revoked": false,
        });
        self.put("enrollment_tokens", &[org, &secret(label)], merged(record, changes));
    }

    /// Adds a provider.
    pub fn provider(&mut self, org: &str, id: &str, changes: Value) {
        let record = json!({
            "idp_id": id, "org_id": org, "issuer_url": "https://sso.invalid/realms/field", "client_id": "gateway",
            "client_secret": CLIENT_SECRET, "enabled": true, "created_at": THEN,
        });
        self.put("idp_configs", &[org, id], merged(record, changes));
    }

    /// Adds a rule for the claim `role`.
    pub fn rule(&mut self, org: &str, id: &str, changes: Value) {
        let record = json!({
            "rule_id": id, "org_id": org, "claim_key": "role", "claim_value": "pilot", "tier": "Infrastructure",
            "permissions": 9, "priority": 100,
        });
        self.put("policy_rules", &[org, id], merged(record, changes));
    }

    /// Adds an enabled sink.
    pub fn sink(&mut self, org: &str, id: &str, sink_type: Value) {
        let record = json!({"sink_id": id, "org_id": org, "enabled": true, "created_at": THEN});
        self.put("cdc_sinks", &[org, id], merged(record, json!({"sink_type": sink_type})));
    }

    /// Adds an enrollment into the formation `field` at `THEN + number`.
    pub fn enrollment(&mut self, org: &str, number: u64, changes: Value) {
        // The order of the IDs differs from that of the times, as with random IDs.
        let id = format!("{:016x}", number.reverse_bits());
        let time = THEN + number;
        let record = json!({
            "audit_id": id, "org_id": org, "app_id": "field", "idp_id": "none", "subject": "anonymous",
            "decision": {"Approved": {"tier": "Endpoint", "permissions": 0}}, "timestamp_ms": time,
        });
        self.put("enrollment_audit", &[org, &format!("{time:020}"), &id], merged(record, changes));
    }

    /// Writes a redb file as a gateway leaves it when it is killed.
    pub fn write_redb(&self, path: &Path) {
        let open = path.with_extension("open");
        let database = Database::create(&open).expect("a database");
        let transaction = database.begin_write().expect("a transaction");
        for (name, _) in TABLES {
            let rows = self
                .0
                .iter()
                .filter(|row| row.0 == name)
                .map(|(_, key, value)| (key.join("\0"), value));
            if name == "cdc_cursors" {
                let mut table = transaction
                    .open_table(TableDefinition::<&str, &str>::new(name))
                    .expect("a table");
                rows.for_each(|(key, _)| drop(table.insert(key.as_str(), "hash").expect("a row")));
            } else {
                let mut table = transaction
                    .open_table(TableDefinition::<&str, &[u8]>::new(name))
                    .expect("a table");
                rows.for_each(|(key, value)| {
                    drop(table.insert(key.as_str(), value.as_slice()).expect("a row"))
                });
            }
        }
        transaction.commit().expect("it is committed");
        std::fs::copy(&open, path).expect("a copy of the open file");
        drop(database);
        std::fs::remove_file(open).expect("the original is removed");
    }

    /// Returns the statements that create and fill the Postgres tables, with the columns that hold keys and values.
    #[cfg(all(feature = "postgres", feature = "vault", feature = "aws-kms"))]
    pub fn sql(&self) -> String {
        let mut sql = String::new();
        for (name, id) in TABLES {
            let id = if id.is_empty() { String::new() } else { format!("{id} TEXT NOT NULL,") };
            let value = match name {
                "genesis" => "data BYTEA",
                "cdc_cursors" => "change_hash TEXT",
                _ => "data JSONB",
            };
            sql += &format!("CREATE TABLE {name} (org_id TEXT NOT NULL, {id} {value} NOT NULL);");
        }
        for (name, key, value) in &self.0 {
            let ids =
                key.iter().skip(1).next_back().map(|id| format!("'{id}',")).unwrap_or_default();
            let value = match *name {
                "genesis" => format!("\\x{}", hex::encode(value)),
                _ => String::from_utf8_lossy(value).into_owned(),
            };
            sql += &format!("INSERT INTO {name} VALUES ('{}', {ids} $v${value}$v$);", key[0]);
        }
        sql
    }
}
