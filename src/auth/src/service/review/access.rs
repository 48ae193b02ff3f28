//! Reviews changes that could create another approver, let somebody else sign in as one, or reveal a mesh's secret.

use std::collections::BTreeMap;

use peat_gateway_api_types::UsedFor;
use peat_gateway_crypto::sha256;
use peat_gateway_state::command::{
    ChangeDirectory, CreateApiToken, DirectoryChange, PutProvider, RotateApiToken, UpdateFormation,
};
use peat_gateway_state::description::quoted;
use peat_gateway_state::record::{ApiToken, Grant, Grantee, Identity, Provider, Role};
use peat_gateway_state::{Reader, query};
use serde_json::Value;

use crate::service::provider::Definition;
use crate::service::{Caller, Error, Operation, Resource};

/// Size in bytes from which a text is a file, such as SAML metadata. An approver can check only its hash.
const FILE_BYTES_MIN: usize = 1024;

/// The operations that guarded actions need. A role that allows one of them can approve.
const APPROVING: &[Operation] = &[
    Operation::ChangeAccess,
    Operation::ChangeRetention,
    Operation::DeleteOrganization,
    Operation::DeleteFormation,
    Operation::ExportCredentials,
    Operation::RevokeCertificate,
    Operation::DeleteSink,
    Operation::UpdateSink,
];

pub(super) fn role(grantee: &Grantee, grant: &Grant) -> Option<String> {
    let kind = if grantee.is_group { "group" } else { "user" };
    can_approve(grant.role).then(|| {
        format!("grant {grant} to the {kind} {} of {}", quoted(&grantee.name), grantee.provider)
    })
}

pub(super) fn new_token(caller: &Caller, create: &CreateApiToken) -> Option<String> {
    let CreateApiToken { name, grant, networks, valid_for_ms, id: _, secret_hash: _ } = create;
    let from = if networks.is_empty() { "any network".to_owned() } else { networks.join(", ") };
    is_guarded_token(caller, grant).then(|| {
        let name = quoted(name);
        format!("create the API token {name} as {grant}, valid for {valid_for_ms} ms from {from}")
    })
}

/// Rotating somebody else's token takes it over, which is as good as creating one.
pub(super) fn token_rotation(
    state: &dyn Reader,
    caller: &Caller,
    rotate: &RotateApiToken,
) -> Result<Option<String>, Error> {
    let RotateApiToken { id, valid_for_ms, overlap_ms, expected_revision: _, secret_hash: _ } =
        rotate;
    let identity = caller.identity();
    let is_own = |token: &ApiToken| {
        identity == token.creator || identity == Some(Identity::Token(token.id.clone()))
    };
    let token = query::scoped::<ApiToken>(state, id)?;
    Ok(token.filter(|token| is_guarded_token(caller, &token.grant) && !is_own(token)).map(|token| {
        format!(
            "rotate the API token {} ({id}) with {}, valid for {valid_for_ms} ms, and accept the old secret for \
             {overlap_ms} ms",
            quoted(&token.name),
            token.grant
        )
    }))
}

fn can_approve(role: Role) -> bool {
    APPROVING.iter().any(|operation| operation.roles().contains(&role))
}

/// Whether a token can manage access. Guarding an organization's token against a platform administrator would
/// achieve nothing, because they can create a platform token instead.
fn is_guarded_token(caller: &Caller, grant: &Grant) -> bool {
    Operation::ChangeAccess.roles().contains(&grant.role)
        && (grant.org_id.is_none() || !caller.may(Operation::ChangeAccess, Resource::Platform))
}

/// Once a formation shares its secret, enrolling a device is as good as exporting the credentials.
pub(super) fn formation(
    state: &dyn Reader,
    update: &UpdateFormation,
) -> Result<Option<String>, Error> {
    let UpdateFormation {
        org_id,
        app_id,
        enrollment_policy,
        enrollment,
        // These don't decide who can enroll.
        expected_revision: _,
        status: _,
        static_peers: _,
    } = update;
    let Some(stored) = query::formation(state, org_id, app_id)? else { return Ok(None) };
    let starts_sharing = enrollment.is_some_and(|new| new.shares_secret)
        && !stored.enrollment_settings().shares_secret;
    Ok(starts_sharing.then(|| {
        let policy = format!("{:?}", enrollment_policy.unwrap_or(stored.enrollment_policy));
        let policy = policy.to_lowercase();
        format!(
            "share the secret of {app_id} with every device that enrolls under the policy {policy}"
        )
    }))
}

/// Describes a change that exempts more people from a directory, or trusts it for longer.
pub(super) fn directory(
    state: &dyn Reader,
    command: &ChangeDirectory,
) -> Result<Option<String>, Error> {
    let DirectoryChange::Configure { trust_ms, exempt } = &command.change else { return Ok(None) };
    let before = query::directory_trust(state, &command.provider)?.unwrap_or_default();
    let is_wider =
        *trust_ms > before.trust_ms || exempt.iter().any(|one| !before.exempt.contains(one));
    Ok(is_wider.then(|| {
        let provider = &command.provider;
        let exempt = quoted(&exempt.join(", "));
        format!("trust the SCIM directory of {provider} for {trust_ms} ms, and exempt {exempt}")
    }))
}

/// Describes a change to whom a provider signs in. Every setting counts unless it is known to be harmless.
pub(super) fn provider(state: &dyn Reader, put: &PutProvider) -> Result<Option<String>, Error> {
    let Some(after) = trust_settings(put.enabled, &put.settings)? else { return Ok(None) };
    let stored =
        query::scoped::<Provider>(state, &put.name)?.filter(|_| put.replaces_revision.is_some());
    let before = stored
        .as_ref()
        .map(|one| trust_settings(one.enabled, &one.settings))
        .transpose()?
        .flatten();
    // Changes to a provider that signs nobody in aren't guarded, so the approver of its activation sees everything.
    let is_shown = |name: &String, value: &Value| match &before {
        Some(before) => before.get(name).unwrap_or(&Value::Null) != value,
        None => !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty()),
    };
    let removed = before.iter().flatten().filter(|(name, _)| !after.contains_key(*name));
    let mut changes: Vec<_> = after
        .iter()
        .chain(removed.map(|(name, _)| (name, &Value::Null)))
        .filter(|(name, value)| is_shown(name, value))
        .map(|(name, value)| format!("{name}={}", shown(value)))
        .collect();
    if let Some(stored) = &stored {
        changes.extend(dropped_crls(&stored.settings, &put.settings)?);
    }
    let name = &put.name;
    let verb = match (&stored, &before) {
        // A generated ID differs between the attempt that is approved and the one that succeeds.
        (None, _) if ulid::Ulid::from_string(&name.id).is_ok() => "add a provider".to_owned(),
        (None, _) => format!("add the provider {name}"),
        (Some(_), None) => format!("enable sign-in through the provider {name}"),
        (Some(_), Some(_)) => format!("change the provider {name}"),
    };
    Ok((!changes.is_empty()).then(|| format!("{verb}: {}", changes.join(", "))))
}

/// Returns the settings that decide who can sign in; `None` if nobody can.
fn trust_settings(enabled: bool, json: &str) -> Result<Option<BTreeMap<String, Value>>, Error> {
    let definition: Definition = serde_json::from_str(json).map_err(Error::internal)?;
    if !enabled || !definition.used_for.contains(&UsedFor::People) {
        return Ok(None);
    }
    let mut settings = definition.protocol.settings();
    settings.insert("kind".to_owned(), definition.protocol.kind().name().into());
    Ok(Some(settings))
}

/// Describes the imported CRLs that are removed without a replacement, which could readmit revoked cards.
fn dropped_crls(before: &str, after: &str) -> Result<Vec<String>, Error> {
    let lists = |json| serde_json::from_str::<Definition>(json).map_err(Error::internal);
    let mut dropped = lists(before)?.imported_crls;
    let kept = lists(after)?.imported_crls;
    dropped.retain(|old| {
        !kept.iter().any(|new| new.issuer_id == old.issuer_id && new.scope_id == old.scope_id)
    });
    Ok(dropped.iter().map(|old| format!("remove the CRL {} of {:?}", old.id, old.issuer)).collect())
}

fn shown(value: &Value) -> String {
    match value {
        // Hashing the text itself lets the approver compare it with the file that it came from.
        Value::String(file) if file.len() >= FILE_BYTES_MIN => {
            format!("sha256:{}", hex::encode(sha256::digest(file)))
        }
        Value::Array(items) => {
            format!("[{}]", items.iter().map(shown).collect::<Vec<_>>().join(","))
        }
        other => super::destinations::shown(other),
    }
}
