//! `formation application-key` and `sink decode`: reading encrypted and encoded content as JSON.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use peat_gateway_api_types::{
    ApplicationKeyBody, ApplicationKeyView, SecretText, SinkDecoding, SinkSpec,
};
use peat_gateway_client::requests;
use serde_json::json;

use super::confirm::Warnings;
use super::fields::columns;
use super::leading::FormationArgument;
use super::output::Column;
use super::sink::coverage::offer_backfill;
use super::{Context, Failure, peat_node};

#[derive(Subcommand, Debug)]
pub(crate) enum KeyVerb {
    /// Show whether a key is stored, and whether it decrypts the recent documents
    Show {
        #[command(flatten)]
        formation: FormationArgument,
    },
    /// Store the key; nothing is decrypted until a sink or a read opts in
    Set {
        #[command(flatten)]
        formation: FormationArgument,
        /// File with peat-node's PEAT_NODE_ENCRYPTION_KEY, in base64; `-` reads standard input
        #[arg(long, value_name = "FILE")]
        key_file: PathBuf,
    },
    /// Remove the key
    Remove {
        #[command(flatten)]
        formation: FormationArgument,
    },
}

#[derive(Args, Debug)]
pub(crate) struct Decode {
    /// Sink ID or name
    pub(crate) sink: String,
    /// Deliver attachment records and the payloads of peat-node's NATS bridge as JSON
    #[arg(long)]
    records: bool,
    /// Deliver `ENC:v1:` values decrypted, with the application key of their formation
    #[arg(long)]
    decrypt: bool,
    /// Deliver the content as the devices store it
    #[arg(long, conflicts_with_all = ["records", "decrypt"])]
    off: bool,
    /// Keep the options that are omitted, instead of turning them off
    #[arg(long, conflicts_with = "off")]
    merge: bool,
    #[command(flatten)]
    warnings: Warnings,
}

const KEY_COLUMNS: &[Column] = columns! { ApplicationKeyView:
    ("CONFIGURED", configured),
    ("READABLE", readable),
    ("UNREADABLE", unreadable),
};
const DECODING_COLUMNS: &[Column] = columns! { SinkDecoding:
    ("RECORDS", records),
    ("DECRYPT", decrypt),
};

/// Runs a subcommand of `formation application-key`.
///
/// # Errors
/// The key's file can't be read, or the gateway rejects the request or is unreachable.
pub(crate) async fn key(context: &Context, org: &str, verb: KeyVerb) -> Result<(), Failure> {
    let request = match verb {
        KeyVerb::Show { formation } => requests::get_application_key(org, formation.id()),
        KeyVerb::Remove { formation } => {
            return context.execute(requests::delete_application_key(org, formation.id())).await;
        }
        KeyVerb::Set { formation, key_file } => {
            let key = SecretText::new(
                peat_node::read_key("application key", "PEAT_NODE_ENCRYPTION_KEY", &key_file)?
                    .as_str(),
            );
            requests::set_application_key(org, formation.id(), &ApplicationKeyBody::new(key))
        }
    };
    let view = context.client.call(request).await?;
    if view.configured && view.unreadable > 0 {
        let wrong = view.unreadable;
        let all = view.unreadable + view.readable;
        eprintln!(
            "warning: the key doesn't decrypt {wrong} of {all} recent encrypted documents; compare it with the devices' key"
        );
    }
    context.print_record(KEY_COLUMNS, &json!(view))
}

/// Sets a sink's decoding or, without any option, shows it.
///
/// # Errors
/// The gateway rejects the request or is unreachable.
pub(crate) async fn sink(context: &Context, org: &str, decode: &Decode) -> Result<(), Failure> {
    let mut decoding = SinkDecoding::default();
    decoding.records = decode.records;
    decoding.decrypt = decode.decrypt;
    let stored = context.client.send(requests::get_sink_decoding(org, &decode.sink)).await?;
    if !decode.off && decoding == SinkDecoding::default() {
        return context.print_record(DECODING_COLUMNS, stored.json());
    }
    let old = stored.decode()?;
    if decode.merge {
        decoding.records = decoding.records || old.records;
        decoding.decrypt = decoding.decrypt || old.decrypt;
    } else if !decode.off
        && ((old.records && !decoding.records) || (old.decrypt && !decoding.decrypt))
    {
        eprintln!("warning: this turns off the option that it omits; to keep it, add --merge");
    }
    let sink = context.client.call(requests::get_sink(org, &decode.sink)).await?;
    let warnings = decoding_warnings(&SinkSpec::from(&sink), old, decoding);
    decode.warnings.print_and_confirm(&warnings)?;
    context
        .show(requests::set_sink_decoding(org, &decode.sink, &decoding), DECODING_COLUMNS)
        .await?;
    if old == decoding {
        return Ok(());
    }
    let reason = "the destination keeps each document in its old form until the document changes";
    offer_backfill(context, org, &decode.sink, reason, None).await
}

/// Describes what a change of a sink's decoding may expose.
pub(crate) fn decoding_warnings(
    sink: &SinkSpec,
    old: SinkDecoding,
    new: SinkDecoding,
) -> Vec<String> {
    let redact = sink.redact.iter().flat_map(|redact| redact.drop.iter().chain(&redact.hash));
    let kept = sink.options.iter().flat_map(|options| &options.keep_fields);
    let fields: Vec<&str> = redact.chain(kept).map(String::as_str).collect();
    let moves_fields = (old != new && !fields.is_empty()).then(|| {
        format!(
            "changes the layout that the redaction of '{}' applies to; encoded content that may contain these fields \
             is withheld",
            fields.join("', '")
        )
    });
    let decrypts = (new.decrypt && !old.decrypt).then(|| "delivers decrypted content".to_owned());
    decrypts.into_iter().chain(moves_fields).collect()
}
