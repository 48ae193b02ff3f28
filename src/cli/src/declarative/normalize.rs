//! Validates one resource from a file, and rewrites it as the gateway would store it, so that the two compare equal.
//!
//! The gateway itself validates sink destinations and provider settings, because they depend on its configuration.

use std::ops::RangeInclusive;

use peat_gateway_api_types::{
    Access, FormationSpec, QuotasPatch, RuleBody, RuleCondition, RuleEffect, SinkType, Spec as _,
    SpecUsage, SubjectKind, UsedFor,
};
use peat_gateway_state::ids::{
    AppId, DISPLAY_NAME_BYTES_MAX, DOCUMENT_KEY_BYTES_MAX, OrgId, ScopedId,
};
use peat_gateway_state::record::{
    FILTER_ENTRIES_MAX, Grant, Grantee, OrganizationQuotas, RULE_CONDITION_BYTES_MAX,
    RULE_LABEL_BYTES_MAX, Role, STATIC_PEERS_MAX,
};
use serde_json::json;

use super::format::{Organization, Provider, RoleBinding, Sink};
use super::resource::{Resource, Spec};
use super::secret::SecretRef;
use super::settings::Secrets;

/// The certificate lifetimes that the gateway accepts, in ms: 10 s to 100 years. History ages have the same minimum.
const DURATION_MS: RangeInclusive<u64> = 10_000..=100 * 365 * 24 * 3600 * 1000;
/// The minimum nonzero journal quota and history size that the gateway accepts, in bytes.
const SIZE_BYTES_MIN: u64 = 64 << 10;
/// The sum of all device permissions.
const PERMISSIONS_MAX: u32 = 15;
/// The priority of a rule that specifies none.
const PRIORITY_DEFAULT: u32 = 100;

/// Validates and normalizes a resource. The error describes the first problem.
pub(super) fn normalize(resource: &mut Resource) -> Result<(), String> {
    of_kind(resource)?;
    secrets(resource)
}

fn of_kind(resource: &mut Resource) -> Result<(), String> {
    match &mut resource.spec {
        Spec::Organization(spec) => organization(spec),
        Spec::Formation(spec) => formation(spec),
        Spec::CollectionPolicies(spec) => {
            let policies = spec.body().to_policies().map_err(|(pointer, rule)| {
                format!("{} {rule}", pointer.trim_start_matches('/').replace('/', "."))
            })?;
            spec.policies = policies.into_iter().map(Into::into).collect();
            spec.preset = false;
            Ok(())
        }
        Spec::Provider(spec) => provider(spec),
        Spec::Rule(spec) => rule(spec),
        Spec::Sink(spec) => sink(spec),
        Spec::Setting(setting) => setting.problem.take().map_or(Ok(()), Err),
        Spec::RoleBinding(spec) => role_binding(resource.org.as_deref(), spec),
        Spec::HistoryRetention(limits) => require(
            limits.max_age_ms.is_none_or(|ms| ms >= *DURATION_MS.start())
                && limits.max_bytes.is_none_or(|bytes| bytes >= SIZE_BYTES_MIN),
            "a limit is too small: without a unit, as in 30d or 1GiB, max_age_ms is in milliseconds and \
             max_bytes in bytes",
        ),
        Spec::TwoPersonRule(_) => Ok(()),
    }
}

fn require(holds: bool, problem: impl Into<String>) -> Result<(), String> {
    if holds { Ok(()) } else { Err(problem.into()) }
}

fn organization(organization: &mut Organization) -> Result<(), String> {
    OrgId::parse(&organization.org_id).map_err(|error| error.0)?;
    let name = organization.display_name.as_ref();
    require(
        name.is_none_or(|name| (1..=DISPLAY_NAME_BYTES_MAX).contains(&name.len())),
        format!("display_name must be 1 to {DISPLAY_NAME_BYTES_MAX} bytes long"),
    )?;
    let Some(quotas) = &mut organization.quotas else { return Ok(()) };
    complete_quotas(quotas);
    require(
        quotas.max_journal_bytes.is_none_or(|bytes| !(1..SIZE_BYTES_MIN).contains(&bytes)),
        "quotas.max_journal_bytes is too small: without a unit, as in 512MiB, it is in bytes",
    )
}

/// Sets the omitted quotas to their defaults.
pub(super) fn complete_quotas(quotas: &mut QuotasPatch) {
    let default = OrganizationQuotas::default();
    quotas.max_formations.get_or_insert(default.max_formations);
    quotas.max_peers_per_formation.get_or_insert(default.max_peers_per_formation);
    quotas.max_documents_per_formation.get_or_insert(default.max_documents_per_formation);
    quotas.max_cdc_sinks.get_or_insert(default.max_cdc_sinks);
    quotas.max_enrollments_per_hour.get_or_insert(default.max_enrollments_per_hour);
    quotas.max_journal_bytes.get_or_insert(default.max_journal_bytes);
}

fn formation(formation: &mut FormationSpec) -> Result<(), String> {
    formation.check(SpecUsage::File).map_err(|error| error.to_string())?;
    formation.normalize();
    AppId::parse(formation.app_id.as_deref().unwrap_or_default()).map_err(|error| error.0)?;
    let enrollment = formation.enrollment.unwrap_or_default();
    check_validity(enrollment.certificate_validity_ms.filter(|ms| *ms != 0))?;
    let static_peers = formation.static_peers.as_deref().unwrap_or_default();
    let is_certified = enrollment.mesh_access == Some(Access::Certified);
    require(
        formation.shared_port.is_none() || (is_certified && static_peers.is_empty()),
        "a formation on the shared port needs `mesh_access: certified`, and can't have static_peers",
    )?;
    require(
        formation.shared_port.is_none() || formation.mesh_port.is_none(),
        "a formation on the shared port has no port of its own; remove mesh_port",
    )?;
    require(
        static_peers.len() <= STATIC_PEERS_MAX && static_peers.iter().all(|peer| is_peer(peer)),
        format!(
            "static_peers must be at most {STATIC_PEERS_MAX} of `host:port` or `name@host:port`"
        ),
    )
}

fn is_peer(peer: &str) -> bool {
    let address = peer.split_once('@').map_or(peer, |(_, address)| address);
    address.rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty()
            && !host.contains(char::is_whitespace)
            && port.parse::<u16>().is_ok_and(|port| port > 0)
    })
}

fn check_validity(validity_ms: Option<u64>) -> Result<(), String> {
    require(
        validity_ms.is_none_or(|ms| DURATION_MS.contains(&ms)),
        "certificate_validity_ms is out of range: without a unit, as in 30d, it is in milliseconds",
    )
}

fn provider(provider: &mut Provider) -> Result<(), String> {
    ScopedId::new(None, &provider.idp_id).map_err(|error| error.0)?;
    let kinds = [provider.oidc.is_some(), provider.saml.is_some(), provider.certificate.is_some()];
    require(
        kinds.into_iter().filter(|is_given| *is_given).count() == 1,
        "specify exactly one of `oidc`, `saml` and `certificate`",
    )?;
    let name = provider.display_name.as_ref().unwrap_or(&provider.idp_id);
    provider.display_name = Some(name.trim().to_owned());
    if let Some(given) = &mut provider.used_for {
        let in_stored_order = [UsedFor::People, UsedFor::Devices].into_iter();
        *given = in_stored_order.filter(|one| given.contains(one)).collect();
    }
    provider.oidc.iter_mut().try_for_each(|oidc| {
        oidc.normalize().map_err(|error| format!("oidc.{} {error}", error.field()))
    })
}

fn rule(rule: &mut RuleBody) -> Result<(), String> {
    require(
        !rule.label.trim().is_empty() && rule.label.len() <= RULE_LABEL_BYTES_MAX,
        format!("a rule needs a `label` of 1 to {RULE_LABEL_BYTES_MAX} bytes, which identifies it"),
    )?;
    let when = match (rule.when.take(), rule.claim_key.take(), rule.claim_value.take()) {
        (Some(when), None, None) => when,
        (None, Some(key), Some(value)) => RuleCondition::equality(key, value),
        _ => return Err("specify either `when`, or `claim_key` with `claim_value`".to_owned()),
    };
    when.compile().map_err(|error| format!("when: {error}"))?;
    require(
        json!(when).to_string().len() <= RULE_CONDITION_BYTES_MAX,
        format!("the condition must be at most {RULE_CONDITION_BYTES_MAX} bytes as JSON"),
    )?;
    rule.when = Some(when);
    rule.priority.get_or_insert(PRIORITY_DEFAULT);
    match rule.effect {
        RuleEffect::Allow => require(rule.tier.is_some(), "an allow rule needs a tier")?,
        RuleEffect::Deny => require(
            rule.tier.is_none() && rule.permissions == 0 && rule.certificate_validity_ms.is_none(),
            "a deny rule can't have a tier, permissions or validity",
        )?,
    }
    require(
        rule.permissions <= PERMISSIONS_MAX,
        "permissions must be a sum of 1 (relay), 2 (emergency), 4 (enroll others) and 8 (administer)",
    )?;
    check_validity(rule.certificate_validity_ms)
}

fn sink(sink: &mut Sink) -> Result<(), String> {
    sink.check(SpecUsage::File).map_err(|error| error.to_string())?;
    sink.normalize();
    sink.credentials.take_if(|references| references.is_empty());
    sink.name = sink.name.as_deref().map(|name| name.trim().to_owned());
    require(sink.name.as_deref() != Some(""), "a sink needs a `name`, which identifies it")?;
    let filter = sink.filter.clone().unwrap_or_default();
    let fits = |list: &Vec<String>| {
        list.len() <= FILTER_ENTRIES_MAX
            && list.iter().all(|entry| (1..=DOCUMENT_KEY_BYTES_MAX).contains(&entry.len()))
    };
    require(
        [&filter.app_ids, &filter.collections, &filter.key_prefixes].into_iter().all(fits),
        format!(
            "a filter's list can have at most {FILTER_ENTRIES_MAX} entries of 1 to {DOCUMENT_KEY_BYTES_MAX} bytes"
        ),
    )
}

fn secrets(resource: &Resource) -> Result<(), String> {
    let secrets = resource.secrets();
    let has = |path: &str| secrets.iter().any(|(own, _)| own == path);
    let has_password = has("credentials.password");
    require(
        !resource.destination().is_some_and(|one| has_secret_in_url(one, has_password)),
        "the URL contains a password or token; remove it, and refer to it under `credentials`",
    )?;
    require(
        has("credentials.signing_secret") || !has("credentials.previous_signing_secret"),
        "credentials.previous_signing_secret requires credentials.signing_secret",
    )?;
    if let Spec::Setting(setting) = &resource.spec
        && let Secrets::CredentialsForUrl(field) = setting.declaration.secrets
        && matches!(setting.secret, Some(SecretRef::Remove))
    {
        return Err(format!("{field} can't be removed; delete the entry, and apply with --prune"));
    }
    Ok(())
}

/// The gateway would move such a secret to the credentials, so the URL would never compare equal, and the plan would
/// print it.
fn has_secret_in_url(sink_type: &SinkType, has_password: bool) -> bool {
    let (url, allows_user) = match sink_type {
        SinkType::Webhook(webhook) => (&webhook.url, false),
        SinkType::Nats(nats) => (&nats.url, false),
        SinkType::Mqtt(mqtt) => (&mqtt.url, false),
        // Without a separate password, Redis reads `redis://text@host` as a password.
        SinkType::Redis(redis) => (&redis.url, has_password),
        SinkType::Postgres(postgres) if postgres.url.replace(' ', "").contains("password=") => {
            return true;
        }
        SinkType::Postgres(postgres) => (&postgres.url, true),
        SinkType::File(_) | SinkType::Kafka(_) => return false,
    };
    let is_redis = matches!(sink_type, SinkType::Redis(_));
    url.split("://").skip(1).any(|rest| {
        // A Redis password may contain an unescaped `/`.
        let authority = if is_redis { rest } else { rest.split(['/', '?']).next().unwrap_or(rest) };
        authority.rsplit_once('@').is_some_and(|(login, _)| !allows_user || login.contains(':'))
    })
}

fn role_binding(org: Option<&str>, binding: &mut RoleBinding) -> Result<(), String> {
    let RoleBinding { role, subject, app_id } = binding;
    let role = Role::ALL.iter().find(|known| known.name() == role.as_str()).ok_or_else(|| {
        let names: Vec<_> = Role::ALL.iter().map(|known| known.name()).collect();
        format!("unknown role `{role}`, expected one of {}", names.join(", "))
    })?;
    subject.provider = subject.provider.trim().to_owned();
    let provider =
        ScopedId::parse(&subject.provider).map_err(|error| format!("subject.provider: {error}"))?;
    subject.name = subject.name.trim().to_owned();
    if subject.kind == SubjectKind::Person {
        subject.name = Grantee::person(provider.clone(), &subject.name).name;
    }
    let grant = Grant {
        role: *role,
        org_id: org.map(OrgId::from_trusted),
        app_id: app_id.as_deref().map(AppId::from_trusted),
    };
    grant.validate(Some(&provider), &subject.name).map_err(|error| error.to_string())
}
