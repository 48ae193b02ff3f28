//! The rows with which a directory fails closed: removing anything from it never gives anyone more access. Since
//! cluster version 9.

use super::{accounts, rows, sessions};
use crate::apply::work::{ApplyContext, Decided};
use crate::command::{ChangeDirectory, DirectoryChange, EndProviderSessions};
use crate::ids::ScopedId;
use crate::outcome::Outcome;
use crate::record::{Directory, DirectoryTrust, EntryContent};
use crate::space::Space;
use crate::version_gates::RECOVERY_FROM;
use crate::{keys, query};

pub(in crate::apply) fn change_directory(
    work: &mut ApplyContext<'_>,
    ChangeDirectory { provider, change }: ChangeDirectory,
) -> Decided {
    let directory: Directory = rows::existing(work, &provider)?;
    // Watchers are notified of the directory's own row.
    rows::put(work, &provider, &directory)?;
    match change {
        DirectoryChange::Contact => record_contact(work, &provider)?,
        DirectoryChange::Configure { trust_ms, exempt } => {
            let before = query::directory_trust(&work.rows, &provider)?.unwrap_or_default();
            store(work, &provider, &DirectoryTrust { trust_ms, exempt, ..before })?;
            work.effects.configuration = true;
        }
    }
    Ok(Outcome::Done)
}

/// Starts the trust period of the directories that exist when the cluster reaches version 9.
pub(in crate::apply) fn trust_all_directories(work: &mut ApplyContext<'_>) -> Decided<()> {
    for directory in query::all_scoped::<Directory>(&work.rows)? {
        record_contact(work, &directory.provider)?;
    }
    Ok(())
}

pub(super) fn record_contact(work: &mut ApplyContext<'_>, provider: &ScopedId) -> Decided<()> {
    let before = query::directory_trust(&work.rows, provider)?.unwrap_or_default();
    store(work, provider, &DirectoryTrust { contacted_at: work.entry.now, ..before })
}

/// Ends the credentials whose claims the deleted directory was overriding, so that everyone is confirmed again.
pub(super) fn record_disabled(work: &mut ApplyContext<'_>, provider: &ScopedId) -> Decided<()> {
    let everyone = EndProviderSessions {
        provider: provider.clone(),
        subject: None,
        provider_session: None,
        proof: None,
    };
    sessions::revoke_at_provider(work, &everyone)?;
    accounts::suspend_all(work, provider)?;
    store(work, provider, &DirectoryTrust { disabled_at: work.entry.now, ..Default::default() })
}

/// Keeps a group's names under the directory's control after it is renamed or deleted, so that old claims of them
/// don't count again. Only names with a role matter, which bounds the number of rows.
pub(super) fn record_former_group(
    work: &mut ApplyContext<'_>,
    provider: &ScopedId,
    group: &EntryContent,
) -> Decided<()> {
    if !work.has_version(RECOVERY_FROM)? {
        return Ok(());
    }
    let bindings = query::bindings_at(&work.rows, provider)?;
    for name in std::iter::once(&group.name).chain(&group.external_id) {
        let mut grantees = bindings.iter().map(|binding| &binding.grantee);
        if grantees.any(|grantee| grantee.is_group && grantee.name.eq_ignore_ascii_case(name)) {
            work.rows.put(Space::DirectoryIndex, keys::former_group(provider, name), Vec::new())?;
        }
    }
    Ok(())
}

/// Records that an active user is deactivated or deleted.
pub(super) fn record_deactivation(
    work: &mut ApplyContext<'_>,
    provider: &ScopedId,
    user: &str,
) -> Decided<()> {
    if work.has_version(RECOVERY_FROM)? {
        let key = keys::deactivation(provider, user);
        let index = work.entry.index;
        work.rows.put_record(Space::DirectoryIndex, key, &index)?;
    }
    Ok(())
}

fn store(work: &mut ApplyContext<'_>, provider: &ScopedId, trust: &DirectoryTrust) -> Decided<()> {
    Ok(work.rows.put_record(Space::DirectoryIndex, keys::directory_trust(provider), trust)?)
}
