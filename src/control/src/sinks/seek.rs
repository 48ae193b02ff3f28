//! Moves a sink's cursor, and previews which events that skips or repeats.

use peat_gateway_api_types::{Effect, Impact};
use peat_gateway_auth::service::DryRun;
use peat_gateway_state::command::{SeekSink, SeekTarget};
use peat_gateway_state::query::{self, JournaledEvent};
use peat_gateway_state::record::{Cursor, EventKind, Sink};
use peat_gateway_state::{Command, Reader};

use super::{Sinks, sink, sink_id, snapshot_documents};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply, expiry_time, org_id};

/// How far a time may be ahead of the gateway's clock, in ms, so that a client can name its own present.
const CLOCK_SKEW_MS_MAX: u64 = 5_000;
/// Maximum number of events that a preview compares with the filter, and their total size in bytes. It assumes that
/// the rest pass.
const EXAMINED_EVENTS_MAX: u64 = 10_000;
const EXAMINED_BYTES_MAX: usize = 16 << 20;

/// The position from which a sink resumes after a seek.
#[derive(Clone, Copy, Debug)]
pub enum Seek {
    /// A position that `apply` resolves.
    To(SeekTarget),
    /// The journal's first event that was observed at this Unix time in ms or later.
    Time(u64),
}

impl Sinks {
    /// Sets a sink's cursor.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`, `invalid_position`, `version_not_enabled`.
    pub async fn seek(
        &self,
        call: &Call,
        org: &str,
        id: &str,
        expected_revision: Option<u64>,
        seek: Seek,
    ) -> Result<Reply<Sink>, Error> {
        let command = self.seek_command(call, org, id, expected_revision, seek).await?;
        sink(self.store.propose(call, Command::SeekSink(command)).await?)
    }

    /// Returns the unchanged sink, and what [`Sinks::seek`] would do.
    ///
    /// # Errors
    /// As for the seek.
    pub async fn preview_seek(
        &self,
        call: &Call,
        org: &str,
        id: &str,
        expected_revision: Option<u64>,
        seek: Seek,
    ) -> Result<Reply<(Sink, Vec<Effect>)>, Error> {
        let command = self.seek_command(call, org, id, expected_revision, seek).await?;
        let org = command.org_id.clone();
        let id = command.sink_id.clone();
        let describe = move |run: DryRun<'_>| {
            let sink = query::sink(run.before, &org, &id)?
                .ok_or_else(|| Error::not_found("sink", id.as_str()))?;
            let from = query::cursor(run.before, &org, &id)?.unwrap_or_default();
            let to = query::cursor(&run.after, &org, &id)?.unwrap_or_default();
            let effects = effects(run.before, &sink, &from, &to)?;
            Ok((sink, effects))
        };
        self.store.dry_run(call, Command::SeekSink(command), describe).await
    }

    async fn seek_command(
        &self,
        call: &Call,
        org: &str,
        id: &str,
        expected_revision: Option<u64>,
        seek: Seek,
    ) -> Result<SeekSink, Error> {
        authorize(&call.caller, Operation::UpdateSink, Resource::Organization(org))?;
        let org_id = org_id(org)?;
        let sink_id = sink_id(id)?;
        let to = match seek {
            Seek::To(target) => target,
            Seek::Time(time_ms) => {
                let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
                if time_ms > expiry_time(snapshot.reader())? + CLOCK_SKEW_MS_MAX {
                    let detail = "cannot seek to a time in the future; to skip all undelivered events, seek to the end";
                    return Err(Error::field("invalid_position", "/to", detail));
                }
                SeekTarget::Sequence(query::sequence_at(snapshot.reader(), &org_id, time_ms)?)
            }
        };
        Ok(SeekSink { org_id, sink_id, expected_revision, to })
    }
}

fn effects(
    reader: &dyn Reader,
    sink: &Sink,
    from: &Cursor,
    to: &Cursor,
) -> Result<Vec<Effect>, Error> {
    let mut effects = Vec::new();
    let skipped_through = to.by_content_through.unwrap_or(to.acknowledged);
    let skipped =
        count_events(reader, sink, from.acknowledged, skipped_through, |at| !from.covers(at))?
            .at_most(query::cursor_lag(reader, &sink.org_id, from)?);
    if to.by_content_through.is_some() {
        let what = "Undelivered events that the snapshots replace";
        effects.extend(skipped.effect(Impact::Removed, "events_skipped", what));
        let what = "Documents whose current state is delivered";
        effects.extend(Impact::Changed.on(
            snapshot_documents(reader, sink)?,
            "snapshots_sent",
            what,
        ));
    } else {
        let what = "Undelivered events that are skipped";
        effects.extend(skipped.effect(Impact::Removed, "events_skipped", what));
        let repeated =
            count_events(reader, sink, to.acknowledged, from.highest(), |at| from.covers(at))?
                .at_most(query::cursor_lag(reader, &sink.org_id, to)?);
        let what = "Earlier events that are delivered, even if the destination has them";
        effects.extend(repeated.effect(Impact::Changed, "events_replayed", what));
    }
    let letters = from.letters.map_or(0, |count| count.letters);
    effects.extend(Impact::Kept.on(letters, "dead_letters", "Dead letters"));
    Ok(effects)
}

/// A number of events, which is an upper bound unless all of them were examined.
struct EventCount {
    count: u64,
    is_exact: bool,
}

impl EventCount {
    /// A restore leaves a gap in the sequences, which a cursor's lag leaves out.
    fn at_most(self, lag: u64) -> Self {
        Self { count: self.count.min(lag), ..self }
    }

    fn effect(&self, impact: Impact, code: &str, what: &str) -> Option<Effect> {
        let qualifier = if self.is_exact { "" } else { ", at most" };
        impact.on(self.count, code, format!("{what}{qualifier}"))
    }
}

/// Counts the documents' events after the sequence `after`, up to `through`, that pass a sink's filter and `includes`.
fn count_events(
    reader: &dyn Reader,
    sink: &Sink,
    after: u64,
    through: u64,
    includes: impl Fn(u64) -> bool,
) -> Result<EventCount, Error> {
    let total = through.saturating_sub(after);
    let first_after = after.max(query::journal_bounds(reader, &sink.org_id)?.trimmed);
    let limit = through.saturating_sub(first_after).min(EXAMINED_EVENTS_MAX) as usize;
    let mut events =
        query::journal_events(reader, &sink.org_id, first_after, limit, EXAMINED_BYTES_MAX)?;
    events.retain(|one| one.sequence <= through);
    let passes = |JournaledEvent { sequence, event }: &&JournaledEvent| {
        includes(*sequence)
            && event.kind != EventKind::Presence
            && sink.filter.matches(&event.app_id, &event.document, event.kind)
    };
    let unexamined = total.saturating_sub(events.len() as u64);
    let count = events.iter().filter(passes).count() as u64 + unexamined;
    Ok(EventCount { count, is_exact: unexamined == 0 })
}
