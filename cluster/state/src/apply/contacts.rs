//! Derives a week of each device's contacts from the leader's reports about peers and links. Since version 9.

use super::work::{ApplyContext, Decided};
use crate::ids::{AppId, OrgId, PublicKey};
use crate::keys;
use crate::record::{ContactHour, LinkReport, Peer};
use crate::space::Space;

const MINUTE_MS: u64 = 60_000;
/// Maximum number of minutes that one report marks. The leader reports a connection every minute.
const REPORTED_MINUTES_MAX: u64 = 60;

/// Marks the minutes in which a device was connected between two of its records.
pub(super) fn record_connection(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    device: &PublicKey,
    before: Option<&Peer>,
    after: &Peer,
) -> Decided<()> {
    let previous = before.filter(|peer| peer.link.is_some()).map(|peer| peer.last_seen);
    let Some(from) = after.link.map(|link| link.since).max(previous) else { return Ok(()) };
    let last = after.last_seen / MINUTE_MS;
    let first = (from / MINUTE_MS).clamp(last.saturating_sub(REPORTED_MINUTES_MAX), last);
    for hour in first / 60..=last / 60 {
        let minutes = (first..=last).filter(|minute| minute / 60 == hour);
        let bits = minutes.fold(0, |bits, minute| bits | 1 << (minute % 60));
        update(work, org, app, device, hour, |row| row.minutes |= bits)?;
    }
    Ok(())
}

/// Adds the traffic between two of a device's reports to the current hour.
pub(super) fn record_traffic(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    device: &PublicKey,
    before: &LinkReport,
    after: &LinkReport,
) -> Decided<()> {
    if after.received_bytes <= before.received_bytes {
        return Ok(());
    }
    let add = |total: &mut u64, counter: fn(&LinkReport) -> u64| {
        *total = total.saturating_add(counter(after).saturating_sub(counter(before)));
    };
    update(work, org, app, device, work.entry.now / (60 * MINUTE_MS), |row| {
        add(&mut row.connections, |report| report.connections);
        add(&mut row.received_bytes, |report| report.received_bytes);
        add(&mut row.sent_bytes, |report| report.sent_bytes);
        add(&mut row.sent_packets, |report| report.sent_packets);
        add(&mut row.lost_packets, |report| report.lost_packets);
        row.round_trip_ms = row.round_trip_ms.max(after.round_trip_ms);
    })
}

fn update(
    work: &mut ApplyContext<'_>,
    org: &OrgId,
    app: &AppId,
    device: &PublicKey,
    hour: u64,
    change: impl FnOnce(&mut ContactHour),
) -> Decided<()> {
    let key = keys::contact_hour(org, app, device, hour);
    let stored: Option<ContactHour> = work.rows.record(Space::Peer, &key)?;
    let mut row = stored.filter(|row| row.hour == hour).unwrap_or_default();
    row.hour = hour;
    change(&mut row);
    Ok(work.rows.put_record(Space::Peer, key, &row)?)
}
