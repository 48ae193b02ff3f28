//! Decides which commands are subject to the two-person rule, and describes them for the approver.
//!
//! `apply` itself guards the actions that cluster version 7 guards. The table in `docs/operations/access.md` lists
//! all of them. Commands that only remove access are never guarded, so that one person can respond to an incident.

use std::collections::BTreeMap;

use peat_gateway_state::command::{
    ChangeAccess, ChangeDirectory, ChangeIngress, ChangeLifecycle, DirectoryChange, Extension,
    Guard, IngressChange, MoveStep, PutProvider, SeekSink, SeekTarget, SetForwarding, TrustChange,
};
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::record::{
    ApiToken, DocumentAction, Grant, GuardedAction, Identity, Provider, Role, SinkStart,
    may_remove_more,
};
use peat_gateway_state::{Command, Reader, query};
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::{Caller, Operation, Resource};
use crate::Error;
use crate::providers::{Definition, UsedFor};
use crate::store::Store;

/// Maximum size in bytes of a setting that a description shows. A longer one is represented by its hash.
const SHOWN_BYTES_MAX: usize = 256;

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

/// Returns the operation that a caller must be allowed in order to request or approve an action.
pub(super) fn operation_of(action: &GuardedAction) -> Operation {
    match action {
        GuardedAction::DeleteOrganization => Operation::DeleteOrganization,
        GuardedAction::ExportCredentials(_) => Operation::ExportCredentials,
        GuardedAction::EjectNode { .. } => Operation::RevokeCertificate,
        GuardedAction::LiftRule | GuardedAction::Change(_) => Operation::ChangeAccess,
        GuardedAction::LimitHistory(_) => Operation::ChangeRetention,
        GuardedAction::DeleteFormation(_) => Operation::DeleteFormation,
        GuardedAction::DeleteSink(_) => Operation::DeleteSink,
        GuardedAction::DiscardDeadLetters(_) | GuardedAction::SkipEvents(_) => {
            Operation::UpdateSink
        }
    }
}

/// Returns the approval that a command needs if its organization has enabled the rule, which `apply` checks.
pub(crate) async fn guard_of(
    store: &Store,
    caller: &Caller,
    command: &Command,
) -> Result<Option<Guard>, Error> {
    let state = async || store.read_linearizable(0).await;
    let (org, action) = match command {
        Command::DeleteFormation(c) => {
            (Some(&c.org_id), Some(GuardedAction::DeleteFormation(c.app_id.clone())))
        }
        Command::DeleteSink(c) => {
            (Some(&c.org_id), Some(GuardedAction::DeleteSink(c.sink_id.clone())))
        }
        Command::DiscardLetters(c) => {
            (Some(&c.org_id), Some(GuardedAction::DiscardDeadLetters(c.sink_id.clone())))
        }
        Command::SeekSink(c) => (Some(&c.org_id), seek(state().await?.reader(), c)?),
        Command::SetForwarding(c) => {
            (c.org_id.as_ref(), forwarding(state().await?.reader(), c)?.map(GuardedAction::Change))
        }
        Command::ChangeIngress(ChangeIngress { org_id, change: IngressChange::Discard(id) }) => {
            let description = match id {
                Some(id) => format!("discard the ingress dead letter {id}"),
                None => "discard all ingress dead letters".to_owned(),
            };
            (Some(org_id), Some(GuardedAction::Change(description)))
        }
        Command::Extension(extension) => {
            let description = of_extension(store, extension).await?;
            (extension.organization(), description.map(GuardedAction::Change))
        }
        Command::ChangeAccess(change) => {
            let description = match &**change {
                ChangeAccess::PutProvider(put) => provider(state().await?.reader(), put)?,
                ChangeAccess::DeleteProvider { name, .. } => {
                    Some(format!("delete the provider {name} with its role bindings"))
                }
                ChangeAccess::GrantRole { grantee, grant } if can_approve(grant.role) => {
                    let kind = if grantee.is_group { "group" } else { "user" };
                    Some(format!(
                        "grant {grant} to the {kind} {:?} of {}",
                        grantee.name, grantee.provider
                    ))
                }
                ChangeAccess::CreateApiToken(c) if is_guarded_token(caller, &c.grant) => {
                    Some(format!("create the API token {:?} as {}", c.name, c.grant))
                }
                ChangeAccess::RotateApiToken(c) => {
                    rotation(state().await?.reader(), caller, &c.id)?
                }
                ChangeAccess::Lifecycle(ChangeLifecycle::EnableScim { provider, .. }) => {
                    Some(format!("issue a SCIM token for the provider {provider}"))
                }
                // Afterward, the provider's claims decide alone.
                ChangeAccess::Lifecycle(ChangeLifecycle::DisableScim(provider)) => {
                    Some(format!("disable SCIM for the provider {provider}"))
                }
                _ => None,
            };
            (change.owner(), description.map(GuardedAction::Change))
        }
        _ => (None::<&OrgId>, None),
    };
    Ok(action.map(|action| Guard { org_id: org.cloned(), action }))
}

/// Describes a command that deletes or reveals content, or that changes whom the gateway trusts.
async fn of_extension(store: &Store, extension: &Extension) -> Result<Option<String>, Error> {
    let state = async || store.read_linearizable(0).await;
    Ok(match extension {
        Extension::ChangeDocument(c) if c.action == DocumentAction::Erase => {
            Some(format!("erase the document {} of {}", quoted(c.document.as_str()), c.app_id))
        }
        Extension::SetPolicies(c) => {
            let (snapshot, org, app) = (state().await?, &c.org_id, &c.app_id);
            let has_documents =
                query::formation(snapshot.reader(), org, app)?.is_some_and(|one| one.documents > 0);
            let stored = query::collection_policies(snapshot.reader(), org, app)?.policies;
            let policies: Vec<String> = c.policies.iter().map(ToString::to_string).collect();
            (has_documents && may_remove_more(&stored, &c.policies)).then(|| {
                format!("set the collection policies of {app} to {}", quoted(&policies.join(", ")))
            })
        }
        Extension::SetSinkDecoding(c) if c.decoding.decrypt => {
            let stored = query::sink_decoding(state().await?.reader(), &c.org_id, &c.sink_id)?;
            (!stored.decrypt)
                .then(|| format!("deliver decrypted content to the sink {}", c.sink_id))
        }
        Extension::SetAuditRetention(c) => {
            let stored = query::audit_retention(state().await?.reader(), c.org_id.as_ref())?;
            let shorter =
                c.max_age_ms.filter(|age_ms| stored.is_none_or(|stored| *age_ms < stored));
            shorter.map(|age_ms| format!("remove audit entries after {age_ms} ms"))
        }
        Extension::MoveOrganization(c) if c.step == MoveStep::Begin => {
            let has_begun = query::relocation(state().await?.reader(), &c.org_id)?.is_some();
            (!has_begun).then(|| "move the organization to another cluster".to_owned())
        }
        Extension::ChangeDirectory(c) => directory(state().await?.reader(), c)?,
        Extension::ChangeTrust(c) => match &c.change {
            TrustChange::StartRotation(start) => {
                let what = match (&start.previous_genesis, start.previous_authority) {
                    (Some(_), Some(_)) => "secret and authority",
                    (Some(_), None) => "secret",
                    (None, _) => "authority",
                };
                let how =
                    if start.is_emergency { ", and end the old credentials at once" } else { "" };
                Some(format!("rotate the {what} of {}{how}", c.app_id))
            }
            TrustChange::FinishRotation(generation) => {
                Some(format!("finish the rotation of {} to generation {generation}", c.app_id))
            }
            _ => None,
        },
        _ => None,
    })
}

/// Describes a change that exempts more people from a directory, or trusts it for longer.
fn directory(state: &dyn Reader, command: &ChangeDirectory) -> Result<Option<String>, Error> {
    let DirectoryChange::Configure { trust_ms, exempt } = &command.change else { return Ok(None) };
    let before = query::directory_trust(state, &command.provider)?.unwrap_or_default();
    let is_wider =
        *trust_ms > before.trust_ms || exempt.iter().any(|one| !before.exempt.contains(one));
    Ok(is_wider.then(|| {
        let (provider, exempt) = (&command.provider, quoted(&exempt.join(", ")));
        format!("trust the SCIM directory of {provider} for {trust_ms} ms, and exempt {exempt}")
    }))
}

/// Quotes text for a description. Long text is cut, with a hash that keeps different texts different.
fn quoted(text: &str) -> String {
    let (start, _) = text.split_at(text.floor_char_boundary(SHOWN_BYTES_MAX));
    let quoted = format!("{start:?}").replace('`', "\\u{60}");
    match start.len() == text.len() {
        true => quoted,
        false => {
            format!("{quoted}… (SHA-256 {})", hex::encode(Sha256::digest(text)))
        }
    }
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

/// Rotating somebody else's token takes it over, which is as good as creating one.
fn rotation(state: &dyn Reader, caller: &Caller, id: &ScopedId) -> Result<Option<String>, Error> {
    let identity = caller.identity();
    let is_own = |token: &ApiToken| {
        identity == token.creator || identity == Some(Identity::Token(token.id.clone()))
    };
    let token = query::scoped::<ApiToken>(state, id)?;
    Ok(token
        .filter(|token| is_guarded_token(caller, &token.grant) && !is_own(token))
        .map(|token| format!("rotate the API token {:?} ({id}) with {}", token.name, token.grant)))
}

fn seek(state: &dyn Reader, seek: &SeekSink) -> Result<Option<GuardedAction>, Error> {
    let skips = match seek.to {
        SeekTarget::Start(start) => start != SinkStart::Earliest,
        SeekTarget::Sequence(sequence) => {
            let cursor = query::cursor(state, &seek.org_id, &seek.sink_id)?.unwrap_or_default();
            sequence > cursor.acknowledged.saturating_add(1)
        }
    };
    Ok(skips.then(|| GuardedAction::SkipEvents(seek.sink_id.clone())))
}

/// Stopping or redirecting the forwarding hides later actions from those who watch them.
fn forwarding(state: &dyn Reader, set: &SetForwarding) -> Result<Option<String>, Error> {
    let Some(current) = query::forwarding(state, set.org_id.as_ref())? else { return Ok(None) };
    Ok(match &set.settings {
        None => Some("stop forwarding the audit log".to_owned()),
        Some(settings) if *settings == current.settings => None,
        Some(settings) => {
            let what = if settings.checkpoints_only { "only checkpoints of " } else { "" };
            let destination = serde_json::to_value(&settings.sink_type).map_err(Error::internal)?;
            Some(format!("forward {what}the audit log to {destination}"))
        }
    })
}

/// Describes a change to whom a provider signs in. Every setting counts unless it is known to be harmless.
fn provider(state: &dyn Reader, put: &PutProvider) -> Result<Option<String>, Error> {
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
    let (mut dropped, kept) = (lists(before)?.imported_crls, lists(after)?.imported_crls);
    dropped.retain(|old| {
        !kept.iter().any(|new| new.issuer_id == old.issuer_id && new.scope_id == old.scope_id)
    });
    Ok(dropped.iter().map(|old| format!("remove the CRL {} of {:?}", old.id, old.issuer)).collect())
}

fn shown(value: &Value) -> String {
    let json = value.to_string();
    if json.len() <= SHOWN_BYTES_MAX {
        return json;
    }
    // Hashing the text itself lets the approver compare it with the file that it came from.
    format!("sha256:{}", hex::encode(Sha256::digest(value.as_str().unwrap_or(&json))))
}
