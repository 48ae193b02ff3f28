//! The JetStream stream and its subjects.
//!
//! A subject can belong to only one stream, and `{org}.*.ctl.>` overlaps with every CDC stream's
//! `{org}.{prefix}.>`. The stream therefore lists each formation.

use std::collections::BTreeSet;
use std::time::Duration;

use async_nats::jetstream::response::Response;
use async_nats::jetstream::stream::{Config, DiscardPolicy, RetentionPolicy, StorageType};
use async_nats::jetstream::{self, Context, ErrorCode};
use serde_json::{Value, json};

use crate::ingress::Ingress;
use crate::ingress::error::Error;

/// The description of the stream that a gateway creates.
const DESCRIPTION: &str = "Control-plane commands for peat-gateway";
/// A stream needs at least one subject. This one can't belong to an organization, because its ID is reserved.
const PLACEHOLDER: &str = "peat._org.ctl.>";
/// Maximum number of unconsumed commands per subject. The stream rejects further ones.
const COMMANDS_PER_SUBJECT_MAX: i64 = 100_000;
/// How long the stream drops messages that repeat a `Nats-Msg-Id`.
const DUPLICATE_WINDOW: Duration = Duration::from_secs(10 * 60);

/// The subjects that the stream captures.
#[derive(Default)]
pub(super) struct Subjects {
    pub(super) captured: BTreeSet<String>,
    /// The log index of the state whose formations the subjects reflect.
    pub(super) index: u64,
}

/// Returns the stream's configuration. It stays JSON, so that an update keeps the settings that the client
/// library doesn't know. A missing stream is created, unless it `existed` a moment ago.
pub(super) async fn open(
    jetstream: &Context,
    Ingress { settings, url, .. }: &Ingress,
    existed: bool,
) -> Result<Value, Error> {
    let name = &settings.stream_name;
    let response = match call(jetstream, "INFO", name, &json!({})).await? {
        // nats-server 2.9 removes a deleted stream's directory last, along with the files of any stream that
        // has taken the name by then. The delay before the next connection lets it finish.
        Err(error) if error.error_code() == ErrorCode::STREAM_NOT_FOUND && existed => {
            return Err(Error::StreamDeleted { name: name.clone() });
        }
        Err(error) if error.error_code() == ErrorCode::STREAM_NOT_FOUND => {
            let config = Config {
                name: name.clone(),
                description: Some(DESCRIPTION.to_owned()),
                subjects: vec![PLACEHOLDER.to_owned()],
                // Acknowledged commands are deleted, along with any token in them.
                retention: RetentionPolicy::WorkQueue,
                storage: StorageType::File,
                num_replicas: usize::try_from(settings.stream_replicas).unwrap_or(1),
                max_messages_per_subject: COMMANDS_PER_SUBJECT_MAX,
                max_bytes: url.max_bytes.unwrap_or(0),
                discard: DiscardPolicy::New,
                discard_new_per_subject: true,
                duplicate_window: DUPLICATE_WINDOW,
                ..Config::default()
            };
            tracing::info!(stream = name, "creating the ingress stream");
            match call(jetstream, "CREATE", name, &json!(config)).await? {
                // The API doesn't reveal the server's limit for the window, but the default stays within it.
                Err(error) if error.error_code() == ErrorCode::STREAM_INVALID_CONFIG => {
                    let config = Config { duplicate_window: Duration::ZERO, ..config };
                    call(jetstream, "CREATE", name, &json!(config)).await?
                }
                response => response,
            }
        }
        response => response,
    };
    response.map_err(Error::nats(&format!("set up the stream {name}")))
}

/// Describes the problem if a limit has shortened the deduplication window of the stream that a gateway created.
pub(super) fn deduplication_problem(config: &Value) -> Option<String> {
    let window = Duration::from_nanos(config["duplicate_window"].as_u64()?);
    let name = config["name"].as_str()?;
    (config["description"] == DESCRIPTION && window < DUPLICATE_WINDOW).then(|| {
        format!(
            "the stream {name} drops duplicates for only {} s, so a command that is sent again later runs twice; raise \
             any duplicate_window limit of the server, and run: nats stream edit {name} --dupe-window {}s",
            window.as_secs(),
            DUPLICATE_WINDOW.as_secs(),
        )
    })
}

/// Returns the subjects in a stream's configuration.
pub(super) fn subjects(config: &Value) -> BTreeSet<String> {
    let listed = config["subjects"].as_array().into_iter().flatten();
    listed.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Replaces the stream's command subjects with `wanted`, except for those that another stream captures. Returns
/// the resulting subjects.
pub(super) async fn update(
    jetstream: &Context,
    config: Value,
    wanted: &BTreeSet<String>,
) -> Result<BTreeSet<String>, Error> {
    let present = subjects(&config);
    let mut captured = present.clone();
    captured.retain(|subject| wanted.contains(subject) || !subject.ends_with(".ctl.>"));
    captured.insert(PLACEHOLDER.to_owned());
    let missing: Vec<&String> = wanted.iter().filter(|one| !captured.contains(*one)).collect();
    let name = config["name"].as_str().unwrap_or_default().to_owned();
    // An overlap fails the whole update, so a failed batch is halved until the subjects at fault remain.
    let mut batches = vec![missing.as_slice()];
    let mut stored = present;
    while let Some(batch) = batches.pop() {
        let mut attempt = captured.clone();
        attempt.extend(batch.iter().map(|subject| (*subject).clone()));
        if attempt == stored {
            continue;
        }
        let mut changed = config.clone();
        changed["subjects"] = json!(attempt);
        match call(jetstream, "UPDATE", &name, &changed).await? {
            Ok(_) => {
                captured = attempt.clone();
                stored = attempt;
            }
            Err(error)
                if error.error_code() == ErrorCode::STREAM_SUBJECT_OVERLAP && !batch.is_empty() =>
            {
                let (first, second) = batch.split_at(batch.len() / 2);
                // For a single subject, `first` is empty and still removes the obsolete subjects.
                batches.extend((batch.len() > 1).then_some(second).into_iter().chain([first]));
            }
            Err(error) => {
                let action = format!("update the stream {name}");
                return Err(Error::Nats { action, cause: error.into() });
            }
        }
    }
    Ok(stored)
}

/// Calls the stream API, and returns the stream's configuration or the server's error.
async fn call(
    jetstream: &Context,
    verb: &str,
    name: &str,
    body: &Value,
) -> Result<Result<Value, jetstream::Error>, Error> {
    match jetstream.request::<_, _, Response<Value>>(format!("STREAM.{verb}.{name}"), body).await {
        Ok(Response::Ok(mut info)) => Ok(Ok(info["config"].take())),
        Ok(Response::Err { error }) => Ok(Err(error)),
        Err(cause) => Err(Error::StreamUnreachable { name: name.to_owned(), cause }),
    }
}
