//! Stores the cluster's security settings in one row.

use super::access;
use super::work::{ApplyContext, Decided};
use crate::command::security_settings::ChangeSecuritySettings;
use crate::keys::OwnedRow;
use crate::outcome::Outcome;
use crate::query::security_settings::security_settings;
use crate::space::Space;

pub(super) fn change(work: &mut ApplyContext<'_>, command: ChangeSecuritySettings) -> Decided {
    // A longer timeout must not revive a session that has expired under the current one.
    let now = work.entry.now;
    access::delete_sessions(work, |_, idle_until| idle_until <= now)?;
    let mut settings = security_settings(&work.rows)?;
    for (name, value) in command.changes {
        match value {
            Some(value) => settings.insert(name, value),
            None => settings.remove(&name),
        };
    }
    work.rows.put_record(Space::Cluster, OwnedRow::SecuritySettings.key(None), &settings)?;
    work.effects.configuration = true;
    Ok(Outcome::Done)
}
