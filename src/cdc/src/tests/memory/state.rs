//! The contents of the in-memory journal, and the commands that change them.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{CursorAdvance, DeadLetterReport, SinkUpdate};
use peat_gateway_state::ids::{Epoch, SinkId};
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{
    CURSOR_RANGES_MAX, Cursor, DeadLetter, DeadLetterState, Images, Sink,
};

#[derive(Default)]
pub(crate) struct State {
    pub(crate) events: Vec<JournaledEvent>,
    pub(crate) last: u64,
    pub(crate) trimmed: u64,
    /// The images of new events.
    pub(crate) images: Option<Images>,
    pub(super) document_sequences: BTreeMap<String, u64>,
    pub(crate) sinks: BTreeMap<SinkId, Sink>,
    pub(crate) cursors: BTreeMap<SinkId, Cursor>,
    pub(crate) credentials: Option<Vec<u8>>,
    /// The sequences that destinations acknowledged; `None` if the test doesn't record them.
    pub(crate) acknowledged: Option<BTreeSet<u64>>,
    /// The dead letters, each with its event.
    pub(crate) dead_letters: BTreeMap<u64, (DeadLetter, JournaledEvent)>,
    pub(crate) retention_ms: u64,
    pub(crate) needs_space: bool,
    /// By how much the cluster's clock is ahead of this machine's, in ms.
    pub(crate) clock_lead_ms: u64,
    pub(crate) clock_gaps: peat_gateway_state::record::Uptime,
    /// The number of rows above which the journal is considered nearly full.
    pub(crate) rows_max: u64,
    /// How many of the next commits fail.
    pub(crate) commit_failures: u32,
    pub(crate) is_fenced: bool,
    /// Whether a sink is deleted just before its worker records that it has opened it.
    pub(crate) deletes_opening_sink: bool,
    pub(crate) commits: u64,
    /// The number of event reads.
    pub(crate) reads: u64,
    /// The sink reports received.
    pub(crate) reports: Vec<SinkUpdate>,
    pub(crate) violations: Vec<String>,
}

impl State {
    pub(super) fn update_dead_letters(&mut self, report: DeadLetterReport) {
        for entry in report.dead_lettered {
            let found = self.events.iter().find(|event| event.sequence == entry.sequence);
            let Some(event) = found.cloned() else {
                self.violations.push(format!("{entry:?} is no longer in the journal"));
                continue;
            };
            let was_attempted = entry.attempts > 0;
            let dead_letter = DeadLetter {
                sequence: entry.sequence,
                app_id: event.event.app_id.clone(),
                document: event.event.document.clone(),
                event_id: event.event.event_id,
                state: if was_attempted { DeadLetterState::Rejected } else { DeadLetterState::Due },
                attempts: entry.attempts,
                answer: entry.answer,
                answer_headers: entry.answer_headers,
                set_aside_at: unix_ms(),
                refused_at: None,
                bytes: 1,
            };
            self.dead_letters.entry(entry.sequence).or_insert((dead_letter, event));
            if let Some(known) = &mut self.acknowledged {
                known.insert(entry.sequence);
            }
        }
        report.delivered.iter().for_each(|sequence| drop(self.dead_letters.remove(sequence)));
        for entry in report.refused {
            if let Some((dead_letter, _)) = self.dead_letters.get_mut(&entry.sequence) {
                dead_letter.state = DeadLetterState::Rejected;
                dead_letter.attempts += entry.attempts;
                dead_letter.answer = entry.answer;
            }
        }
    }

    pub(super) fn advance(&mut self, advance: CursorAdvance, epoch: Epoch) {
        let CursorAdvance { sink_id, acknowledged, ahead, checkpoint, .. } = advance;
        let Some(stored) = self.cursors.get(&sink_id) else { return };
        let mut violations = Vec::new();
        if acknowledged > self.last || ahead.len() > CURSOR_RANGES_MAX {
            violations.push(format!("cursor {acknowledged} with {} ranges", ahead.len()));
        }
        let mut above = acknowledged + 1;
        for (first, last) in &ahead {
            if *first <= above || last < first || *last > self.last {
                violations.push(format!("range {first}..={last} after {above}"));
            }
            above = *last;
        }
        if let Some(known) = &self.acknowledged {
            let filter = &self.sinks[&sink_id].filter;
            let covers = |sequence: u64| {
                sequence <= acknowledged
                    || ahead.iter().any(|(first, last)| (*first..=*last).contains(&sequence))
            };
            for JournaledEvent { sequence, event } in &self.events {
                let is_ours = filter.matches(&event.app_id, &event.document, event.kind);
                if is_ours && covers(*sequence) && !known.contains(sequence) {
                    violations.push(format!("cursor {acknowledged} {ahead:?} passes {sequence}"));
                }
            }
        }
        if acknowledged >= stored.acknowledged {
            let last_failure = stored.last_failure.clone();
            let cursor = Cursor {
                last_failure,
                acknowledged,
                ahead,
                epoch,
                checkpoint,
                ..Cursor::default()
            };
            self.cursors.insert(sink_id, cursor);
        }
        self.violations.extend(violations);
    }
}
