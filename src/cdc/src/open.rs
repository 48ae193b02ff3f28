//! Builds a sink's destination and renderer from its stored settings and credentials.

use std::collections::BTreeMap;
use std::sync::Arc;

use peat_gateway_mesh::decode::ApplicationKey;
use peat_gateway_state::record::{Cursor, Sink};
use peat_gateway_state::{ReadError, query};
use thiserror::Error;

use super::content;
use super::decoder::Decoder;
use super::journal::{CredentialsError, Journal};
use super::render::Renderer;
use super::sinks::credentials::{DecodeError, SinkCredentials};
use super::sinks::{Destination, Invalid, NodeSettings, OpenContext, SinkType};

/// Everything that is needed to send a sink its events.
pub(crate) struct Opened {
    /// Where the events are sent.
    pub(crate) destination: Arc<dyn Destination>,
    /// Encodes the events.
    pub(crate) renderer: Arc<Renderer>,
}

/// Why a sink could not be opened.
#[derive(Debug, Error)]
pub(crate) enum OpenError {
    /// The replicated state could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The credentials could not be decrypted.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// The credentials could not be decoded.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The settings are invalid for this build.
    #[error(transparent)]
    Invalid(#[from] Invalid),
}

/// Opens a sink for a worker that resumes from `cursor`.
pub(crate) async fn for_delivery<J: Journal>(
    journal: &Arc<J>,
    node: &NodeSettings,
    sink: &Sink,
    cursor: &Cursor,
) -> Result<Opened, OpenError> {
    let lineage = journal.supports_repairs().then(|| journal.lineage(&sink.org_id)).transpose()?;
    open(journal, node, sink, cursor, lineage).await
}

/// Opens a sink beside its worker. Only the worker's destination reports losses.
pub(crate) async fn for_verification<J: Journal>(
    journal: &Arc<J>,
    node: &NodeSettings,
    sink: &Sink,
) -> Result<Opened, OpenError> {
    let cursor = Cursor { checkpoint: None, ..journal.cursor(&sink.org_id, &sink.sink_id)? };
    open(journal, node, sink, &cursor, None).await
}

async fn open<J: Journal>(
    journal: &Arc<J>,
    node: &NodeSettings,
    sink: &Sink,
    cursor: &Cursor,
    lineage: Option<String>,
) -> Result<Opened, OpenError> {
    let credentials = journal.credentials(sink).await?;
    let credentials = credentials.map(|plaintext| SinkCredentials::from_json(&plaintext));
    let credentials = credentials.transpose()?.unwrap_or_default();
    let renderer =
        Arc::new(Renderer::new(sink, &credentials, decoder(journal.as_ref(), sink).await?)?);
    let (reader, preparer, org) = (Arc::clone(journal), Arc::clone(&renderer), sink.org_id.clone());
    let context = OpenContext {
        org: &sink.org_id,
        writer: format!("{}/{}", sink.sink_id, cursor.round.unwrap_or(0)),
        credentials: &credentials,
        epoch: journal.epoch(),
        node,
        documents: Arc::new(move |app, key| {
            let stored = content::document(reader.view().as_ref(), &org, app, key)?;
            Ok(stored.map(|stored| preparer.prepare(&stored)))
        }),
        has_formation: {
            let (reader, org) = (Arc::clone(journal), sink.org_id.clone());
            Arc::new(move |app| {
                !matches!(query::formation(reader.view().as_ref(), &org, app), Ok(None))
            })
        },
        payload: sink.payload.unwrap_or_default(),
        checkpoint: cursor.checkpoint.clone(),
        lineage,
    };
    Ok(Opened { destination: SinkType::read(&sink.sink_type)?.open(&context)?, renderer })
}

async fn decoder<J: Journal>(journal: &J, sink: &Sink) -> Result<Decoder, OpenError> {
    let decoding = journal.decoding(sink)?;
    let mut keys = BTreeMap::new();
    if decoding.decrypt {
        let formations =
            query::formations(journal.view().as_ref(), &sink.org_id, None, usize::MAX)?;
        for app in formations.into_iter().map(|formation| formation.app_id) {
            let key = journal.application_key(&sink.org_id, &app).await?;
            keys.extend(key.and_then(|key| ApplicationKey::new(&key)).map(|key| (app, key)));
        }
    }
    Ok(Decoder::new(decoding, keys))
}
