//! Writes each batch in one transaction.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;

use futures_util::TryFutureExt;
use peat_gateway_cluster::causes::chain;
use peat_gateway_state::ReadError;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::EventKind;
use serde_json::{Value, json};
use tokio_postgres::config::SslMode;
use tokio_postgres::{Client, Config, Error};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

use super::config::{PostgresSink, address, user};
use super::tables::Statements;
use crate::sinks::destination::CONNECT_TIMEOUT;
use crate::sinks::session::{Server, with_timeout};
use crate::sinks::tls::Tls;
use crate::sinks::{
    Delivery, Destination, Documents, Failure, FailureClass, Invalid, Open, OpenContext, Receipt,
    TEST_KIND, server_url,
};

const DEFAULT_PORT: u16 = 5432;
/// No more documents are added to a statement once it reaches this size. The rest are written in the same
/// transaction.
const CONTENT_BYTES_MAX: usize = 4 << 20;
/// Begins a transaction. A stalled leader must not block its successor by holding the position lock, and an
/// acknowledged batch must be durable even if the server defaults to asynchronous commit.
const BEGIN: &str = "
    BEGIN ISOLATION LEVEL READ COMMITTED;
    SET LOCAL idle_in_transaction_session_timeout = '60s';
    SET LOCAL statement_timeout = '14s';
    SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'";

struct Database {
    settings: PostgresSink,
    login: Config,
    tls: MakeRustlsConnect,
    org: OrgId,
    writer: String,
    documents: Documents,
}

/// Dropping a connection rolls back its transaction.
struct Connection {
    client: Client,
    statements: Statements,
    _socket: AbortOnDropHandle<Result<(), Error>>,
}

impl Open for PostgresSink {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        let (url, wants_tls) = address(self)?;
        let tls = Tls::read(context.credentials)?;
        let mut login = Config::new();
        login
            .host(server_url::host(&url))
            .port(url.port().unwrap_or(DEFAULT_PORT))
            .user(user(self, context.credentials)?)
            .ssl_mode(if wants_tls || tls.is_configured() {
                SslMode::Require
            } else {
                SslMode::Disable
            })
            .application_name("peat-gateway")
            .connect_timeout(CONNECT_TIMEOUT);
        if let Some(database) = url.path().strip_prefix('/').filter(|name| !name.is_empty()) {
            login.dbname(server_url::decoded(database));
        }
        if let Some(password) = &context.credentials.password {
            login.password(password.expose());
        }
        let database = Database {
            settings: self.clone(),
            login,
            tls: MakeRustlsConnect::new(tls.rustls()),
            org: context.org.clone(),
            writer: context.writer.clone(),
            documents: Arc::clone(&context.documents),
        };
        Ok(database.into_destination())
    }
}

impl Server for Database {
    const BATCH_EVENTS_MAX: usize = 2048;

    type Connection = Connection;

    async fn connect(&self) -> Result<Connection, Failure> {
        let PostgresSink { url, schema } = &self.settings;
        let connected = self.login.connect(self.tls.clone()).await;
        let (client, socket) = connected.map_err(|error| {
            Failure::down(format!("could not connect to {url}: {}", error_message(&error)))
        })?;
        let _socket = AbortOnDropHandle::new(tokio::spawn(socket));
        let statements = Statements::prepare(&client, schema).await.map_err(|error| {
            Failure::down(format!(
                "could not create or use the tables in schema {schema}: {}",
                error_message(&error)
            ))
        })?;
        Ok(Connection { client, statements, _socket })
    }

    async fn write(
        &self,
        connection: &mut Connection,
        batch: &[Delivery],
    ) -> Result<Receipt, Failure> {
        let Connection { client, statements, .. } = &*connection;
        run(client.batch_execute(BEGIN)).await?;
        let position = self.advance_position(connection, 0).await?;
        let new_events: Vec<&Delivery> =
            batch.iter().filter(|event| event.is_letter || event.sequence > position).collect();
        let bodies: Vec<_> =
            new_events.iter().map(|event| String::from_utf8_lossy(&event.body)).collect();
        let added =
            run(client.execute(&statements.events, &[&format!("[{}]", bodies.join(","))])).await?;
        self.write_documents(connection, &new_events).await?;
        if let Some(last) = new_events.iter().rfind(|event| !event.is_letter) {
            self.advance_position(connection, last.sequence).await?;
        }
        run(client.batch_execute("COMMIT")).await?;
        let detail = format!("committed; new rows in {}.events: {added}", self.settings.schema);
        Ok(Receipt::new((batch.len() as u64).saturating_sub(added), detail))
    }
}

impl Database {
    async fn advance_position(
        &self,
        connection: &Connection,
        sequence: u64,
    ) -> Result<u64, Failure> {
        let Connection { client, statements, .. } = connection;
        let row =
            run(client.query_one(&statements.position, &[&self.writer, &sequence.cast_signed()]))
                .await?;
        Ok(row.try_get::<_, i64>(0).map_err(failure)?.try_into().unwrap_or(0))
    }

    /// Updates the rows of the events' documents. With a backlog, each document is loaded once rather than
    /// once per batch.
    async fn write_documents(
        &self,
        connection: &Connection,
        events: &[&Delivery],
    ) -> Result<(), Failure> {
        let Connection { client, statements, .. } = connection;
        let mut newest: BTreeMap<(&str, &str), &Delivery> = BTreeMap::new();
        for event in events.iter().filter(|event| event.kind != TEST_KIND) {
            let known =
                newest.entry((event.app.as_str(), event.document.as_str())).or_insert(event);
            if known.sequence < event.sequence {
                *known = event;
            }
        }
        let named =
            newest.values().map(|event| names(&self.org, event)).collect::<Value>().to_string();
        let rows = run(client.query(&statements.outdated, &[&named])).await?;
        let outdated = rows.iter().filter_map(|row| newest.get(&(row.get(0), row.get(1))));
        let mut outdated: Vec<Delivery> = outdated.map(|event| (*event).clone()).collect();
        while !outdated.is_empty() {
            let (org, documents) = (self.org.clone(), Arc::clone(&self.documents));
            let loading = tokio::task::spawn_blocking(move || {
                (load(&org, &documents, &mut outdated), outdated)
            });
            let contents;
            (contents, outdated) =
                loading.await.map_err(|error| Failure::down(error.to_string()))?;
            let contents = contents.map_err(|error| Failure::down(error.to_string()))?;
            run(client.execute(&statements.contents, &[&contents])).await?;
        }
        run(client.execute(&statements.newest_events, &[&named])).await.map(drop)
    }
}

/// Returns the columns that identify an event and its document.
fn names(org: &OrgId, event: &Delivery) -> Value {
    json!({
        "org_id": org, "app_id": event.app, "document_id": event.document,
        "sequence": event.sequence, "event_id": event.event_id.to_string(),
    })
}

/// Pops events from a list and returns their documents' rows, stopping at [`CONTENT_BYTES_MAX`].
fn load(
    org: &OrgId,
    documents: &Documents,
    events: &mut Vec<Delivery>,
) -> Result<String, ReadError> {
    let (mut rows, mut bytes) = (Vec::new(), 0);
    while bytes < CONTENT_BYTES_MAX
        && let Some(event) = events.pop()
    {
        let Some(state) = State::of(&event, documents)? else { continue };
        bytes += state.content.as_ref().map_or(0, String::len);
        let mut row = names(org, &event);
        row["content_sequence"] = state.sequence.into();
        row["modified_ms"] = state.modified_ms.into();
        row["content"] = state.content.into();
        rows.push(row);
    }
    Ok(Value::from(rows).to_string())
}

/// A document's state as of a given event or later.
struct State {
    sequence: u64,
    modified_ms: u64,
    /// The content as JSON; `None` if the document is deleted.
    content: Option<String>,
}

/// A snapshot's content as raw JSON, so that numbers don't lose precision.
#[derive(serde::Deserialize)]
struct Snapshot {
    patches: Box<serde_json::value::RawValue>,
}

impl State {
    /// Uses a snapshot's content directly. For a change, loads the document, at a cost proportional to the
    /// length of its history.
    fn of(event: &Delivery, documents: &Documents) -> Result<Option<Self>, ReadError> {
        if event.kind == EventKind::Snapshot.word()
            && let Ok(body) = serde_json::from_slice::<Snapshot>(&event.body)
        {
            let content = Some(body.patches.get().to_owned());
            return Ok(Some(Self {
                sequence: event.sequence,
                modified_ms: event.observed_at,
                content,
            }));
        }
        Ok(documents(&event.app, &event.document)?.map(|now| Self {
            sequence: now.sequence.max(event.sequence),
            modified_ms: now.event.observed_at,
            content: (now.event.kind != EventKind::Tombstone)
                .then(|| String::from_utf8_lossy(&now.event.patches).into_owned()),
        }))
    }
}

async fn run<T>(request: impl Future<Output = Result<T, Error>>) -> Result<T, Failure> {
    with_timeout(request.map_err(failure)).await
}

fn failure(error: Error) -> Failure {
    // SQLSTATE classes that are specific to a row: invalid data, a constraint violation, a size limit, or an
    // exception raised by a trigger.
    let class = match error.code().and_then(|state| state.code().get(..2)) {
        Some("22" | "23" | "54" | "P0") => FailureClass::Rejected,
        _ => FailureClass::Down,
    };
    Failure::new(class, format!("could not write: {}", error_message(&error)))
}

/// Returns the server's message without its detail, which quotes the row.
pub(super) fn error_message(error: &Error) -> String {
    match error.as_db_error() {
        Some(error) => format!("{} (SQLSTATE {})", error.message(), error.code().code()),
        None => chain(error),
    }
}
