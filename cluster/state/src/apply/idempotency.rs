//! Results stored for clients that retry, so that each key takes effect once even if messages are lost.

use super::overlay::Overlay;
use super::work::Entry;
use crate::codec::{self, Key};
use crate::command::{Actor, IDEMPOTENCY_KEY_BYTES_MAX, Idempotency};
use crate::keys;
use crate::outcome::{Outcome, Refusal, RefusalKind, code};
use crate::query;
use crate::record::IdempotencyRecord;
use crate::space::{ReadError, Reader, Space};

/// Maximum number of expired records that one entry purges. An entry adds at most one, so a backlog shrinks.
const FORGOTTEN_PER_ENTRY_MAX: usize = 16;

/// The result of looking up a request's idempotency key.
pub(super) enum IdempotencyLookup {
    /// No result is stored, so the request must be applied.
    New,
    /// The request was already applied, and gets the same result again.
    Answered {
        /// The outcome of the first attempt.
        outcome: Outcome,
        /// The log index at which the request was first applied.
        index: u64,
    },
    /// The idempotency key can't be used for this request.
    Refused(Refusal),
}

/// Looks up the stored result of a request that may be a retry.
pub(super) fn look_up(
    overlay: &Overlay<'_>,
    entry: &Entry,
    actor: &Actor,
    idempotency: Option<&Idempotency>,
) -> Result<IdempotencyLookup, ReadError> {
    let Some(Idempotency { key, request_digest }) = idempotency else {
        return Ok(IdempotencyLookup::New);
    };
    if !key_is_valid(key) {
        return Ok(IdempotencyLookup::Refused(Refusal::new(
            RefusalKind::Invalid,
            code::INVALID_IDEMPOTENCY_KEY,
            format!("an idempotency key must have 1 to {IDEMPOTENCY_KEY_BYTES_MAX} bytes"),
        )));
    }
    match query::idempotency_record(overlay, &actor.principal, key)? {
        Some(record) if record.expires_at < entry.now => Ok(IdempotencyLookup::New),
        Some(record) if record.request_digest == *request_digest => {
            let outcome = codec::decode(&record.outcome)
                .map_err(|reason| ReadError::Decode { space: Space::Idempotency.name(), reason })?;
            Ok(IdempotencyLookup::Answered { outcome, index: record.index })
        }
        Some(_) => Ok(IdempotencyLookup::Refused(Refusal::new(
            RefusalKind::Conflict,
            code::IDEMPOTENCY_KEY_REUSED,
            "the idempotency key was used for another request; use a new one",
        ))),
        None => Ok(IdempotencyLookup::New),
    }
}

/// Stores a request's result, unless a retry could produce a different one.
pub(super) fn keep(
    overlay: &mut Overlay<'_>,
    entry: &Entry,
    actor: &Actor,
    idempotency: Option<&Idempotency>,
    outcome: &Outcome,
) -> Result<(), ReadError> {
    let Some(Idempotency { key, request_digest }) = idempotency else {
        return Ok(());
    };
    if !is_kept(outcome) || !key_is_valid(key) {
        return Ok(());
    }
    let Some(settings) = query::settings(overlay)? else {
        return Ok(());
    };
    if let Some(expired) = query::idempotency_record(overlay, &actor.principal, key)? {
        let at = expired.expires_at;
        overlay.delete(
            Space::IdempotencyExpiry,
            keys::idempotency_expiry(at, &actor.principal, key),
        )?;
    }
    let expires_at = entry.now.saturating_add(settings.idempotency_retention_ms);
    let record = IdempotencyRecord {
        request_digest: *request_digest,
        outcome: codec::encode(outcome),
        index: entry.index,
        expires_at,
    };
    overlay.put_record(Space::Idempotency, keys::idempotency(&actor.principal, key), &record)?;
    overlay.put(
        Space::IdempotencyExpiry,
        keys::idempotency_expiry(expires_at, &actor.principal, key),
        Vec::new(),
    )
}

/// Purges records that expired at or after `from` and before `now`. Returns the time before which all
/// records have been purged.
pub(super) fn forget_expired(
    overlay: &mut Overlay<'_>,
    from: u64,
    now: u64,
) -> Result<u64, ReadError> {
    let start = Key::new().number(from).into_bytes();
    let end = Key::new().number(now).into_bytes();
    let mut expired: Vec<Vec<u8>> = Vec::new();
    overlay.scan(Space::IdempotencyExpiry, &start, &end, false, &mut |key, _| {
        expired.push(key.to_vec());
        expired.len() < FORGOTTEN_PER_ENTRY_MAX
    })?;
    let mut forgotten_before = now;
    let more_may_follow = expired.len() == FORGOTTEN_PER_ENTRY_MAX;
    for expiry in expired {
        if let Some((time, answer)) = keys::idempotency_of_expiry(&expiry) {
            overlay.delete(Space::Idempotency, answer.to_vec())?;
            if more_may_follow {
                forgotten_before = time;
            }
        }
        overlay.delete(Space::IdempotencyExpiry, expiry)?;
    }
    Ok(forgotten_before)
}

fn key_is_valid(key: &str) -> bool {
    (1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len())
}

/// Whether a result is stored for retries. A temporary rejection isn't, because a retry may succeed. Neither
/// is the rejection of a reused key, which must not overwrite the first request's result.
fn is_kept(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Refused(refusal) => {
            !matches!(refusal.kind, RefusalKind::Unavailable | RefusalKind::Fenced)
                && refusal.code != code::IDEMPOTENCY_KEY_REUSED
        }
        _ => true,
    }
}
