//! `sink dead-letters`: events that a sink rejected.

use clap::{Args, Subcommand};
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::query::DeadLettersQuery;
use peat_gateway_api_types::{
    Choice, CountView, DiscardBody, LetterView, OpenedLetterView, RedriveBody,
};
use peat_gateway_client::requests;
use peat_gateway_host::clock::unix_ms;

use crate::fields::{columns, field};
use crate::output::{self, Column, Format};
use crate::{Context, Exit, Failure, durations};

/// Subcommands for a sink's dead letters.
#[derive(Subcommand, Debug)]
pub(super) enum Verb {
    /// List a sink's dead letters
    List {
        /// Sink ID or name
        sink: String,
        #[command(flatten)]
        filter: DeadLetterFilter,
    },
    /// Show a dead letter with its event
    Show {
        /// Sink ID or name
        sink: String,
        /// Journal sequence number of the event
        sequence: u64,
    },
    /// Redeliver dead letters, preserving per-document order
    Redrive {
        #[command(flatten)]
        selection: DeadLetterSelection,
    },
    /// Permanently discard dead letters, which unblocks later events for their documents
    Discard {
        #[command(flatten)]
        selection: DeadLetterSelection,
        /// Reason for discarding, recorded in the audit log
        #[arg(long)]
        reason: String,
    },
}

/// Filters for a sink's dead letters.
#[derive(Args, Debug)]
pub(super) struct DeadLetterFilter {
    /// Only dead letters from this formation
    #[arg(long, value_name = "FORMATION")]
    formation: Option<String>,
    /// Only dead letters for the document with this key
    #[arg(long, value_name = "KEY")]
    document: Option<String>,
    /// Only dead letters whose last response from the sink contains this text
    #[arg(long, value_name = "TEXT")]
    response: Option<String>,
    /// Only events that were dead-lettered within this time, such as 2h or 30m
    #[arg(long, value_name = "TIME", value_parser = durations::MILLISECONDS)]
    within: Option<u64>,
}

#[derive(Args, Debug)]
pub(super) struct DeadLetterSelection {
    /// Sink ID or name
    sink: String,
    /// Journal sequence numbers of the dead letters
    sequences: Vec<u64>,
    #[command(flatten)]
    filter: DeadLetterFilter,
    /// Select all of the sink's dead letters
    #[arg(long)]
    all: bool,
    /// Count the selected dead letters without changing anything
    #[arg(long)]
    dry_run: bool,
}

const COLUMNS: &[Column] = columns! { LetterView:
    ("SEQUENCE", sequence),
    ("STATE", state),
    ("FORMATION", app_id),
    ("DOCUMENT", document_id),
    ("ATTEMPTS", attempts),
    ("RESPONSE", answer),
    ("FAILED AT", set_aside_at),
};

/// Additional fields shown for a single dead letter.
const DETAIL_COLUMNS: &[Column] = columns! { OpenedLetterView: ("HEADERS", answer_headers) };

const COUNT_COLUMNS: &[Column] = columns! { CountView: ("DEAD LETTERS", letters) };

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(context: &Context, org: &str, verb: Verb) -> Result<(), Failure> {
    if let Some(formation) = verb.formation() {
        context.warn_unless_formation_exists(org, formation).await?;
    }
    match verb {
        Verb::List { sink, filter } => {
            let query = DeadLettersQuery {
                from: filter.since_ms(),
                app_id: filter.formation,
                document_id: filter.document,
                answer: filter.response,
                ..Default::default()
            };
            context.list_in_order(requests::list_letters(org, sink).query(&query), COLUMNS).await
        }
        Verb::Show { sink, sequence } => {
            let columns = [COLUMNS, DETAIL_COLUMNS].concat();
            let letter =
                context.client.send(requests::get_letter(org, sink, sequence)).await?.into_json();
            let mut text = context.record(&columns, &letter);
            if context.format == Format::Table {
                // The event is a JSON document, so it follows the table.
                let event = output::json(field!(OpenedLetterView: event).json(&letter));
                text.extend(event.lines().map(|line| format!("\n{}", replace_invisible(line))));
                text.push('\n');
            }
            Ok(output::write(&text)?)
        }
        Verb::Redrive { selection } => {
            let body = RedriveBody { which: selection.choice()?, dry_run: selection.dry_run };
            context.show(requests::redrive_letters(org, selection.sink, &body), COUNT_COLUMNS).await
        }
        Verb::Discard { selection, reason } => {
            let body =
                DiscardBody { which: selection.choice()?, reason, dry_run: selection.dry_run };
            context.show(requests::discard_letters(org, selection.sink, &body), COUNT_COLUMNS).await
        }
    }
}

impl Verb {
    fn formation(&self) -> Option<&str> {
        match self {
            Self::Show { .. } => None,
            Self::List { filter, .. } => filter.formation.as_deref(),
            Self::Redrive { selection } | Self::Discard { selection, .. } => {
                selection.filter.formation.as_deref()
            }
        }
    }

    /// Returns the ID or name of the sink.
    pub(super) fn sink(&mut self) -> &mut String {
        match self {
            Self::List { sink, .. } | Self::Show { sink, .. } => sink,
            Self::Redrive { selection } | Self::Discard { selection, .. } => &mut selection.sink,
        }
    }
}

impl DeadLetterFilter {
    /// Returns the Unix time at which `--within` starts.
    fn since_ms(&self) -> Option<u64> {
        self.within.map(|ms| unix_ms().saturating_sub(ms))
    }
}

impl DeadLetterSelection {
    fn choice(&self) -> Result<Choice, Failure> {
        let DeadLetterFilter { formation, document, response, within } = &self.filter;
        let is_filtered = [formation, document, response].into_iter().any(Option::is_some)
            || within.is_some()
            || !self.sequences.is_empty();
        if is_filtered == self.all {
            let text = "select dead letters by sequence number, --document, --formation, --response, --within, or --all";
            return Err(Failure::new(Exit::Usage, text));
        }
        Ok(Choice {
            sequences: self.sequences.clone(),
            app_id: formation.clone(),
            document_id: document.clone(),
            answer: response.clone(),
            from: self.filter.since_ms(),
            until: None,
            all: self.all,
        })
    }
}
