//! Stores a formation's settings in one row, which is deleted with the formation.

use super::work::{ApplyContext, Decided};
use crate::command::formation_settings::ChangeFormationSettings;
use crate::keys;
use crate::outcome::Outcome;
use crate::query::formation_settings::formation_settings;
use crate::space::Space;

pub(super) fn change(work: &mut ApplyContext<'_>, command: ChangeFormationSettings) -> Decided {
    let ChangeFormationSettings { org_id: org, app_id: app, changes } = command;
    work.parent_formation(&org, &app)?;
    let mut settings = formation_settings(&work.rows, &org, &app)?;
    for (name, value) in changes {
        match value {
            Some(value) => settings.insert(name, value),
            None => settings.remove(&name),
        };
    }
    let key = keys::formation_settings(&org, &app);
    if settings.is_empty() {
        work.rows.delete(Space::Peer, key)?
    } else {
        work.rows.put_record(Space::Peer, key, &settings)?
    }
    work.effects.configuration = true;
    Ok(Outcome::Done)
}
