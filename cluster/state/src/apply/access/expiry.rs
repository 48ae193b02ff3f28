//! Rows that are kept for a limited time: sessions, and the proofs that were used.

use crate::apply::work::{Decided, Work, refuse};
use crate::codec::Key;
use crate::ids::Hash32;
use crate::outcome::{RefusalKind, code};
use crate::space::{Reader, Space};

/// Most ended rows that are forgotten for each new one. More than one, so that a backlog shrinks.
const FORGOTTEN_PER_ROW_MAX: usize = 4;
/// The key of the time up to which all is forgotten. A scan from the beginning would pass every deleted row again.
const REACHED: &[u8] = &[0];

/// Refuses a provider's proof that was used before, and remembers the proof until `until`.
pub(in crate::apply) fn use_proof(work: &mut Work<'_>, hash: Hash32, until: u64) -> Decided<()> {
    let key = hash.to_string().into_bytes();
    // An ended proof may be forgotten already, and a node with a slow clock would still take it.
    if until <= work.entry.now || work.rows.has(Space::UsedProof, &key)? {
        let detail =
            "this proof was used before or has ended; get a new one from the identity provider";
        return refuse(RefusalKind::Conflict, code::PROOF_USED, detail);
    }
    forget_at(work, Space::UsedProof, &key, until)?;
    Ok(work.rows.put(Space::UsedProof, key, Vec::new())?)
}

/// Has a row deleted some time after `time`, which is in the future, and deletes a few rows whose time has come.
pub(super) fn forget_at(work: &mut Work<'_>, space: Space, key: &[u8], time: u64) -> Decided<()> {
    let reached: u64 = work.rows.record(Space::Expiry, REACHED)?.unwrap_or_default();
    let [start, end] = [reached, work.entry.now].map(u64::to_be_bytes);
    let mut due = Vec::new();
    work.rows.scan(Space::Expiry, &start, &end, false, &mut |key, _| {
        due.push(key.to_vec());
        due.len() < FORGOTTEN_PER_ROW_MAX
    })?;
    for expiry in due {
        if let Some((time, [space, key @ ..])) = expiry.split_first_chunk()
            && let Some(space) = Space::from_byte(*space)
        {
            work.rows.delete(space, key.to_vec())?;
            work.rows.put_record(Space::Expiry, REACHED.to_vec(), &u64::from_be_bytes(*time))?;
        }
        work.rows.delete(Space::Expiry, expiry)?;
    }
    let expiry = Key::new().number(time).fixed(&[space.byte()]).fixed(key);
    Ok(work.rows.put(Space::Expiry, expiry.into_bytes(), Vec::new())?)
}
