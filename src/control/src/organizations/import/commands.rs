//! Converts imported records to commands, with the same validation as the requests that create such resources.

use peat_gateway_api_types::{
    IMPORTED_ENTRY_BYTES_MAX, ImportRecord, ImportedAuditEntry, ImportedDecision,
    ImportedDecisionApproved, ImportedProvider, ImportedRule, ImportedToken, Rights, RuleCondition,
};
use peat_gateway_config::Secret;
use peat_gateway_crypto::sha256;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::Command;
use peat_gateway_state::command::{
    ChangeAccess, ChangeRule, CreateOrganization, CreateToken, ImportResource, ImportedEntry,
    RuleChange,
};
use peat_gateway_state::ids::{AppId, Hash32, OrgId, ScopedId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{
    AuditDetail, ImportKey, ImportSource, RuleGrant, RuleTerms, Tier, TokenUsage, imported_token_id,
};
use serde_json::json;

use super::Imports;
use crate::organizations::with_defaults;
use crate::providers::{Changes, UsedFor};
use crate::requests::unit_checks::{check_end, check_quotas};
use crate::{Call, Error, Kind, app_id};

impl Imports {
    /// Validates a resource, encrypts its secrets, and returns the command that imports it.
    pub(super) async fn resource(
        &self,
        call: &Call,
        source: &ImportSource,
        record: ImportRecord,
    ) -> Result<ImportResource, Error> {
        let org = &source.org_id;
        let digest = digest(&record);
        let usage = usage(&record);
        let mut mesh_id = None;
        let (create, created_at) = match record {
            ImportRecord::Organization(given) => {
                let quotas = given.quotas.into();
                check_quotas(&quotas)?;
                let display_name = given.display_name;
                let quotas = with_defaults(quotas);
                let create = CreateOrganization { org_id: org.clone(), display_name, quotas };
                (Command::CreateOrganization(create), Some(source.created_at))
            }
            ImportRecord::Formation(given) => {
                (self.formations.import_command(call, org, given).await?, None)
            }
            ImportRecord::Token(given) => {
                mesh_id = Some(given.mesh_id.clone());
                let created_at = given.created_at;
                (token(org, given)?, Some(created_at))
            }
            ImportRecord::Provider(given) => {
                let created_at = given.created_at;
                (self.provider(call, org, given).await?, Some(created_at))
            }
            ImportRecord::Rule(given) => (rule(org, given)?, None),
            ImportRecord::Sink(given) => {
                let created_at = given.created_at;
                (self.sinks.import_command(call, org, given).await?, Some(created_at))
            }
            ImportRecord::AuditEntry(_) => {
                return Err(Error::internal("an audit entry is not a resource"));
            }
        };
        let source = source.clone();
        let create = Box::new(create);
        Ok(ImportResource { source, create, created_at, digest, usage, mesh_id })
    }

    async fn provider(
        &self,
        call: &Call,
        org: &OrgId,
        given: ImportedProvider,
    ) -> Result<Command, Error> {
        let settings = [
            ("audiences", json!([given.client_id])),
            ("client_id", json!(given.client_id)),
            ("issuer_url", json!(given.issuer_url)),
        ];
        let changes = Changes {
            display_name: None,
            enabled: Some(given.enabled),
            used_for: Some(vec![UsedFor::Devices]),
            client_secret: Some(Secret::new(given.client_secret.expose())),
            removes_client_secret: false,
            settings: settings.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
        };
        let put = self.providers.import_command(call, org, given.idp_id, changes).await?;
        Ok(ChangeAccess::PutProvider(put).into())
    }
}

/// Returns the key of a record's mark.
pub(super) fn key(record: &ImportRecord) -> Result<ImportKey, Error> {
    Ok(match record {
        ImportRecord::Organization(_) => ImportKey::Organization,
        ImportRecord::Formation(given) => ImportKey::Formation(given.mesh_id.clone()),
        ImportRecord::Token(given) => {
            ImportKey::Token(imported_token_id(&secret_hash(given)?).to_string())
        }
        ImportRecord::Provider(given) => ImportKey::Provider(given.idp_id.clone()),
        ImportRecord::Rule(given) => ImportKey::Rule(given.rule_id.clone()),
        ImportRecord::Sink(given) => ImportKey::Sink(given.sink_id.clone()),
        ImportRecord::AuditEntry(given) => ImportKey::AuditEntry(given.audit_id.clone()),
    })
}

/// Hashes the fields that the old gateway's API can change, except those of tokens. The hash is stored, so its input
/// must stay the same.
pub(super) fn digest(record: &ImportRecord) -> Option<Hash32> {
    let fields = match record {
        ImportRecord::Organization(given) => json!([
            given.display_name,
            given.quotas.max_formations,
            given.quotas.max_peers_per_formation,
            given.quotas.max_documents_per_formation,
            given.quotas.max_cdc_sinks,
            given.quotas.max_enrollments_per_hour,
        ]),
        ImportRecord::Provider(given) => json!([given.enabled]),
        _ => return None,
    };
    Some(Hash32(sha256::digest(fields.to_string())))
}

/// Returns a token's uses and revocation, or `None` for another record.
pub(super) fn usage(record: &ImportRecord) -> Option<TokenUsage> {
    let ImportRecord::Token(token) = record else { return None };
    Some(TokenUsage { uses: token.uses, revoked: token.revoked })
}

/// Validates an audit entry, and converts its decision to details.
pub(super) fn audit_entry(given: ImportedAuditEntry) -> Result<ImportedEntry, Error> {
    if given.text_bytes() > IMPORTED_ENTRY_BYTES_MAX {
        return Err(invalid(format!(
            "an audit entry's texts must be at most {IMPORTED_ENTRY_BYTES_MAX} bytes in total"
        )));
    }
    if given.app_id.contains('/') {
        return Err(invalid("an audit entry's app_id must not contain '/'"));
    }
    let ImportedAuditEntry { audit_id, timestamp_ms, app_id, idp_id, subject, decision } = given;
    let mut details = vec![AuditDetail::new("idp_id", idp_id)];
    let approved = matches!(decision, ImportedDecision::Approved(_));
    match decision {
        ImportedDecision::Approved(ImportedDecisionApproved { tier, permissions }) => details
            .extend([
                AuditDetail::new("tier", json!(tier).as_str().unwrap_or_default().to_lowercase()),
                AuditDetail::new("permissions", permissions),
            ]),
        ImportedDecision::Denied(denied) => {
            details.push(AuditDetail::new("denied", &denied.reason))
        }
    }
    // The formation may have been deleted, and its ID may be reserved here.
    let app_id = AppId::from_trusted(app_id);
    Ok(ImportedEntry { audit_id, time: timestamp_ms, app_id, subject, approved, details })
}

/// The old gateway gave every device that used a token the lowest tier it had, and no permissions.
fn token(org: &OrgId, given: ImportedToken) -> Result<Command, Error> {
    let secret_hash = secret_hash(&given)?;
    // A token that has expired since its first import can still get an update.
    check_end("/expires_at", given.expires_at.filter(|end| *end > unix_ms()))?;
    Ok(Command::CreateToken(CreateToken {
        node_id: None,
        org_id: org.clone(),
        app_id: app_id(&given.app_id)?,
        token_id: imported_token_id(&secret_hash),
        secret_hash,
        label: given.label,
        max_uses: given.max_uses,
        expires_at: given.expires_at,
        tier: Tier::Tactical,
        permissions: 0,
        certificate_validity_ms: None,
    }))
}

fn rule(org: &OrgId, given: ImportedRule) -> Result<Command, Error> {
    let invalid_rule =
        |why: String| Error::new(Kind::Invalid, code::INVALID_RULE, format!("invalid rule: {why}"));
    ScopedId::new(None, &given.rule_id).map_err(|error| invalid_rule(error.0))?;
    let condition = RuleCondition::equality(given.claim_key, given.claim_value);
    condition.compile().map_err(|error| invalid_rule(error.to_string()))?;
    let permissions = Rights::permissions_to_mesh(given.permissions)
        .ok_or_else(|| invalid_rule("permissions must be a sum of 1, 2, 4 and 8".to_owned()))?;
    let terms = RuleTerms {
        label: String::new(),
        app_id: None,
        idp_id: None,
        priority: given.priority,
        condition: serde_json::to_string(&condition).map_err(Error::internal)?,
        allows: Some(RuleGrant {
            tier: given.tier.into(),
            permissions,
            certificate_validity_ms: None,
        }),
    };
    Ok(Command::ChangeRule(ChangeRule {
        org_id: org.clone(),
        rule_id: given.rule_id,
        change: RuleChange::Create(terms),
        expected_revision: None,
    }))
}

fn secret_hash(token: &ImportedToken) -> Result<Hash32, Error> {
    let hash = hex::FromHex::from_hex(&token.secret_hash).map(Hash32);
    hash.map_err(|_| invalid("a token's secret_hash must be 64 hexadecimal digits"))
}

fn invalid(detail: impl Into<String>) -> Error {
    Error::new(Kind::Invalid, code::INVALID_IMPORT, detail)
}
