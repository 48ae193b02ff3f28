//! Compares the tables with the sink's checkpoint, before every write and periodically, and decides how to repair them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use futures_util::join;
use peat_gateway_state::command::RepairFrom;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::EventKind;

use super::checkpoint::{Checkpoint, DocumentWitness, EventWitness, Incomplete, Witnesses};
use super::document_rows::Event;
use super::lookups::from_document;
use super::positions::{self, Key};
use super::sql::Sql;
use super::takeover::{self, Claim, Past, Remaining, Restored};
use crate::sinks::{Documents, Failure, Loss, OpenContext};

/// After counting another gateway's rows, the sink waits this many times as long before it counts again.
const RECOUNT_DELAY_FACTOR: u32 = 20;

const LOCK_DOCUMENT: &str = concat!("SELECT", from_document!("$2", "$3"), " FOR KEY SHARE");

/// Watches the tables for one sink in one round.
pub(super) struct Monitor {
    org: String,
    writer: String,
    documents: Documents,
    restored: Option<Restored>,
    state: Mutex<State>,
}

struct State {
    checkpoint: Checkpoint,
    past: Past,
    /// A loss is reported until the destination is reopened.
    loss: Option<Failure>,
    /// The number of another gateway's rows, and when to count them again.
    foreign_rows: Option<(Remaining, Instant)>,
    /// The sequences of the events whose transactions haven't committed.
    unwritten: BTreeSet<i64>,
}

/// The findings for tables that have everything that the sink has written.
pub(super) struct Intact {
    checkpoint: Checkpoint,
    /// The position in this round. The checkpoint describes an earlier round until the first write.
    position: i64,
    late: i64,
    has_foreign_rows: bool,
}

impl Intact {
    /// Whether an event gets no row in `events`, because a repair is only passing it.
    pub(super) fn leaves_out(&self, event: &Event<'_>) -> bool {
        !event.delivery.is_dead_letter && event.sequence() <= self.checkpoint.events_kept
    }
}

enum Verdict {
    Intact(Intact),
    /// The tables don't record this lineage.
    Unclaimed,
    /// Rows are missing although `positions` is current, so other sinks may not notice.
    Incomplete(&'static str, Checkpoint),
    /// Likewise, but someone may have deleted them on purpose.
    Doubtful(&'static str, Checkpoint),
    /// The reason, where to resume, and what the tables still have.
    Lost(String, RepairFrom, Checkpoint),
}

/// What a transaction has changed.
#[derive(Clone, Copy)]
pub(super) struct Written {
    pub(super) events: u64,
    pub(super) documents: u64,
}

impl Monitor {
    /// Returns `None` for a destination that can't be repaired.
    pub(super) fn new(context: &OpenContext<'_>, schema: &str) -> Option<Self> {
        let (own, ancestry) = crate::lineage::split(context.lineage.as_ref()?);
        let lineage = positions::token(own);
        let committed = (context.checkpoint.as_ref())
            .and_then(|text| serde_json::from_str::<Checkpoint>(text).ok())
            .filter(|checkpoint| checkpoint.schema == schema);
        let empty = Checkpoint { schema: schema.to_owned(), lineage, ..Checkpoint::default() };
        let (mut checkpoint, past) = match committed {
            Some(checkpoint) if checkpoint.lineage == lineage => (checkpoint, Past::SameLineage),
            // The checkpoint in a backup still says what the tables must have.
            Some(checkpoint) if !checkpoint.is_empty() => {
                (Checkpoint { lineage, ..checkpoint }, Past::OtherLineage)
            }
            _ => (empty, Past::Unknown),
        };
        // A seek is a request to write events again.
        if !checkpoint.writer.is_empty() && checkpoint.writer != context.writer {
            checkpoint.events_kept = 0;
        }
        let state = Mutex::new(State {
            checkpoint,
            past,
            loss: None,
            foreign_rows: None,
            unwritten: BTreeSet::new(),
        });
        let documents = Arc::clone(&context.documents);
        Some(Self {
            org: context.org.to_string(),
            writer: context.writer.clone(),
            documents,
            restored: ancestry.map(Into::into),
            state,
        })
    }

    /// Returns the checkpoint to commit, once the sink has seen the tables.
    pub(super) fn checkpoint(&self) -> Option<String> {
        let state = self.state();
        (state.past == Past::SameLineage).then(|| state.checkpoint.clone())?.encode()
    }

    /// Fails if a loss was found earlier, or if the sink has written to a table that is now missing. The loss is
    /// therefore recorded before the table is recreated.
    pub(super) fn admit(&self, missing_table: Option<&str>) -> Result<(), Failure> {
        let (loss, checkpoint) = {
            let state = self.state();
            (state.loss.clone(), state.checkpoint.clone())
        };
        match (loss, missing_table) {
            (Some(loss), _) => Err(loss),
            (None, Some(table)) if !checkpoint.is_empty() => {
                let reason = format!("the table {}.{table} no longer exists", checkpoint.schema);
                // The tables are looked for in the order events, documents, positions.
                let through = (table != "documents").then_some(checkpoint.witnesses.pruned);
                Err(self.lose(reason, RepairFrom::Origin, self.remainder(&checkpoint, through)))
            }
            (None, _) => Ok(()),
        }
    }

    /// Begins a transaction that excludes the organization's other writers, and fails unless the tables are intact.
    pub(super) async fn begin(&self, sql: &Sql, events: &[Event<'_>]) -> Result<Intact, Failure> {
        let org = self.org.as_str();
        self.state().unwritten.extend(
            events.iter().filter(|event| !event.delivery.is_dead_letter).map(Event::sequence),
        );
        let Checkpoint { lineage, witnesses, .. } = self.state().checkpoint.clone();
        // If a concurrent `DELETE` removed the anchor after the comparison, this batch would put it back.
        let anchor = witnesses.anchor.filter(|anchor| {
            events.iter().any(|event| event.names() == (anchor.app.as_str(), anchor.key.as_str()))
        });
        let lock_anchor = async || match &anchor {
            Some(DocumentWitness { app, key, .. }) => {
                sql.execute("lock a document", LOCK_DOCUMENT, &[org, app, key]).await
            }
            None => Ok(0),
        };
        let generation = [Key::Generation(org)];
        loop {
            let (begun, locked, anchored, verdict) = join!(
                sql.begin(),
                positions::lock(sql, &generation),
                lock_anchor(),
                Box::pin(self.compare(sql))
            );
            match begun.and(locked).and(anchored).and(verdict)? {
                Verdict::Intact(intact) => return Ok(intact),
                Verdict::Unclaimed => {
                    sql.commit().await?;
                    let past = self.state().past;
                    Claim { org, writer: &self.writer, lineage, past, restored: self.restored }
                        .establish(sql)
                        .await?;
                }
                Verdict::Incomplete(table, kept) => {
                    let generation = (Key::Generation(org), positions::random_token());
                    positions::write(sql, &[generation]).await?;
                    sql.commit().await?;
                    let reason = format!(
                        "the table {}.{table} has lost rows that the sink wrote",
                        sql.schema
                    );
                    return Err(self.lose(reason, RepairFrom::Origin, kept));
                }
                Verdict::Doubtful(table, kept) => {
                    let reason = format!(
                        "the table {}.{table} lacks rows that the sink wrote; a repair also restores those that were deleted on purpose",
                        sql.schema
                    );
                    let loss = Loss {
                        needs_decision: true,
                        ..Loss::new(RepairFrom::Origin, kept.encode())
                    };
                    return Err(self.state().loss.insert(Failure::lost(reason, loss)).clone());
                }
                Verdict::Lost(reason, from, kept) => return Err(self.lose(reason, from, kept)),
            }
        }
    }

    /// Advances the position in the transaction that wrote `events`. Returns the checkpoint to [`Monitor::accept`] once
    /// the transaction has committed.
    pub(super) async fn advance(
        &self,
        sql: &Sql,
        intact: Intact,
        events: &[Event<'_>],
        written: Written,
    ) -> Result<Checkpoint, Failure> {
        let Intact { mut checkpoint, position, late, .. } = intact;
        let Some(last) = events.iter().max_by_key(|event| event.sequence()) else {
            return Ok(checkpoint);
        };
        let is_late = written.events + written.documents > 0
            && events
                .iter()
                .any(|event| event.delivery.is_dead_letter || event.sequence() <= position);
        let in_order = events.iter().filter(|event| !event.delivery.is_dead_letter);
        let position = in_order.map(Event::sequence).fold(position, i64::max);
        let late = late + i64::from(is_late);
        let mut values = vec![(Key::Position(&self.writer), position)];
        values.extend(is_late.then_some((Key::Late(&self.writer), late)));
        let (advanced, renewed) = join!(
            positions::write(sql, &values),
            self.renew_witnesses(sql, &mut checkpoint.witnesses, last, written)
        );
        advanced.and(renewed)?;
        // A dead letter that changed nothing must not replace the record of an earlier round.
        if position > 0 || late > 0 {
            checkpoint = Checkpoint { writer: self.writer.clone(), position, late, ..checkpoint };
        }
        Ok(checkpoint)
    }

    /// Replaces the checkpoint, after `written` was committed.
    pub(super) fn accept(&self, checkpoint: Checkpoint, written: &[Event<'_>]) {
        let mut state = self.state();
        for event in written {
            state.unwritten.remove(&event.sequence());
        }
        state.checkpoint = checkpoint;
        state.past = Past::SameLineage;
    }

    /// Fails unless the tables are intact, and returns warnings.
    pub(super) async fn check(&self, sql: &Sql) -> Result<Vec<String>, Failure> {
        // Taking the lock writes to the server's log, so an idle sink takes it only to confirm a finding.
        sql.begin().await?;
        let intact = if let Verdict::Intact(intact) = self.compare(sql).await? {
            intact
        } else {
            sql.commit().await?;
            self.begin(sql, &[]).await?
        };
        sql.commit().await?;
        self.accept(intact.checkpoint, &[]);
        if intact.has_foreign_rows {
            Ok(self.foreign_rows(sql).await?.warnings(&sql.schema))
        } else {
            Ok(Vec::new())
        }
    }

    async fn compare(&self, sql: &Sql) -> Result<Verdict, Failure> {
        let org = self.org.as_str();
        let schema = &sql.schema;
        let mut known = self.state().checkpoint.clone();
        let keys = [
            Key::Lineage(org),
            Key::Retired(org, known.lineage),
            Key::Takeover(org),
            Key::Generation(org),
            Key::Position(&self.writer),
            Key::Late(&self.writer),
            Key::Position(&known.writer),
            Key::Late(&known.writer),
        ];
        let (values, probe) = join!(positions::read(sql, keys), known.witnesses.probe(sql, org));
        let [owner, retired, takeover, generation, position, late, kept_position, kept_late] =
            values?;
        let probe = probe?;
        if owner != known.lineage || retired != 0 {
            return Ok(Verdict::Unclaimed);
        }
        if ![0, takeover::AFTER_RESTORE, known.takeover].contains(&takeover) {
            let reason = format!(
                "the rows in schema {schema} were written by an earlier cluster or organization"
            );
            let kept = Checkpoint { takeover, events_kept: 0, ..known.emptied() };
            return Ok(Verdict::Lost(reason, RepairFrom::Snapshot, kept));
        }
        if known.is_empty() {
            known = Checkpoint { generation, writer: self.writer.clone(), position, late, ..known };
            if !known.is_empty() {
                known.witnesses = match Witnesses::at(sql, org, position).await? {
                    Some(witnesses) => witnesses,
                    None => Witnesses::any(sql, org).await?,
                };
            }
        } else if kept_position < known.position || kept_late < known.late {
            let is_only_tail = kept_late >= known.late && generation == known.generation;
            return self.rolled_back(sql, known, kept_position, is_only_tail).await;
        } else if generation != known.generation {
            let reason = format!("a table in schema {schema} was recreated or has lost rows");
            let through = known.witnesses.check_events(sql, org, &probe).await?;
            return Ok(Verdict::Lost(reason, RepairFrom::Origin, self.remainder(&known, through)));
        } else if let Some(Incomplete { table, events_through, needs_decision }) = known
            .witnesses
            .incomplete_table(sql, org, &probe, &|app, key| self.is_live(app, key))
            .await?
        {
            let verdict = if needs_decision { Verdict::Doubtful } else { Verdict::Incomplete };
            return Ok(verdict(table, self.remainder(&known, events_through)));
        }
        let has_foreign_rows = takeover != 0;
        Ok(Verdict::Intact(Intact { checkpoint: known, position, late, has_foreign_rows }))
    }

    /// Returns the checkpoint from which a repair starts. `events_through` is as in [`Incomplete`].
    fn remainder(&self, known: &Checkpoint, events_through: Option<i64>) -> Checkpoint {
        let mut kept = known.emptied();
        let through = match events_through {
            None => {
                kept.witnesses.event.clone_from(&known.witnesses.event);
                known.position.max(known.events_kept)
            }
            // Events that were written out of order may be lost anywhere below the newest one that is left.
            Some(through) if known.late > 0 => through.min(known.witnesses.pruned),
            Some(through) => through,
        };
        kept.events_kept =
            self.state().unwritten.first().map_or(through, |first| through.min(first - 1));
        kept
    }

    /// Whether the gateway has a document that isn't deleted. Rarely needed, so it reads on this thread.
    fn is_live(&self, app: &str, key: &str) -> bool {
        let found = (self.documents)(&AppId::from_trusted(app), &DocumentKey::from_trusted(key));
        !found.is_ok_and(|found| found.is_none_or(|now| now.event.kind == EventKind::Tombstone))
    }

    /// Resuming at the stored position is enough if nothing below it was written later (`is_only_tail`), and the other
    /// two tables are at least as recent as that position.
    async fn rolled_back(
        &self,
        sql: &Sql,
        known: Checkpoint,
        position: i64,
        is_only_tail: bool,
    ) -> Result<Verdict, Failure> {
        let lost = if position < known.position {
            format!("its position is {position}, but the sink had written up to {}", known.position)
        } else {
            "it lacks events that were delivered out of order".to_owned()
        };
        let reason = format!("schema {} was rolled back: {lost}", sql.schema);
        Ok(match Witnesses::at(sql, &self.org, position).await?.filter(|_| is_only_tail) {
            Some(witnesses) => {
                let from = RepairFrom::After(position.cast_unsigned());
                Verdict::Lost(reason, from, Checkpoint { position, witnesses, ..known })
            }
            None => Verdict::Lost(reason, RepairFrom::Origin, known.emptied()),
        })
    }

    /// Makes the rows of a batch's last event the witnesses. They are looked up, because a trigger may discard them.
    async fn renew_witnesses(
        &self,
        sql: &Sql,
        witnesses: &mut Witnesses,
        last: &Event<'_>,
        written: Written,
    ) -> Result<(), Failure> {
        let app = last.delivery.app.to_string();
        let sequence = last.sequence();
        let document = DocumentWitness { app: app.clone(), key: last.key.clone(), sequence };
        let event = EventWitness {
            app,
            sequence,
            id: last.delivery.event_id.to_string(),
            observed_ms: last.delivery.observed_at.cast_signed(),
            ..EventWitness::default()
        };
        let candidates = Witnesses {
            newest: Some(document.clone()),
            anchor: None,
            event: Some(event.clone()),
            ..Witnesses::default()
        };
        let probe = candidates.probe(sql, &self.org).await?;
        witnesses.documents = probe.documents;
        let is_newer = witnesses.event.as_ref().is_none_or(|old| old.sequence < sequence);
        if probe.has_event && (is_newer || written.events > 0) {
            witnesses.event = Some(EventWitness { table: probe.table, ..event });
        }
        let is_newer = witnesses.newest.as_ref().is_none_or(|old| old.sequence < sequence);
        if probe.newest >= Some(sequence) && (is_newer || written.documents > 0) {
            witnesses.anchor.get_or_insert_with(|| document.clone());
            witnesses.newest = Some(document);
        }
        Ok(())
    }

    async fn foreign_rows(&self, sql: &Sql) -> Result<Remaining, Failure> {
        let counted = self.state().foreign_rows;
        let started = Instant::now();
        if let Some((count, _)) = counted.filter(|(_, next)| started < *next) {
            return Ok(count);
        }
        let count = takeover::remaining_rows(sql, &self.org, self.restored).await?;
        self.state().foreign_rows =
            Some((count, started + started.elapsed() * RECOUNT_DELAY_FACTOR));
        Ok(count)
    }

    fn lose(&self, reason: String, from: RepairFrom, kept: Checkpoint) -> Failure {
        let failure = Failure::lost(reason, Loss::new(from, kept.encode()));
        self.state().loss.insert(failure).clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
