//! The traits that each sink type implements. No method has a default, so a new type must define every rule
//! explicitly.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use peat_gateway_api_types::DeviceRecord;
use peat_gateway_config::Secret;
use peat_gateway_host::live::Live;
use peat_gateway_net::guard::Policy;
use peat_gateway_state::ReadError;
use peat_gateway_state::ids::{AppId, DocumentKey, Epoch, NodeId, OrgId};
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::{JournalEvent, Payload, SinkFilter};

use super::credentials::SinkCredentials;
use super::{Destination, Failure, Invalid, Location};
use crate::location::Locator;

/// A server's host and port.
pub type Server = (String, u16);

/// The rules for one sink type, implemented by its settings.
pub trait Kind {
    /// Returns the first cluster version that has these settings, apart from the API's `options`. It is part of the stored form.
    fn version(&self) -> u16;

    /// Normalizes the settings for storage. Secrets that users commonly embed in settings, such as a password
    /// in a URL, are moved to the credentials.
    fn normalize(&mut self, credentials: &mut Option<SinkCredentials>);

    /// Validates the settings.
    fn check(&self, node: &NodeSettings) -> Result<(), Invalid>;

    /// Returns the credential fields that this sink type accepts, excluding the TLS fields.
    fn credential_fields(&self) -> &'static [&'static str];

    /// Whether certificates in the credentials would be used. If not, they are rejected, so that a plaintext
    /// connection isn't mistaken for an encrypted one.
    fn accepts_certificates(&self) -> bool;

    /// Normalizes and validates credentials. All of their fields must be ones that this sink type accepts.
    fn check_credentials(&self, credentials: &mut SinkCredentials) -> Result<(), Invalid>;

    /// Returns the servers that receive the credentials, each with its transport security settings. If an
    /// update adds an entry, the credentials must be supplied again. Otherwise, anyone who can edit the sink
    /// could have them sent to another server, or in plaintext.
    fn servers(&self) -> BTreeSet<String>;

    /// Returns the servers that these settings name, for the outbound policy. Excludes the platform's default servers.
    fn hosts(&self) -> Vec<Server>;

    /// Describes the request that an attempt sends, for the attempt log. Contains no secrets.
    fn request(&self) -> String;
}

/// Builds the destination for one sink type. Implemented by its settings, in builds with the type's feature.
pub trait Open {
    /// Builds the destination without connecting.
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid>;
}

/// The context for building a destination, besides the sink's settings.
pub struct OpenContext<'o> {
    /// The sink's organization.
    pub org: &'o OrgId,
    /// Identifies the sink and its round. A server that tracks the sink's position stores it under this name,
    /// and therefore accepts events again after a seek.
    pub writer: String,
    /// The sink's decrypted credentials.
    pub credentials: &'o SinkCredentials,
    /// The epoch of the delivering leader.
    pub epoch: Epoch,
    /// The node's configuration.
    pub node: &'o NodeSettings,
    /// The organization's documents, unwrapped and redacted like the sink's events.
    pub documents: Documents,
    /// Set if the sink writes locations.
    pub locate: Option<Locate>,
    /// The rules that `locate` follows.
    pub locator: Option<Arc<Locator>>,
    /// Set if the sink has the option `devices`.
    pub devices: Option<ListDevices>,
    /// The sink's filter. The events and devices that the destination is given have already passed it.
    pub filter: SinkFilter,
    /// Whether one of the organization's formations still exists. Blocks the calling thread.
    pub has_formation: Arc<dyn Fn(&AppId) -> bool + Send + Sync>,
    /// How the sink's events describe their documents.
    pub payload: Payload,
    /// The committed [`Destination::checkpoint`]. It may describe an earlier round or earlier settings of the sink.
    pub checkpoint: Option<String>,
    /// Identifies the history that the sequences belong to. It changes if the cluster is recreated or restored, or the
    /// organization is recreated. `None` if the destination can't be repaired, as outside delivery.
    /// Such a destination must never report a loss.
    pub lineage: Option<String>,
    /// The sequences of the events that the backup of a restored cluster had not delivered, if any remain.
    pub restored_backlog: Option<RangeInclusive<u64>>,
    /// Returns the cluster's current members. `None` outside delivery.
    pub members: Option<Arc<dyn Fn() -> Members + Send + Sync>>,
}

/// A cluster's nodes, as its leader sees them.
pub struct Members {
    /// The cluster's ID.
    pub cluster_id: [u8; 16],
    /// The leader.
    pub own: NodeId,
    /// All members, including the leader.
    pub all: Vec<NodeId>,
}

/// Returns a document's current state as a snapshot or tombstone, or `None` if its formation was deleted.
/// Blocks the calling thread.
pub type Documents =
    Arc<dyn Fn(&AppId, &DocumentKey) -> Result<Option<JournaledEvent>, ReadError> + Send + Sync>;

/// Returns the location of a document from [`Documents`]. Blocks the calling thread.
pub type Locate = Arc<dyn Fn(&JournalEvent) -> Location + Send + Sync>;

/// Returns the devices of a sink's formations, with redacted labels.
pub type ListDevices =
    Arc<dyn Fn() -> BoxFuture<'static, Result<Vec<(AppId, DeviceRecord)>, Failure>> + Send + Sync>;

impl<'o> OpenContext<'o> {
    /// Returns the context for a destination outside delivery, which has no epoch and no documents.
    pub fn standalone(
        org: &'o OrgId,
        credentials: &'o SinkCredentials,
        node: &'o NodeSettings,
    ) -> Self {
        let documents = Arc::new(|_: &AppId, _: &DocumentKey| Ok(None));
        Self {
            org,
            writer: super::file::authors::TEST.to_owned(),
            credentials,
            epoch: Epoch(0),
            node,
            documents,
            locate: None,
            locator: None,
            devices: None,
            filter: SinkFilter::default(),
            has_formation: Arc::new(|_| true),
            payload: Payload::Patches,
            checkpoint: None,
            lineage: None,
            restored_backlog: None,
            members: None,
        }
    }
}

/// The node settings that apply to sinks.
#[derive(Clone, Debug, Default)]
pub struct NodeSettings {
    /// The parent of every file sink's directory, `<org>/<name>`.
    pub file_sink_root: PathBuf,
    /// Default brokers for Kafka sinks (`PEAT_CDC_KAFKA_BROKERS`).
    pub kafka_brokers: Option<String>,
    /// Default server for NATS sinks (`PEAT_CDC_NATS_URL`).
    pub nats_url: Option<String>,
    /// Number of replicas for JetStream streams that the gateway creates. Existing streams are never modified.
    pub nats_stream_replicas: usize,
    /// Whether the NATS ingress is enabled, whose subjects NATS sinks may then not use.
    pub nats_ingress: bool,
    /// Whether webhooks may target loopback and private addresses.
    pub webhook_allow_private: bool,
    /// The proxy for webhook requests (`PEAT_WEBHOOK_PROXY`).
    pub webhook_proxy: Option<Secret>,
    /// The hosts that organizations may reach.
    pub outbound: Live<Policy>,
}
