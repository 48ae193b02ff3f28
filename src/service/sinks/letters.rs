//! Dead letters: events that a sink's destination refused, seen, delivered again and given up.

use peat_gateway_state::command::{DiscardLetters, RedriveLetters};
use peat_gateway_state::record::{DeadLetter, LetterChoice, LetterState};
use peat_gateway_state::{Command, Outcome, query};

use super::{existing_sink, sink_id};
use crate::service::access::{Operation, authorize};
use crate::service::journal::{Event, shown};
use crate::service::{Call, Error, Page, Reply, Service, org_id, unexpected};

/// A dead letter with what the sink is to get.
#[derive(Clone, Debug, PartialEq)]
pub struct OpenedLetter {
    /// The letter.
    pub letter: DeadLetter,
    /// Its event.
    pub event: Event,
}

impl Service {
    /// Returns a sink's dead letters by sequence, those that are meant and come after `after`.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn letters(
        &self,
        call: &Call,
        (org, sink): (&str, &str),
        choice: &LetterChoice,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Reply<Page<DeadLetter>>, Error> {
        authorize(call.principal, Operation::ReadSink)?;
        let (org, sink) = (org_id(org)?, sink_id(sink)?);
        let snapshot = self.read(call).await?;
        existing_sink(&snapshot, &org, &sink)?;
        // A sink has a limited number of them.
        let mut letters = query::letters(snapshot.reader(), &org, &sink, after, usize::MAX)?;
        letters.retain(|letter| choice.matches(letter));
        Ok(Reply { value: Page::cut(letters, limit), index: snapshot.index() })
    }

    /// Returns a dead letter with its event.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn letter(
        &self,
        call: &Call,
        (org, sink): (&str, &str),
        sequence: u64,
    ) -> Result<Reply<OpenedLetter>, Error> {
        authorize(call.principal, Operation::ReadSink)?;
        // It shows what a document holds.
        authorize(call.principal, Operation::ReadJournal)?;
        let (org, sink) = (org_id(org)?, sink_id(sink)?);
        let snapshot = self.read(call).await?;
        existing_sink(&snapshot, &org, &sink)?;
        let letter = query::letter(snapshot.reader(), &org, &sink, sequence)?;
        let event = query::letter_event(snapshot.reader(), &org, &sink, sequence)?;
        let Some((letter, event)) = letter.zip(event) else {
            return Err(Error::not_found("dead letter", &sequence.to_string()));
        };
        let value = OpenedLetter { letter, event: shown(&org, event)? };
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Has refused letters delivered again, and returns how many; with `dry_run` it only counts them.
    ///
    /// # Errors
    /// `not_found`, `version_not_enabled`.
    pub async fn redrive_letters(
        &self,
        call: &Call,
        of: (&str, &str),
        choice: LetterChoice,
        dry_run: bool,
    ) -> Result<Reply<u64>, Error> {
        authorize(call.principal, Operation::UpdateSink)?;
        if dry_run {
            return self
                .count(call, of, &choice, |letter| letter.state == LetterState::Refused)
                .await;
        }
        let (org_id, sink_id) = (org_id(of.0)?, sink_id(of.1)?);
        let command = RedriveLetters { org_id, sink_id, choice };
        counted(self.propose(call, Command::RedriveLetters(command)).await?)
    }

    /// Gives letters up for good, and returns how many; with `dry_run` it only counts them.
    ///
    /// # Errors
    /// `not_found`, `invalid_reason`, `version_not_enabled`.
    pub async fn discard_letters(
        &self,
        call: &Call,
        of: (&str, &str),
        choice: LetterChoice,
        reason: String,
        dry_run: bool,
    ) -> Result<Reply<u64>, Error> {
        authorize(call.principal, Operation::UpdateSink)?;
        if dry_run {
            return self.count(call, of, &choice, |_| true).await;
        }
        let (org_id, sink_id) = (org_id(of.0)?, sink_id(of.1)?);
        let command = DiscardLetters { org_id, sink_id, choice, reason };
        counted(self.propose(call, Command::DiscardLetters(command)).await?)
    }

    async fn count(
        &self,
        call: &Call,
        of: (&str, &str),
        choice: &LetterChoice,
        is_meant: impl Fn(&DeadLetter) -> bool,
    ) -> Result<Reply<u64>, Error> {
        let found = self.letters(call, of, choice, None, usize::MAX).await?;
        Ok(found.map(|page| page.items.iter().filter(|letter| is_meant(letter)).count() as u64))
    }
}

fn counted(reply: Reply<Outcome>) -> Result<Reply<u64>, Error> {
    match reply.value {
        Outcome::Letters(value) => Ok(Reply { value, index: reply.index }),
        other => Err(unexpected(&other)),
    }
}
