//! Adding, updating and deleting identity providers.

use super::{accounts, lifecycle, roles, rows, sessions};
use crate::apply::cascade;
use crate::apply::work::{ApplyContext, Decided, check_revision, reject};
use crate::command::{Actor, EndProviderSessions, PutProvider};
use crate::ids::ScopedId;
use crate::outcome::Outcome;
use crate::record::{PROVIDER_SETTINGS_BYTES_MAX, PROVIDERS_MAX, Provider};
use crate::rejection::Message;
use crate::space::Space;
use crate::{keys, query};

pub(super) fn put(work: &mut ApplyContext<'_>, actor: &Actor, command: PutProvider) -> Decided {
    let PutProvider { name, replaces_revision, enabled, settings, secret, ends_sessions } = command;
    if settings.len() > PROVIDER_SETTINGS_BYTES_MAX {
        return reject(Message::ProviderSettingsSize { bytes: settings.len() });
    }
    let (created_at, mut secret_version, fetched) = if replaces_revision.is_some() {
        let before: Provider = rows::existing(work, &name)?;
        check_revision(replaces_revision, before.stamp.revision)?;
        (before.created_at, before.secret_version, before.fetched)
    } else {
        rows::check_new::<Provider>(work, &name, PROVIDERS_MAX)?;
        (work.entry.now, 0, None)
    };
    if let Some(secret) = secret {
        secret_version += 1;
        if secret.record_version != secret_version {
            return reject(Message::ProviderSecretChanged);
        }
        work.rows.put_record(Space::ProviderSecret, keys::scoped(&name), &secret)?;
    }
    if !enabled || ends_sessions {
        revoke_sessions(work, &name)?;
    }
    if ends_sessions {
        accounts::suspend_all(work, &name)?;
    }
    let stamp = rows::stamp(work, actor);
    let provider = Provider { name, enabled, settings, secret_version, created_at, stamp, fetched };
    rows::put(work, &provider.name, &provider)?;
    Ok(Outcome::Provider(Box::new(provider)))
}

pub(super) fn store_fetched(
    work: &mut ApplyContext<'_>,
    name: &ScopedId,
    revision: u64,
    fetched: String,
) -> Decided {
    if fetched.len() > PROVIDER_SETTINGS_BYTES_MAX {
        return reject(Message::ProviderSettingsSize { bytes: fetched.len() });
    }
    let before: Provider = rows::existing(work, name)?;
    check_revision(Some(revision), before.stamp.revision)?;
    let provider = Provider { fetched: Some(fetched), ..before };
    rows::put(work, name, &provider)?;
    Ok(Outcome::Provider(Box::new(provider)))
}

pub(super) fn delete(
    work: &mut ApplyContext<'_>,
    name: &ScopedId,
    expected_revision: Option<u64>,
) -> Decided {
    check_revision(expected_revision, rows::existing::<Provider>(work, name)?.stamp.revision)?;
    // A later provider of the same name must not inherit the roles.
    for binding in query::bindings_at(&work.rows, name)? {
        roles::revoke(work, &binding.id())?;
    }
    revoke_sessions(work, name)?;
    lifecycle::delete_tokens(work, name)?;
    rows::delete::<Provider>(work, name)?;
    cascade::delete_provider(&mut work.rows, name)?;
    Ok(Outcome::Done)
}

/// Revokes the sessions of one or all of an organization's providers, and gives each a new revision, which
/// makes every node drop its cached keys. Returns the number of providers.
pub(in crate::apply) fn refresh_providers(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    org: crate::ids::OrgId,
    id: Option<String>,
) -> Decided {
    let providers: Vec<Provider> = match id {
        Some(id) => vec![rows::existing(work, &ScopedId { org: Some(org), id })?],
        None => query::owned_by(&work.rows, Some(&org))?,
    };
    let count = providers.len() as u64;
    for mut provider in providers {
        revoke_sessions(work, &provider.name)?;
        provider.stamp = rows::stamp(work, actor);
        rows::put(work, &provider.name, &provider)?;
    }
    Ok(Outcome::Refreshed(count))
}

fn revoke_sessions(work: &mut ApplyContext<'_>, name: &ScopedId) -> Decided {
    let all = EndProviderSessions {
        provider: name.clone(),
        subject: None,
        provider_session: None,
        proof: None,
    };
    sessions::revoke_at_provider(work, &all)
}
