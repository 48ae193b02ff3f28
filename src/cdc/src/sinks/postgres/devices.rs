//! Keeps the table `devices` equal to the gateway's inventory. (ADR 0081)
//!
//! ```text
//!   inventory ──► rows ──┐
//!                        ├──► write the rows that differ, delete those that are left over
//!   the table ──► rows ──┘
//! ```
//!
//! Nothing is remembered between two comparisons, so the table recovers from any edit, restore or change of leader.
//! A comparison takes long in a large fleet, so it has a connection and threads of its own, and events don't wait for it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_api_types::DeviceRecord;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::SinkFilter;
use serde_json::{Value, json};
use tokio_postgres::Row;
use tokio_postgres::types::Type;
use tokio_util::task::AbortOnDropHandle;

use super::preparation::Prepared;
use super::sql::{Parameter, Sql, column};
use super::text::Charset;
use crate::sinks::{Failure, ListDevices, OpenContext};

/// The next comparison starts this many times the duration of the last one later, up to the maximum.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Maximum number of rows per statement. The rest are written in the same transaction.
const ROWS_MAX: usize = 5000;

/// Returns each row in the form of [`row`]. `$2` is empty, or the only sink whose rows are read.
const READ: &str = "
    SELECT app_id::text, name::text, sink_id::text, json_build_object(
        'app_id', app_id, 'name', name, 'endpoint_id', endpoint_id, 'ids', ids, 'labels', labels, 'state', state,
        'since_ms', round(date_part('epoch', since) * 1000)::bigint,
        'last_contact_ms', round(date_part('epoch', last_contact) * 1000)::bigint)::text
    FROM {schema}.devices d WHERE org_id = $1 AND $2 IN ('', sink_id) ORDER BY d.app_id, d.name";

const WRITE: &str = "
    INSERT INTO {schema}.devices (org_id, app_id, name, endpoint_id, ids, labels, state, since, last_contact, sink_id)
    SELECT $1, app_id, name, endpoint_id, ids, labels, state, to_timestamp(since_ms / 1000),
           to_timestamp(last_contact_ms / 1000), $3
    FROM jsonb_to_recordset($2::jsonb) AS sent (
        app_id text, name text, endpoint_id text, ids text[], labels jsonb, state text, since_ms float8,
        last_contact_ms float8)
    ON CONFLICT (org_id, app_id, name) DO UPDATE
    SET (endpoint_id, ids, labels, state, since, last_contact, sink_id) =
        (excluded.endpoint_id, excluded.ids, excluded.labels, excluded.state, excluded.since, excluded.last_contact,
         excluded.sink_id)";

/// With the organization as a constant, a planner that expects it to have one row would compare each row with every key.
const DELETE: &str = "
    DELETE FROM {schema}.devices kept USING unnest((SELECT $1), (SELECT $2), (SELECT $3)) AS sent (org_id, app_id, name)
    WHERE (kept.org_id, kept.app_id, kept.name) = (sent.org_id, sent.app_id, sent.name)";

/// Rows by `app_id` and `name`.
type Rows = BTreeMap<(String, String), Value>;

/// Writes one sink's devices. A sink without the option removes the rows that it wrote while it had it.
pub(super) struct DeviceTable {
    org: OrgId,
    sink_id: String,
    list: Option<ListDevices>,
    filter: SinkFilter,
    has_formation: Arc<dyn Fn(&AppId) -> bool + Send + Sync>,
    state: Mutex<State>,
}

struct State {
    /// See [`Prepared::devices`].
    access: Result<(), String>,
    /// The schema as a remedy spells it.
    schema: String,
    /// Why the latest comparison failed.
    warning: Option<String>,
    /// `None` if there is nothing more to do.
    next_at: Option<Instant>,
}

/// What a comparison has to write.
struct Difference {
    /// The `app_id` and `name` of the rows to delete.
    extra: Vec<(String, String)>,
    /// JSON arrays of the rows to write.
    unwritten: Vec<String>,
}

impl DeviceTable {
    pub(super) fn new(context: &OpenContext<'_>) -> Self {
        Self {
            org: context.org.clone(),
            sink_id: context.writer.split('/').next().unwrap_or_default().to_owned(),
            list: context.devices.clone(),
            filter: context.filter.clone(),
            has_formation: Arc::clone(&context.has_formation),
            state: Mutex::new(State {
                access: Ok(()),
                schema: String::new(),
                warning: None,
                next_at: None,
            }),
        }
    }

    fn is_wanted(&self) -> bool {
        self.list.is_some()
    }

    /// Makes a comparison due, after the sink has looked at the tables.
    pub(super) fn reset(&self, tables: &Prepared) {
        *self.state() = State {
            access: tables.devices.clone(),
            schema: tables.schema.clone(),
            warning: None,
            next_at: (self.is_wanted() || tables.devices.is_ok()).then(Instant::now),
        };
    }

    /// Like [`DeviceTable::write`] on a new connection, if a comparison is due. Returns a warning instead of failing, so
    /// that events are still delivered.
    pub(super) async fn check(
        self: &Arc<Self>,
        connect: impl Future<Output = Result<Sql, Failure>>,
        charset: Arc<Charset>,
    ) -> Option<String> {
        let started = Instant::now();
        if self.state().next_at.is_some_and(|at| at <= started) {
            let written = async {
                self.access()?;
                self.write(&connect.await?, charset).await
            };
            let failure = written.await.err();
            let pause = (started.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX);
            let mut state = self.state();
            state.next_at = (self.is_wanted() || failure.is_some()).then(|| started + pause);
            state.warning = failure.map(|failure| {
                format!("the table {}.devices is out of date: {failure}", state.schema)
            });
        }
        self.state().warning.clone()
    }

    /// Brings the table up to date in one transaction, which stays open after a failure.
    pub(super) async fn write(
        self: &Arc<Self>,
        sql: &Sql,
        charset: Arc<Charset>,
    ) -> Result<(), Failure> {
        self.access()?;
        let panicked = |error| Failure::down(format!("could not compare the devices: {error}"));
        let devices = match &self.list {
            Some(list) => {
                AbortOnDropHandle::new(tokio::spawn(list())).await.map_err(panicked)??
            }
            None => Vec::new(),
        };
        let org = self.org.as_str();
        sql.begin().await?;
        sql.script("read devices", "SET LOCAL lock_timeout = '2s'").await?;
        let only = if self.is_wanted() { "" } else { &self.sink_id };
        let held = sql.query("read devices", READ, &[org, only]).await?;
        let this = Arc::clone(self);
        let comparing = tokio::task::spawn_blocking(move || this.compare(devices, &held, &charset));
        let Difference { extra, unwritten } = comparing.await.map_err(panicked)??;
        for rows in extra.chunks(ROWS_MAX) {
            let orgs = vec![org; rows.len()];
            let (apps, names): (Vec<_>, Vec<_>) =
                rows.iter().map(|(app, name)| (app, name)).unzip();
            let parameters: [Parameter<'_>; 3] =
                [(&orgs, Type::TEXT_ARRAY), (&apps, Type::TEXT_ARRAY), (&names, Type::TEXT_ARRAY)];
            sql.execute_typed("delete devices", DELETE, &parameters).await?;
        }
        for rows in &unwritten {
            sql.execute("write devices", WRITE, &[org, rows, &self.sink_id]).await?;
        }
        sql.commit().await
    }

    fn compare(
        &self,
        devices: Vec<(AppId, DeviceRecord)>,
        held: &[Row],
        charset: &Charset,
    ) -> Result<Difference, Failure> {
        let keyed = |(app, device): (AppId, DeviceRecord)| {
            ((app.to_string(), charset.key(&device.name)), row(&app, &device, charset))
        };
        let mut unwritten: Rows = devices.into_iter().map(keyed).collect();
        let mut scope = BTreeMap::new();
        let mut extra = Vec::new();
        for held in held {
            let key: (String, String) = (column(held, 0)?, column(held, 1)?);
            if let Some(wanted) = unwritten.get(&key) {
                if serde_json::from_str::<Value>(column(held, 3)?).is_ok_and(|row| row == *wanted) {
                    unwritten.remove(&key);
                }
                continue;
            }
            let (app, _) = &key;
            let is_own = column::<&str>(held, 2)? == self.sink_id;
            if is_own || *scope.entry(app.clone()).or_insert_with(|| self.answers_for(app)) {
                extra.push(key);
            }
        }
        let unwritten = Vec::from_iter(unwritten.into_values());
        let unwritten = unwritten.chunks(ROWS_MAX).map(|rows| json!(rows).to_string()).collect();
        Ok(Difference { extra, unwritten })
    }

    fn access(&self) -> Result<(), Failure> {
        self.state().access.clone().map_err(Failure::down)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether no other sink can have a reason to keep a row of a formation that this one doesn't list.
    fn answers_for(&self, app: &str) -> bool {
        let app = AppId::from_trusted(app);
        self.filter.has_formation(&app) || !(self.has_formation)(&app)
    }
}

/// Returns a device as the database stores it. Its IDs are escaped like the keys that contain them.
fn row(app: &AppId, device: &DeviceRecord, charset: &Charset) -> Value {
    let labels = json!(device.labels).to_string();
    let labels: Value = serde_json::from_str(&charset.json(&labels)).unwrap_or_default();
    json!({
        "app_id": app,
        "name": charset.key(&device.name),
        "endpoint_id": device.endpoint_id,
        "ids": Vec::from_iter(device.ids.iter().map(|id| charset.key(id))),
        "labels": labels,
        "state": device.state,
        "since_ms": device.since,
        "last_contact_ms": device.last_contact,
    })
}
