//! Rows with a limited lifetime: sessions and used provider credentials.

use crate::apply::work::{ApplyContext, Decided, reject};
use crate::codec::Key;
use crate::ids::Hash32;
use crate::keys::OwnedRow;
use crate::rejection::Message;
use crate::space::{Reader, Space};
use crate::version_gates::CLOCK_JUMPS_FROM;

/// Maximum number of expired rows purged per new row. Greater than one, so that a backlog shrinks.
const PURGED_PER_ROW_MAX: usize = 4;
/// The key of the purge watermark. Without it, every scan would iterate over all deleted rows again.
const WATERMARK_KEY: &[u8] = &[0];

/// Rejects a replayed provider credential, and records a new one as used until `until`.
pub(in crate::apply) fn consume_credential(
    work: &mut ApplyContext<'_>,
    hash: Hash32,
    until: u64,
) -> Decided<()> {
    let key = hash.to_string().into_bytes();
    // An expired credential may already be purged, and a node with a slow clock would still accept it.
    // The clock may also have been set back since.
    let purged_until = work.rows.record(Space::Cluster, &OwnedRow::PurgedCredentials.key(None))?;
    if until <= work.retention_time()?.max(purged_until.unwrap_or(0))
        || work.rows.has(Space::UsedProof, &key)?
    {
        return reject(Message::CredentialUsed);
    }
    schedule_purge(work, Space::UsedProof, &key, until)?;
    Ok(work.rows.put(Space::UsedProof, key, Vec::new())?)
}

/// Schedules a row for deletion after `time`, which is in the future, and purges a few expired rows.
pub(super) fn schedule_purge(
    work: &mut ApplyContext<'_>,
    space: Space,
    key: &[u8],
    time: u64,
) -> Decided<()> {
    let reached: u64 = work.rows.record(Space::Expiry, WATERMARK_KEY)?.unwrap_or_default();
    let [start, end] = [reached, work.retention_time()?].map(u64::to_be_bytes);
    let mut due = Vec::new();
    work.rows.scan(Space::Expiry, &start, &end, false, &mut |key, _| {
        due.push(key.to_vec());
        due.len() < PURGED_PER_ROW_MAX
    })?;
    for expiry in due {
        if let Some((time, [space, key @ ..])) = expiry.split_first_chunk()
            && let Some(space) = Space::from_byte(*space)
        {
            work.rows.delete(space, key.to_vec())?;
            if space == Space::UsedProof && work.has_version(CLOCK_JUMPS_FROM)? {
                work.rows.put_record(
                    Space::Cluster,
                    OwnedRow::PurgedCredentials.key(None),
                    &u64::from_be_bytes(*time),
                )?;
            }
            work.rows.put_record(
                Space::Expiry,
                WATERMARK_KEY.to_vec(),
                &u64::from_be_bytes(*time),
            )?;
        }
        work.rows.delete(Space::Expiry, expiry)?;
    }
    let expiry = Key::new().number(time).fixed(&[space.byte()]).fixed(key);
    Ok(work.rows.put(Space::Expiry, expiry.into_bytes(), Vec::new())?)
}

/// Lets purging resume from the entry's time, after the clock was set back.
pub(in crate::apply) fn rewind_purging(work: &mut ApplyContext<'_>) -> Decided<()> {
    if work
        .rows
        .record::<u64>(Space::Expiry, WATERMARK_KEY)?
        .is_some_and(|reached| reached > work.entry.now)
    {
        work.rows.put_record(Space::Expiry, WATERMARK_KEY.to_vec(), &work.entry.now)?;
    }
    Ok(())
}
