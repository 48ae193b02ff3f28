//! `sink dead-letters`: events that a sink rejected.

use std::time::{SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use reqwest::Method;
use serde_json::{Map, Value, json};

use crate::output::Column;
use crate::{Call, Exit, Failure, amount, connection, output};

/// Subcommands for a sink's dead letters.
#[derive(Subcommand, Debug)]
pub(super) enum Verb {
    /// List a sink's dead letters
    List {
        /// Sink ID
        sink: String,
        #[command(flatten)]
        which: DeadLetterFilter,
    },
    /// Show a dead letter with its event
    Show {
        /// Sink ID
        sink: String,
        /// Journal sequence number of the event
        sequence: u64,
    },
    /// Redeliver dead letters, preserving per-document order
    Redrive {
        #[command(flatten)]
        chosen: DeadLetterSelection,
    },
    /// Permanently discard dead letters, which unblocks later events for their documents
    Discard {
        #[command(flatten)]
        chosen: DeadLetterSelection,
        /// Reason for discarding, recorded in the audit log
        #[arg(long)]
        reason: String,
    },
}

/// Filters for a sink's dead letters.
#[derive(Args, Debug)]
pub(super) struct DeadLetterFilter {
    /// Only dead letters from this formation
    #[arg(long, value_name = "APP")]
    formation: Option<String>,
    /// Only dead letters for the document with this key
    #[arg(long, value_name = "KEY")]
    document: Option<String>,
    /// Only dead letters whose last response from the sink contains this text
    #[arg(long, alias = "answer", value_name = "TEXT")]
    response: Option<String>,
    /// Only events that were dead-lettered within this time, such as 2h or 30m
    #[arg(long, value_name = "TIME", value_parser = amount::milliseconds)]
    within: Option<u64>,
}

#[derive(Args, Debug)]
pub(super) struct DeadLetterSelection {
    /// Sink ID
    sink: String,
    /// Journal sequence numbers of the dead letters
    sequences: Vec<u64>,
    #[command(flatten)]
    which: DeadLetterFilter,
    /// Select all of the sink's dead letters
    #[arg(long)]
    all: bool,
    /// Count the selected dead letters without changing anything
    #[arg(long)]
    dry_run: bool,
}

const COLUMNS: &[Column] = &[
    ("SEQUENCE", "/sequence"),
    ("STATE", "/state"),
    ("FORMATION", "/app_id"),
    ("DOCUMENT", "/document_id"),
    ("ATTEMPTS", "/attempts"),
    ("RESPONSE", "/answer"),
    ("FAILED AT", "/set_aside_at"),
];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(
    session: &connection::Session,
    org: &str,
    verb: Verb,
) -> Result<(), Failure> {
    let of = |sink: &str, rest: &[&str]| {
        let path = [&["orgs", org, "sinks", sink, "dead-letters"][..], rest].concat();
        path.into_iter().map(str::to_owned).collect::<Vec<_>>()
    };
    let call = |method, path: Vec<String>| {
        Call::new(method, &path.iter().map(String::as_str).collect::<Vec<_>>())
    };
    match verb {
        Verb::List { sink, which } => {
            let mut list = call(Method::GET, of(&sink, &[]));
            for (name, value) in which.given() {
                let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
                list = list.query(&name, value);
            }
            let letters = session.client.list(list).await?;
            Ok(output::write(&session.rows(COLUMNS, &letters))?)
        }
        Verb::Show { sink, sequence } => {
            let show = call(Method::GET, of(&sink, &[&sequence.to_string()]));
            let letter = session.client.call(show).await?.body;
            let columns =
                [COLUMNS, &[("HEADERS", "/answer_headers"), ("EVENT", "/event")]].concat();
            Ok(output::write(&session.record(&columns, &letter))?)
        }
        Verb::Redrive { chosen } => {
            let order = call(Method::POST, of(&chosen.sink, &["redrive"]));
            let body = json!({ "which": chosen.which()?, "dry_run": chosen.dry_run });
            count(session, order.body(body)).await
        }
        Verb::Discard { chosen, reason } => {
            let order = call(Method::POST, of(&chosen.sink, &["discard"]));
            let (which, dry_run) = (chosen.which()?, chosen.dry_run);
            let body = json!({ "which": which, "reason": reason, "dry_run": dry_run });
            count(session, order.body(body)).await
        }
    }
}

async fn count(session: &connection::Session, call: Call) -> Result<(), Failure> {
    let counted = session.client.call(call).await?.body;
    Ok(output::write(&session.record(&[("DEAD LETTERS", "/letters")], &counted))?)
}

impl DeadLetterFilter {
    /// Returns the specified filters, keyed by their API names.
    fn given(&self) -> Map<String, Value> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now_ms = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        let text = |text: &Option<String>| text.as_deref().map(Value::from);
        let given = [
            ("app_id", text(&self.formation)),
            ("document_id", text(&self.document)),
            ("answer", text(&self.response)),
            ("from", self.within.map(|ms| now_ms.saturating_sub(ms).into())),
        ];
        given.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
    }
}

impl DeadLetterSelection {
    fn which(&self) -> Result<Value, Failure> {
        let mut which = self.which.given();
        if !self.sequences.is_empty() {
            which.insert("sequences".into(), self.sequences.clone().into());
        }
        if which.is_empty() != self.all {
            let text = "select dead letters by sequence number, --document, --formation, --response, --within, or --all";
            return Err(Failure::new(Exit::Usage, text));
        }
        if self.all {
            which.insert("all".into(), true.into());
        }
        Ok(which.into())
    }
}

#[cfg(test)]
mod tests {
    use crate::tests::parse;

    #[test]
    fn response_filter_also_has_its_old_name() {
        for flag in ["--response", "--answer"] {
            let command = parse(&format!("sink dead-letters list s {flag} 422"));
            assert!(format!("{command:?}").contains(r#"response: Some("422")"#), "{flag}");
        }
    }
}
