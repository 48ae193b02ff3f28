//! Stores what is expected of devices and whether they are in contact, and journals their transitions. (ADR 0067)

use super::work::{ApplyContext, Decided, reject};
use super::{device_keys, inventory, journal};
use crate::command::{ChangePresence, PEERS_PER_COMMAND_MAX, PresenceChange, ReportPresence};
use crate::hash::sha256;
use crate::ids::{AppId, PublicKey};
use crate::outcome::Outcome;
use crate::query::device_keys::current_key;
use crate::query::presence::presence_after_removal;
use crate::record::device_keys::KeyChange;
use crate::record::{
    CONTACT_INTERVAL_MS_MIN, DevicePresence, EventRun, Expectation, Images, POLICY_TEXT_BYTES_MAX,
    PresenceState, RunEvent, SELECTORS_MAX,
};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::LASTING_RETIREMENT_FROM;
use crate::{keys, query};

pub(super) fn change(work: &mut ApplyContext<'_>, command: ChangePresence) -> Decided {
    let ChangePresence { org_id: org, app_id: app, device, changes, .. } = command;
    work.parent_formation(&org, &app)?;
    let mut settings = query::presence_settings(&work.rows, &org, &app)?;
    let mut own = DevicePresence::default();
    let device = device.map(|key| current_key(&work.rows, &org, &app, &key)).transpose()?;
    if let Some(key) = device {
        device_keys::check_known(work, &org, &app, &key)?;
        for change in &changes {
            let (old, change) = match *change {
                PresenceChange::Replace(old) => (old, KeyChange::Replaced),
                PresenceChange::Rekey(old) => (old, KeyChange::Rekeyed),
                PresenceChange::Unlink(former) => {
                    device_keys::unlink(work, &org, &app, former, key)?;
                    continue;
                }
                _ => continue,
            };
            device_keys::replace(work, &org, &app, old, key, change)?;
        }
        own = query::device_presence(&work.rows, (&org, &app), &key)?;
    }
    let is_collection =
        |name: &String| (1..=POLICY_TEXT_BYTES_MAX).contains(&name.len()) && !name.contains(':');
    let now = work.entry.now;
    let is_interval = |ms: Option<u64>| ms.is_none_or(|ms| ms >= CONTACT_INTERVAL_MS_MIN);
    for change in changes {
        let expectation =
            if device.is_some() { &mut own.expectation } else { &mut settings.expectation };
        match change {
            PresenceChange::Interval(ms) if is_interval(ms) => expectation.interval_ms = ms,
            PresenceChange::Mute(ms) => {
                expectation.muted_until = ms.map(|ms| now.saturating_add(ms))
            }
            PresenceChange::SelectorInterval(selector, ms)
                if device.is_none() && is_interval(ms) =>
            {
                settings.selectors.entry(selector).or_default().interval_ms = ms;
            }
            PresenceChange::SelectorMute(selector, ms) if device.is_none() => {
                settings.selectors.entry(selector).or_default().muted_until =
                    ms.map(|ms| now.saturating_add(ms));
            }
            PresenceChange::List(name, labels) => inventory::label(work, &org, &app, name, labels)?,
            PresenceChange::Unlist(name) => inventory::remove(work, &org, &app, &name)?,
            PresenceChange::Retire(is_retired) if device.is_some() => own.is_retired = is_retired,
            PresenceChange::Replace(_) | PresenceChange::Rekey(_) | PresenceChange::Unlink(_)
                if device.is_some() => {}
            PresenceChange::HeartbeatCollection(name)
                if device.is_none() && name.as_ref().is_none_or(is_collection) =>
            {
                settings.heartbeat_collection = name;
            }
            _ => return reject(Message::InvalidPresenceSettings),
        }
    }
    settings.selectors.retain(|_, expectation| {
        expectation.muted_until.take_if(|until| *until <= now);
        *expectation != Expectation::default()
    });
    if settings.selectors.len() > SELECTORS_MAX {
        return reject(Message::TooManySelectors);
    }
    match &device {
        Some(key) => {
            work.rows.put_record(Space::Peer, keys::device_presence(&org, &app, key), &own)
        }
        None => work.rows.put_record(Space::Peer, keys::presence_settings(&org, &app), &settings),
    }?;
    Ok(Outcome::Done)
}

pub(super) fn report(work: &mut ApplyContext<'_>, command: ReportPresence) -> Decided {
    let ReportPresence { org_id: org, app_id: app, transitions, .. } = command;
    if transitions.len() > PEERS_PER_COMMAND_MAX {
        return reject(Message::TooManyPeers { count: transitions.len() });
    }
    work.parent_formation(&org, &app)?;
    let mut runs = Vec::new();
    for transition in transitions {
        let device = &transition.device;
        let state = transition.state;
        let key = keys::device_presence(&org, &app, device);
        let before = query::device_presence(&work.rows, (&org, &app), device)?;
        if state.is_none() {
            match presence_after_removal(&work.rows, &org, &app, device, before)? {
                Some(kept) => work.rows.put_record(Space::Peer, key, &kept)?,
                None => work.rows.delete(Space::Peer, key)?,
            }
        } else if state != before.state {
            // Reports lag, so a connection may be older than the retirement until that has itself been reported.
            let has_returned = before.state == Some(PresenceState::Retired)
                || (state == Some(PresenceState::Connected)
                    && !work.has_version(LASTING_RETIREMENT_FROM)?);
            let after = DevicePresence {
                state,
                since: work.entry.now,
                last_contact: transition.last_contact,
                is_retired: before.is_retired && !has_returned,
                ..before
            };
            work.rows.put_record(Space::Peer, key, &after)?;
        }
        let event = transition.event.filter(|_| state != before.state);
        runs.extend(event.map(|event| run_of(work, &app, device, event)));
    }
    if !runs.is_empty() {
        // Unlike a change, a transition can't wait in the mesh, so a full journal must not hold it back.
        let mut organization = work.parent_organization(&org)?;
        organization.quotas.max_journal_bytes = u64::MAX;
        if !runs.is_empty() {
            super::relocation::check_running(work, &org)?;
        }
        journal::write_row(work, &organization, runs, 0, false)?;
    }
    Ok(Outcome::Done)
}

fn run_of(work: &ApplyContext<'_>, app: &AppId, device: &PublicKey, event: String) -> EventRun {
    let event = RunEvent {
        change_hash: sha256([&work.entry.index.to_be_bytes()[..], event.as_bytes()]),
        patches: event.into_bytes(),
        wrapping: None,
        images: Some(Images::default()),
        device_time: None,
    };
    EventRun::presence(app, device, work.entry.now, event)
}
