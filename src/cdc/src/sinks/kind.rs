//! The traits that each kind of sink implements. No rule has a default, so a new kind must decide
//! every rule.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use peat_gateway_config::Secret;
use peat_gateway_state::ids::{AppId, DocumentKey, Epoch, OrgId};
use peat_gateway_state::query::JournalledEvent;
use thiserror::Error;

use super::Destination;
use super::credentials::SinkCredentials;

/// The rules of one kind of sink, implemented by its settings.
pub trait Kind {
    /// Returns the cluster version from which on every node understands these settings.
    fn version(&self) -> u16;

    /// Brings the settings into the form in which they are stored. A secret that people write into them by habit, such as
    /// the password in a URL, moves to the credentials.
    fn tidy(&mut self, credentials: &mut Option<SinkCredentials>);

    /// Checks the settings.
    fn check(&self, node: &NodeSettings) -> Result<(), Invalid>;

    /// Returns the fields of the credentials that this kind takes, without the TLS fields.
    fn credential_fields(&self) -> &'static [&'static str];

    /// Whether certificates in the credentials would be used. Else they are refused, so that nobody takes a plain connection
    /// for an encrypted one.
    fn takes_certificates(&self) -> bool;

    /// Tidies and checks credentials whose fields are all among this kind's.
    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid>;

    /// Returns the servers that get the credentials, each with what protects them on the way. A
    /// sink that gains an entry must be given its credentials again: otherwise an editor of the
    /// sink could have them sent to another server, or in clear.
    fn servers(&self) -> BTreeSet<String>;

    /// Says what an attempt asks of the destination, for the list of attempts. Holds no secret.
    fn request(&self) -> String;
}

/// Builds the destination of one kind; implemented by its settings, in builds with the kind's feature.
pub trait Open {
    /// Builds the destination without connecting.
    fn open(&self, opening: &Opening<'_>) -> Result<Arc<dyn Destination>, Invalid>;
}

/// The context for building a destination, besides the sink's settings.
pub struct Opening<'o> {
    /// The sink's organisation.
    pub org: &'o OrgId,
    /// Names the sink and its round. A server that remembers how far a sink got does so under this name, and therefore takes
    /// events again after a seek.
    pub writer: String,
    /// The sink's credentials, opened.
    pub credentials: &'o SinkCredentials,
    /// The epoch of the delivering leader.
    pub epoch: Epoch,
    /// The node's configuration.
    pub node: &'o NodeSettings,
    /// The organisation's documents.
    pub documents: Documents,
}

/// Returns a document as it is now, as a snapshot or a tombstone; `None` where its formation is gone. Blocks.
pub type Documents =
    Arc<dyn Fn(&AppId, &DocumentKey) -> Result<Option<JournalledEvent>, String> + Send + Sync>;

impl<'o> Opening<'o> {
    /// Returns the context for a destination outside delivery, which has no epoch and no documents.
    pub fn for_trial(
        org: &'o OrgId,
        credentials: &'o SinkCredentials,
        node: &'o NodeSettings,
    ) -> Self {
        let (writer, documents) =
            ("test".to_owned(), Arc::new(|_: &AppId, _: &DocumentKey| Ok(None)));
        Self { org, writer, credentials, epoch: Epoch(0), node, documents }
    }
}

/// The part of the node's configuration that concerns sinks.
#[derive(Clone, Debug, Default)]
pub struct NodeSettings {
    /// The parent of every file sink's directory, `<org>/<name>`.
    pub file_sink_root: PathBuf,
    /// The brokers of Kafka sinks that name none (`PEAT_CDC_KAFKA_BROKERS`).
    pub kafka_brokers: Option<String>,
    /// The server of NATS sinks that name none (`PEAT_CDC_NATS_URL`).
    pub nats_url: Option<String>,
    /// Replicas of a JetStream stream that delivery creates; an existing stream is never changed.
    pub nats_stream_replicas: usize,
    /// Whether webhooks may go to loopback and private addresses.
    pub webhook_allow_private: bool,
    /// The proxy that webhooks go through (`PEAT_WEBHOOK_PROXY`).
    pub webhook_proxy: Option<Secret>,
}

/// A setting or a credential can't be used.
#[derive(Debug, Error)]
#[error("{why}")]
pub struct Invalid {
    /// The field's name in the API; empty where no single field is at fault.
    pub field: &'static str,
    /// What is wrong and what to do; never shows a secret.
    pub why: String,
}

impl Invalid {
    /// Builds the error from a whole sentence.
    pub fn new(field: &'static str, why: impl Into<String>) -> Self {
        Self { field, why: why.into() }
    }

    /// Builds the error from a sentence whose subject is the field.
    pub fn of(field: &'static str, predicate: &str) -> Self {
        Self::new(field, format!("{field} {predicate}"))
    }
}

/// Refuses a number that is given and lies outside a range.
pub(super) fn check_range(
    field: &'static str,
    given: Option<u64>,
    range: RangeInclusive<u64>,
) -> Result<(), Invalid> {
    match given.filter(|number| !range.contains(number)) {
        Some(number) => Err(Invalid::of(
            field,
            &format!("must be {} to {}, not {number}", range.start(), range.end()),
        )),
        None => Ok(()),
    }
}
