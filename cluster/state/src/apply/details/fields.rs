//! Records as lists of name-value pairs, which are compared before and after a request.

use crate::audit::destination;
use crate::command::{ChangeAccess, Command};
use crate::ids::{AppId, OrgId, ScopedId, SinkId, TokenId};
use crate::query;
use crate::record::{
    AdmissionRule, ClusterSettings, DeliveryOrder, EnrollmentPolicy, EnrollmentToken, Formation,
    FormationStatus, Forwarding, MeshAccess, Organization, Payload, Provider, SealedSecret, Sink,
    Tier, Upgrade, permission,
};
use crate::space::{ReadError, Reader};

/// The fields of a record, always in the same order; empty if the record doesn't exist.
pub(super) type Fields = Vec<(&'static str, String)>;

/// The record that a request creates, changes or deletes.
pub(super) enum AuditedRecord {
    Settings,
    Organization(OrgId),
    HistoryRetention(OrgId),
    Formation(OrgId, AppId),
    Sink(OrgId, SinkId),
    Token(OrgId, TokenId),
    Forwarding(Option<OrgId>),
    Provider(ScopedId),
    Rule(ScopedId),
}

impl AuditedRecord {
    /// Returns the record of a command; `None` if the command's entry compares no fields.
    pub(super) fn by(command: &Command) -> Option<Self> {
        Some(match command {
            Command::UpdateSettings(_) => Self::Settings,
            Command::CreateOrganization(c) => Self::Organization(c.org_id.clone()),
            Command::UpdateOrganization(c) => Self::Organization(c.org_id.clone()),
            Command::SetHistoryRetention(c) => Self::HistoryRetention(c.org_id.clone()),
            Command::CreateFormation(c) => Self::Formation(c.org_id.clone(), c.app_id.clone()),
            Command::UpdateFormation(c) => Self::Formation(c.org_id.clone(), c.app_id.clone()),
            Command::CreateSink(c) => Self::Sink(c.org_id.clone(), c.sink_id.clone()),
            Command::UpdateSink(c) => Self::Sink(c.org_id.clone(), c.sink_id.clone()),
            Command::DeleteSink(c) => Self::Sink(c.org_id.clone(), c.sink_id.clone()),
            Command::CreateToken(c) => Self::Token(c.org_id.clone(), c.token_id.clone()),
            Command::DeleteToken(c) => Self::Token(c.org_id.clone(), c.token_id.clone()),
            Command::ChangeRule(c) => {
                Self::Rule(ScopedId { org: Some(c.org_id.clone()), id: c.rule_id.clone() })
            }
            Command::SetForwarding(c) => Self::Forwarding(c.org_id.clone()),
            Command::ChangeAccess(change) => match &**change {
                ChangeAccess::PutProvider(c) => Self::Provider(c.name.clone()),
                _ => return None,
            },
            _ => return None,
        })
    }

    /// Reads the record's fields.
    pub(super) fn fields(&self, reader: &dyn Reader) -> Result<Fields, ReadError> {
        let fields = match self {
            Self::Settings => query::settings(reader)?.map(settings),
            Self::Organization(org) => query::organization(reader, org)?.map(organization),
            Self::HistoryRetention(org) => query::organization(reader, org)?.map(retention),
            Self::Formation(org, app) => query::formation(reader, org, app)?.map(formation),
            Self::Token(org, id) => query::token(reader, org, id)?.map(token),
            Self::Provider(name) => query::scoped(reader, name)?.map(provider),
            Self::Rule(id) => query::scoped(reader, id)?.map(rule),
            Self::Sink(org, id) => {
                let sealed = query::sink_credentials(reader, org, id)?;
                query::sink(reader, org, id)?.map(|found| sink(found, sealed))
            }
            Self::Forwarding(owner) => {
                let sealed = query::forwarding_credentials(reader, owner.as_ref())?;
                query::forwarding(reader, owner.as_ref())?.map(|found| forwarding(found, sealed))
            }
        };
        Ok(fields.unwrap_or_default())
    }
}

fn settings(settings: ClusterSettings) -> Fields {
    let upgrade = match settings.upgrade.unwrap_or_default() {
        Upgrade::Auto => "auto",
        Upgrade::Manual => "manual",
    };
    vec![
        ("idempotency_retention_ms", settings.idempotency_retention_ms.to_string()),
        ("journal_retention_ms", settings.journal_retention_ms.to_string()),
        ("upgrade", upgrade.to_owned()),
    ]
}

fn organization(Organization { display_name, quotas, .. }: Organization) -> Fields {
    vec![
        ("display_name", display_name),
        ("max_formations", quotas.max_formations.to_string()),
        ("max_peers_per_formation", quotas.max_peers_per_formation.to_string()),
        ("max_documents_per_formation", quotas.max_documents_per_formation.to_string()),
        ("max_cdc_sinks", quotas.max_cdc_sinks.to_string()),
        ("max_enrollments_per_hour", quotas.max_enrollments_per_hour.to_string()),
        ("max_journal_bytes", quotas.max_journal_bytes.to_string()),
    ]
}

fn retention(organization: Organization) -> Fields {
    let retention = organization.history_retention.unwrap_or_default();
    vec![("history_age_ms", list(retention.age_ms)), ("history_bytes", list(retention.bytes))]
}

fn formation(formation: Formation) -> Fields {
    let enrollment = formation.enrollment_settings();
    let policy = match formation.enrollment_policy {
        EnrollmentPolicy::Open => "open",
        EnrollmentPolicy::Controlled => "controlled",
        EnrollmentPolicy::Strict => "strict",
    };
    let status = match formation.status {
        FormationStatus::Active => "active",
        FormationStatus::Suspended => "suspended",
    };
    let mesh_access = match enrollment.mesh_access {
        Some(MeshAccess::Automatic) | None => "automatic",
        Some(MeshAccess::Certified) => "certified",
        Some(MeshAccess::Secret) => "secret",
    };
    vec![
        (super::POLICY, policy.to_owned()),
        ("status", status.to_owned()),
        ("static_peers", list(formation.static_peers)),
        ("certificate_validity_ms", enrollment.certificate_validity_ms.to_string()),
        ("shares_secret", enrollment.shares_secret.to_string()),
        ("mesh_access", mesh_access.to_owned()),
        ("adopts_certificates", list(enrollment.adopts_certificates)),
        ("unsigned_until", list(enrollment.unsigned_until)),
    ]
}

fn sink(sink: Sink, sealed: Option<SealedSecret>) -> Fields {
    let order = match sink.order.unwrap_or_default() {
        DeliveryOrder::Strict => "strict",
        DeliveryOrder::Relaxed => "relaxed",
    };
    vec![
        ("name", sink.name.unwrap_or_default()),
        ("destination", destination(&sink.sink_type)),
        ("enabled", sink.enabled.to_string()),
        ("filter.app_ids", list(sink.filter.app_ids)),
        ("filter.collections", list(sink.filter.collections)),
        ("filter.kinds", list(sink.filter.kinds.iter().flatten().map(|kind| kind.word()))),
        ("filter.key_prefixes", list(sink.filter.key_prefixes.iter().flatten())),
        ("order", order.to_owned()),
        ("attempts_max", list(sink.attempts_max)),
        ("unwrap_value", list(sink.unwrap_value)),
        ("device_time", list(sink.device_time)),
        ("payload", list(sink.payload.map(Payload::word))),
        ("redact.drop", list(sink.redaction.iter().flat_map(|redaction| &redaction.drop))),
        ("redact.hash", list(sink.redaction.iter().flat_map(|redaction| &redaction.hash))),
        credentials(sealed),
    ]
}

fn token(token: EnrollmentToken) -> Fields {
    vec![
        ("label", token.label),
        ("max_uses", list(token.max_uses)),
        ("expires_at", list(token.expires_at)),
        ("tier", tier(token.tier).to_owned()),
        ("permissions", permissions(token.permissions)),
    ]
}

fn provider(provider: Provider) -> Fields {
    vec![
        ("enabled", provider.enabled.to_string()),
        ("settings", provider.settings),
        ("secret_version", provider.secret_version.to_string()),
    ]
}

fn rule(AdmissionRule { terms, .. }: AdmissionRule) -> Fields {
    let allows = terms.allows;
    vec![
        ("label", terms.label),
        ("app_id", list(terms.app_id)),
        ("idp_id", list(terms.idp_id)),
        ("priority", terms.priority.to_string()),
        ("when", terms.condition),
        ("effect", allows.map_or("deny", |_| "allow").to_owned()),
        ("tier", list(allows.map(|given| tier(given.tier)))),
        ("permissions", list(allows.map(|given| permissions(given.permissions)))),
        ("certificate_validity_ms", list(allows.and_then(|given| given.certificate_validity_ms))),
    ]
}

fn forwarding(Forwarding { settings, .. }: Forwarding, sealed: Option<SealedSecret>) -> Fields {
    vec![
        ("destination", destination(&settings.sink_type)),
        ("checkpoints_only", settings.checkpoints_only.to_string()),
        ("all_chains", settings.all_chains.to_string()),
        credentials(sealed),
    ]
}

/// Shows that credentials were replaced without revealing their content.
fn credentials(sealed: Option<SealedSecret>) -> (&'static str, String) {
    ("credentials_version", list(sealed.map(|sealed| sealed.record_version)))
}

/// Returns a tier's name in the API and CLI.
pub(super) fn tier(tier: Tier) -> &'static str {
    match tier {
        Tier::Enterprise => "authority",
        Tier::Regional => "infrastructure",
        Tier::Tactical => "endpoint",
        Tier::Edge => "edge",
    }
}

pub(super) fn permissions(bits: u8) -> String {
    use permission::{ADMIN, EMERGENCY, ENROLL, RELAY};
    let names = [(RELAY, "relay"), (EMERGENCY, "emergency"), (ENROLL, "enroll"), (ADMIN, "admin")];
    list(names.into_iter().filter(|(bit, _)| bits & bit != 0).map(|(_, name)| name))
}

fn list(items: impl IntoIterator<Item: ToString>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}
