//! Builds a sink's destination and renderer from its stored settings and credentials.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use peat_gateway_mesh::decode::ApplicationKey;
use peat_gateway_state::command::CoverageUpdate;
use peat_gateway_state::record::{Cursor, Sink};
use peat_gateway_state::{ReadError, query};
use thiserror::Error;

use super::decoder::Decoder;
use super::erasures::due_erasures;
use super::journal::{BlockingReadError, CredentialsError, Journal, WorkError, read_blocking};
use super::location::Locator;
use super::render::Renderer;
use super::sinks::credentials::{DecodeError, SinkCredentials};
use super::sinks::{Destination, Invalid, Locate, NodeSettings, OpenContext, Settings, Target};
use super::snapshot::LiveSnapshots;
use super::{coverage, inventory};
use peat_gateway_state::Reader;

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
    /// The erasures could not be read.
    #[error(transparent)]
    Erasures(#[from] BlockingReadError),
    /// The credentials could not be decrypted.
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    /// The credentials could not be decoded.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The settings are invalid for this build.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The change of the settings could not be recorded.
    #[error(transparent)]
    Record(#[from] WorkError),
}

/// Opens a sink for a worker that resumes from `cursor`.
pub(crate) async fn for_delivery<J: Journal>(
    journal: &Arc<J>,
    node: &NodeSettings,
    sink: &Sink,
    cursor: &Cursor,
) -> Result<Opened, OpenError> {
    let lineage = Some(journal.lineage(&sink.org_id)?);
    open(journal, node, sink, true, cursor, lineage).await
}

/// Opens a sink beside its worker. Only the worker's destination reports losses.
pub(crate) async fn for_verification<J: Journal>(
    journal: &Arc<J>,
    node: &NodeSettings,
    sink: &Sink,
) -> Result<Opened, OpenError> {
    let cursor = Cursor { checkpoint: None, ..journal.cursor(&sink.org_id, &sink.sink_id)? };
    open(journal, node, sink, false, &cursor, None).await
}

async fn open<J: Journal>(
    journal: &Arc<J>,
    node: &NodeSettings,
    sink: &Sink,
    is_for_worker: bool,
    cursor: &Cursor,
    lineage: Option<String>,
) -> Result<Opened, OpenError> {
    let credentials = journal.credentials(sink).await?;
    let credentials = credentials.map(|plaintext| SinkCredentials::from_json(&plaintext));
    let credentials = credentials.transpose()?.unwrap_or_default();
    let mut settings = Settings::read(&sink.sink_type)?;
    let decoder = decoder(journal.as_ref(), sink).await?;
    let format = coverage::format_fingerprint(sink, &settings, &credentials, decoder.fingerprint);
    let mut renderer = Renderer::new(sink, &credentials, decoder)?;
    if let Some(mut recorded) = journal.coverage(sink)? {
        let mut opening = settings.opening(sink, cursor);
        opening.format = Some(format);
        let is_recorded = (recorded.destination, recorded.format, &recorded.filter)
            == (Some(opening.destination), opening.format, &sink.filter);
        let has_period = opening.location.is_none_or(|location| {
            recorded.periods.as_ref().is_some_and(|all| all.is_open_with(location, &sink.filter))
        });
        if is_for_worker && !(is_recorded && has_period) {
            journal.report_coverage(sink, CoverageUpdate::Opened(opening)).await?;
            recorded = journal.coverage(sink)?.unwrap_or(recorded);
        }
        renderer.deleted = query::deleted_content(journal.view().as_ref(), &sink.org_id)?;
        renderer.reformatted_through = recorded.reformatted_through;
        if is_for_worker {
            let sink = sink.clone();
            let due = read_blocking(journal, move |journal| due_erasures(&*journal.view(), &sink));
            renderer.erasures = due.await?.into_keys().collect();
        }
    }
    renderer.predates_reasons = !settings.has_options() && journal.predates_version_9(sink)?;
    if settings.http_server().is_some() {
        settings.keep_route(journal.view().as_ref(), sink)?;
    }
    let restored_backlog = match settings.target {
        Target::Kafka(_) if lineage.is_some() => {
            restored_backlog(journal.view().as_ref(), sink, cursor)?
        }
        _ => None,
    };
    if settings.writes_locations(sink) {
        let reader = Arc::clone(journal);
        let locator = Locator::new(sink.org_id.clone(), move || reader.view(), journal.changes());
        renderer.locator = Some(Arc::new(locator));
    }
    let devices = if settings.events.devices {
        inventory::for_sink(journal, sink, &credentials)?
    } else {
        None
    };
    let renderer = Arc::new(renderer);
    let reader = Arc::clone(journal);
    let preparer = Arc::clone(&renderer);
    let live = LiveSnapshots::new(journal.sink_cache(), sink.org_id.clone());
    let context = OpenContext {
        org: &sink.org_id,
        writer: format!("{}/{}", sink.sink_id, cursor.round.unwrap_or(0)),
        credentials: &credentials,
        epoch: journal.epoch(),
        node,
        documents: Arc::new(move |app, key| {
            let stored = live.document(reader.view().as_ref(), app, key)?;
            Ok(stored.map(|stored| preparer.prepare(&stored)))
        }),
        locate: locate(&renderer),
        locator: renderer.locator.clone(),
        devices,
        filter: sink.filter.clone(),
        has_formation: {
            let reader = Arc::clone(journal);
            let org = sink.org_id.clone();
            Arc::new(move |app| {
                !matches!(query::formation(reader.view().as_ref(), &org, app), Ok(None))
            })
        },
        payload: sink.payload.unwrap_or_default(),
        checkpoint: cursor.checkpoint.clone(),
        lineage,
        restored_backlog,
        members: journal.members(),
    };
    Ok(Opened { destination: settings.open(&context)?, renderer })
}

fn locate(renderer: &Arc<Renderer>) -> Option<Locate> {
    renderer.locator.as_ref()?;
    let renderer = Arc::clone(renderer);
    Some(Arc::new(move |event| renderer.location(event)))
}

/// Returns the events that a sink had not delivered at the backup, and still has not.
fn restored_backlog(
    view: &dyn Reader,
    sink: &Sink,
    cursor: &Cursor,
) -> Result<Option<RangeInclusive<u64>>, ReadError> {
    let is_restored =
        query::origin(view)?.is_some_and(|origin| sink.created_at < origin.restored_at);
    let head = query::restored_head(view, &sink.org_id)?;
    let head = head.filter(|head| is_restored && cursor.acknowledged < *head);
    Ok(head.map(|head| cursor.acknowledged + 1..=head))
}

async fn decoder<J: Journal>(journal: &J, sink: &Sink) -> Result<Decoder, OpenError> {
    let decoding = journal.decoding(sink)?;
    let mut keys = BTreeMap::new();
    let mut inputs = Decoder::fingerprint_of(decoding);
    if decoding.decrypt {
        let formations =
            query::formations(journal.view().as_ref(), &sink.org_id, None, usize::MAX)?;
        for app in formations.into_iter().map(|formation| formation.app_id) {
            let key = journal.application_key(&sink.org_id, &app).await?;
            key.iter().for_each(|key| inputs.update(key.as_slice()));
            keys.extend(key.and_then(|key| ApplicationKey::new(&key)).map(|key| (app, key)));
        }
    }
    Ok(Decoder::new(decoding, keys, inputs.finish()))
}
