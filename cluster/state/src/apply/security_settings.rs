//! Stores the cluster's security settings in one row.

use std::collections::BTreeSet;

use super::access;
use super::work::{ApplyContext, Decided};
use crate::command::security_settings::ChangeSecuritySettings;
use crate::keys::OwnedRow;
use crate::outcome::Outcome;
use crate::query::security_settings::{requires_fips, security_settings};
use crate::query::{KeyKind, visible_keys};
use crate::space::Space;
use crate::version_gates::SAFE_DEFAULTS_FROM;

pub(super) fn change(work: &mut ApplyContext<'_>, command: ChangeSecuritySettings) -> Decided {
    // A longer timeout must not revive a session that has expired under the current one.
    let now = work.entry.now;
    access::delete_sessions(work, |_, idle_until| idle_until <= now)?;
    let required_fips = requires_fips(&work.rows)?;
    let mut settings = security_settings(&work.rows)?;
    for (name, value) in command.changes {
        match value {
            Some(value) => settings.insert(name, value),
            None => settings.remove(&name),
        };
    }
    work.rows.put_record(Space::Cluster, OwnedRow::SecuritySettings.key(None), &settings)?;
    if requires_fips(&work.rows)? != required_fips && work.has_version(SAFE_DEFAULTS_FROM)? {
        let mut old = BTreeSet::new();
        if !required_fips {
            old.extend(command.encrypted_keys.unwrap_or_default());
            let visible = visible_keys(&work.rows, now)?;
            // A cluster that has only its own data keys is new, and has nothing to convert.
            if !old.is_empty() || visible.iter().any(|key| key.kind != KeyKind::DataKeys) {
                old.extend(visible.iter().map(|key| key.fingerprint));
            }
        }
        let row = OwnedRow::KeysBeforeFips.key(None);
        if old.is_empty() {
            work.rows.delete(Space::Cluster, row)?;
        } else {
            work.rows.put_record(Space::Cluster, row, &old)?;
        }
    }
    work.effects.configuration = true;
    work.effects.settings = true;
    Ok(Outcome::Done)
}
