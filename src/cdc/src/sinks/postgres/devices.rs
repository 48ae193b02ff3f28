//! Keeps the table `devices` equal to the gateway's inventory. (ADR 0081)
//!
//! ```text
//!   inventory ──► rows ──┐
//!                        ├──► write the rows that differ, delete those that are left over
//!   the table ──► rows ──┘
//! ```
//!
//! Nothing is remembered between two comparisons, so the table recovers from any edit, restore or change of leader.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peat_gateway_api_types::DeviceRecord;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::SinkFilter;
use serde_json::{Value, json};

use super::preparation::Prepared;
use super::sql::{Sql, column, outage};
use super::text::Charset;
use crate::sinks::{Failure, ListDevices, OpenContext};

/// Events wait during a comparison, so the next one starts this many times its duration later, up to the maximum.
const PAUSE_FACTOR: u32 = 20;
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Maximum number of rows per statement. The rest are written in the same transaction.
const ROWS_MAX: usize = 5000;

/// Returns each row in the form of [`row`]. `$2` is empty, or the only sink whose rows are read.
const READ: &str = "
    SELECT app_id::text, name::text, sink_id::text, json_build_object(
        'app_id', app_id, 'name', name, 'endpoint_id', endpoint_id, 'ids', ids, 'labels', labels, 'state', state,
        'since_ms', round(extract(epoch FROM since) * 1000)::bigint,
        'last_contact_ms', round(extract(epoch FROM last_contact) * 1000)::bigint)::text
    FROM {schema}.devices WHERE org_id = $1 AND $2 IN ('', sink_id)";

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

const DELETE: &str = "
    DELETE FROM {schema}.devices kept USING jsonb_to_recordset($2::jsonb) AS sent (app_id text, name text)
    WHERE (kept.org_id, kept.app_id, kept.name) = ($1, sent.app_id, sent.name)";

/// Rows by `app_id` and `name`.
type Rows = BTreeMap<(String, String), Value>;

/// Writes one sink's devices. A sink without the option removes the rows that it wrote while it had it.
pub(super) struct DeviceTable {
    org: OrgId,
    sink_id: String,
    list: Option<ListDevices>,
    filter: SinkFilter,
    has_formation: Arc<dyn Fn(&AppId) -> bool + Send + Sync>,
}

/// The outcome of a connection's latest comparison.
pub(super) struct Compared {
    pub(super) warning: Option<String>,
    /// `None` if there is nothing more to do.
    next_at: Option<Instant>,
}

impl Compared {
    pub(super) fn never() -> Self {
        Self { warning: None, next_at: Some(Instant::now()) }
    }

    pub(super) fn is_due(&self) -> bool {
        self.next_at.is_some_and(|at| at <= Instant::now())
    }
}

impl DeviceTable {
    pub(super) fn new(context: &OpenContext<'_>) -> Self {
        Self {
            org: context.org.clone(),
            sink_id: context.writer.split('/').next().unwrap_or_default().to_owned(),
            list: context.devices.clone(),
            filter: context.filter.clone(),
            has_formation: Arc::clone(&context.has_formation),
        }
    }

    fn is_wanted(&self) -> bool {
        self.list.is_some()
    }

    /// Like [`DeviceTable::write`], but fails only if the connection does, so that events are still delivered.
    pub(super) async fn check(
        &self,
        sql: &Sql,
        tables: &Prepared,
        charset: &Charset,
    ) -> Result<Compared, Failure> {
        if !self.is_wanted() && tables.devices.is_err() {
            return Ok(Compared { warning: None, next_at: None });
        }
        let started = Instant::now();
        let mut warning = None;
        if let Err(failure) = self.write(sql, tables, charset).await {
            // A `ROLLBACK` outside a transaction would add a warning to the server's log at every check.
            if tables.devices.is_ok() {
                sql.script("roll back", "ROLLBACK").await.map_err(outage)?;
            }
            warning =
                Some(format!("the table {}.devices is out of date: {failure}", tables.schema));
        }
        let pause = (started.elapsed() * PAUSE_FACTOR).min(PAUSE_MAX);
        let repeats = self.is_wanted() || warning.is_some();
        Ok(Compared { warning, next_at: repeats.then(|| started + pause) })
    }

    /// Brings the table up to date in one transaction, which stays open after a failure.
    pub(super) async fn write(
        &self,
        sql: &Sql,
        tables: &Prepared,
        charset: &Charset,
    ) -> Result<(), Failure> {
        tables.devices.clone().map_err(Failure::down)?;
        let mut unwritten = self.wanted_rows(charset).await?;
        let org = self.org.as_str();
        sql.begin().await?;
        sql.script("read devices", "SET LOCAL lock_timeout = '2s'").await?;
        let only = if self.is_wanted() { "" } else { &self.sink_id };
        let mut scope = BTreeMap::new();
        let mut extra = Vec::new();
        for held in sql.query("read devices", READ, &[org, only]).await? {
            let app: String = column(&held, 0)?;
            let name: String = column(&held, 1)?;
            let key = (app.clone(), name.clone());
            if let Some(wanted) = unwritten.get(&key) {
                if serde_json::from_str::<Value>(column(&held, 3)?).is_ok_and(|row| row == *wanted)
                {
                    unwritten.remove(&key);
                }
                continue;
            }
            let is_own = column::<&str>(&held, 2)? == self.sink_id;
            if is_own || *scope.entry(app.clone()).or_insert_with(|| self.answers_for(&app)) {
                extra.push(json!({ "app_id": app, "name": name }));
            }
        }
        for rows in extra.chunks(ROWS_MAX) {
            sql.execute("delete devices", DELETE, &[org, &json!(rows).to_string()]).await?;
        }
        for rows in Vec::from_iter(unwritten.into_values()).chunks(ROWS_MAX) {
            let rows = json!(rows).to_string();
            sql.execute("write devices", WRITE, &[org, &rows, &self.sink_id]).await?;
        }
        sql.commit().await
    }

    async fn wanted_rows(&self, charset: &Charset) -> Result<Rows, Failure> {
        let Some(list) = &self.list else { return Ok(Rows::new()) };
        let keyed = |(app, device): (AppId, DeviceRecord)| {
            ((app.to_string(), charset.key(&device.name)), row(&app, &device, charset))
        };
        Ok(list().await?.into_iter().map(keyed).collect())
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
