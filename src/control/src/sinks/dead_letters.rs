//! Lists, redrives and discards dead letters, which are events that a sink's destination rejected.

use peat_gateway_state::audit_text::AuditTarget;
use peat_gateway_state::command::{DiscardDeadLetters, RedriveDeadLetters};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{
    AuditAction, DeadLetter, DeadLetterSelector, DeadLetterState, without_response,
};
use peat_gateway_state::{Command, Outcome, Reader, query};

use super::responses::Responses;
use super::{existing_sink, sink_id};
use crate::access::{Operation, Resource, authorize};
use crate::audit::accesses::AccessLog;
use crate::organizations::journal::{Event, to_event};
use crate::store::Store;
use crate::{Call, Error, Page, Reply, org_id, unexpected};

/// A dead letter together with its event.
#[derive(Clone, Debug, PartialEq)]
pub struct DeadLetterWithEvent {
    /// The dead letter's record, with its state and attempts.
    pub letter: DeadLetter,
    /// The event that a redrive would deliver.
    pub event: Event,
}

/// Lists, redrives and discards dead letters.
#[derive(Clone)]
pub struct DeadLetters {
    store: Store,
    access_log: AccessLog,
}

impl DeadLetters {
    pub(crate) fn new(store: Store, access_log: AccessLog) -> Self {
        Self { store, access_log }
    }

    /// Lists a sink's dead letters that match `choice`, ordered by sequence number, starting after `after`.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn list(
        &self,
        call: &Call,
        ids: (&str, &str),
        choice: &DeadLetterSelector,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Reply<Page<DeadLetter>>, Error> {
        let (org, sink) = ids;
        authorize(&call.caller, Operation::ReadSink, Resource::Organization(org))?;
        let responses = Responses::of(call, org);
        let org = org_id(org)?;
        let sink = sink_id(sink)?;
        let snapshot = self.store.read(call).await?;
        existing_sink(&snapshot, &org, &sink)?;
        // Reading all dead letters is safe, because their number per sink is bounded.
        let mut letters = query::dead_letters(snapshot.reader(), &org, &sink, after, usize::MAX)?;
        // Before the selection, which would otherwise reveal what a response contains.
        for letter in &mut letters {
            responses.filter(&mut letter.answer);
            letter.answer_headers.take_if(|_| !responses.are_visible);
            hide_response_if_deleted(snapshot.reader(), &org, letter)?;
        }
        letters.retain(|letter| choice.matches(letter));
        Ok(Reply { value: Page::cut(letters, limit), index: snapshot.index() })
    }

    /// Returns a dead letter with its event.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(
        &self,
        call: &Call,
        ids: (&str, &str),
        sequence: u64,
    ) -> Result<Reply<DeadLetterWithEvent>, Error> {
        let (org, sink) = ids;
        authorize(&call.caller, Operation::ReadSink, Resource::Organization(org))?;
        // A dead letter exposes a document's content, so the caller must also be allowed to read the journal.
        authorize(&call.caller, Operation::ReadJournal, Resource::Organization(org))?;
        let org = org_id(org)?;
        let sink = sink_id(sink)?;
        let snapshot = self.store.read(call).await?;
        existing_sink(&snapshot, &org, &sink)?;
        let letter = query::dead_letter(snapshot.reader(), &org, &sink, sequence)?;
        let event = query::dead_letter_event(snapshot.reader(), &org, &sink, sequence)?;
        let Some((mut letter, mut event)) = letter.zip(event) else {
            return Err(Error::not_found("dead letter", &sequence.to_string()));
        };
        hide_response_if_deleted(snapshot.reader(), &org, &mut letter)?;
        query::hide_deleted_content(snapshot.reader(), &org, std::slice::from_mut(&mut event))?;
        let document = format!("{}/{}", letter.app_id, letter.document);
        let target = AuditTarget::with_note(&format!("sink/{org}/{sink}/{sequence}"), document);
        self.access_log.record(
            call,
            snapshot.reader(),
            Some(&org),
            AuditAction::ReadDeadLetter,
            target,
        )?;
        let value = DeadLetterWithEvent { letter, event: to_event(&org, event)? };
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Redrives rejected dead letters and returns their number. With `dry_run`, only counts them.
    ///
    /// # Errors
    /// `not_found`, `version_not_enabled`.
    pub async fn redrive(
        &self,
        call: &Call,
        of: (&str, &str),
        choice: DeadLetterSelector,
        dry_run: bool,
    ) -> Result<Reply<u64>, Error> {
        let (org, sink) = of;
        authorize(&call.caller, Operation::UpdateSink, Resource::Organization(org))?;
        if dry_run {
            return self
                .count(call, of, &choice, |letter| letter.state == DeadLetterState::Rejected)
                .await;
        }
        let org_id = org_id(org)?;
        let sink_id = sink_id(sink)?;
        let command = RedriveDeadLetters { org_id, sink_id, choice };
        counted(self.store.propose(call, Command::RedriveDeadLetters(command)).await?)
    }

    /// Permanently discards dead letters and returns their number. With `dry_run`, only counts them.
    ///
    /// # Errors
    /// `not_found`, `invalid_reason`, `version_not_enabled`.
    pub async fn discard(
        &self,
        call: &Call,
        of: (&str, &str),
        choice: DeadLetterSelector,
        reason: String,
        dry_run: bool,
    ) -> Result<Reply<u64>, Error> {
        let (org, sink) = of;
        authorize(&call.caller, Operation::UpdateSink, Resource::Organization(org))?;
        if dry_run {
            return self.count(call, of, &choice, |_| true).await;
        }
        let org_id = org_id(org)?;
        let sink_id = sink_id(sink)?;
        let command = DiscardDeadLetters { org_id, sink_id, choice, reason };
        counted(self.store.propose(call, Command::DiscardDeadLetters(command)).await?)
    }

    async fn count(
        &self,
        call: &Call,
        of: (&str, &str),
        choice: &DeadLetterSelector,
        is_selected: impl Fn(&DeadLetter) -> bool,
    ) -> Result<Reply<u64>, Error> {
        let found = self.list(call, of, choice, None, usize::MAX).await?;
        Ok(found.map(|page| page.items.iter().filter(|letter| is_selected(letter)).count() as u64))
    }
}

fn counted(reply: Reply<Outcome>) -> Result<Reply<u64>, Error> {
    match reply.value {
        Outcome::DeadLetters(value) => Ok(Reply { value, index: reply.index }),
        other => Err(unexpected(&other)),
    }
}

/// A destination's response may quote the document.
fn hide_response_if_deleted(
    reader: &dyn Reader,
    org: &OrgId,
    letter: &mut DeadLetter,
) -> Result<(), Error> {
    if query::is_content_deleted(reader, org, &letter.app_id, letter.sequence)? {
        letter.answer = without_response(&letter.answer).to_owned();
        letter.answer_headers = None;
    }
    Ok(())
}
