//! Writes each batch in one transaction.

use std::sync::{Arc, Mutex, PoisonError};

use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::SinkFilter;
use serde_json::json;
use tokio::sync::mpsc;

use super::config::PostgresSink;
use super::connector::Connector;
use super::devices::{Compared, DeviceTable};
use super::documents::{Event, Writer};
use super::fence::Fence;
use super::locations::{self, Fields, Usage};
use super::monitor::{Monitor, Written};
use super::positions::{self, Key};
use super::preparation::Prepared;
use super::relocation::Relocation;
use super::sql::{Sql, outage};
use super::tables::{Catalog, Wanted};
use super::text::Charset;
use super::{erasures, migration, read_back};
use crate::location::Locator;
use crate::sinks::session::Server;
use crate::sinks::{
    Delivery, Destination, Documents, Failure, Invalid, Locate, Open, OpenContext, PRESENCE_KIND,
    Receipt, Stored, TEST_KIND,
};

struct Database {
    connector: Connector,
    schema: String,
    org: OrgId,
    writer: String,
    wanted: Wanted,
    filter: SinkFilter,
    documents: Documents,
    locate: Option<Locate>,
    locator: Option<Arc<Locator>>,
    devices: DeviceTable,
    /// `None` if the destination can't be repaired.
    monitor: Option<Monitor>,
    /// `None` outside delivery.
    fence: Option<Fence>,
    /// What the database could store at the latest connection.
    charset: Mutex<Arc<Charset>>,
}

struct Connection {
    sql: Sql,
    tables: Prepared,
    /// Whether every row was found to have its collection and its location.
    is_filled: bool,
    devices: Compared,
    relocation: Relocation,
    /// Whether a check has found no erased content since the latest erasure.
    is_erasure_checked: bool,
}

impl Open for PostgresSink {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        let database = Database {
            connector: Connector::new(self, context)?,
            schema: self.schema.clone(),
            org: context.org.clone(),
            writer: context.writer.clone(),
            wanted: Wanted {
                payload: context.payload,
                locations: context.locate.is_some(),
                devices: context.devices.is_some(),
            },
            filter: context.filter.clone(),
            locate: context.locate.clone(),
            locator: context.locator.clone(),
            devices: DeviceTable::new(context),
            documents: Arc::clone(&context.documents),
            monitor: Monitor::new(context, &self.schema),
            fence: context.lineage.as_ref().map(|lineage| Fence::new(lineage, context.epoch)),
            charset: Mutex::default(),
        };
        Ok(database.into_destination())
    }
}

impl Server for Database {
    const BATCH_EVENTS_MAX: usize = 2048;

    type Connection = Connection;

    async fn connect(&self) -> Result<Connection, Failure> {
        let mark = self.fence.map(Fence::mark).unwrap_or_default();
        let sql = Sql::new(self.connector.connect().await?, &self.schema, &mark);
        if let Some(fence) = self.fence {
            fence.end_former(&sql).await;
        }
        let tables = self.prepare(&sql).await.map_err(outage)?;
        Ok(Connection {
            sql,
            tables,
            is_filled: false,
            devices: Compared::never(),
            relocation: Relocation::default(),
            is_erasure_checked: false,
        })
    }

    async fn write(
        &self,
        connection: &mut Connection,
        batch: &[Delivery],
    ) -> Result<Receipt, Failure> {
        connection.is_erasure_checked &= !batch.iter().any(erasures::is_erasure);
        let Connection { sql, tables, .. } = &*connection;
        let charset = self.charset();
        let events: Vec<Event<'_>> =
            (batch.iter().filter(|delivery| ![TEST_KIND, PRESENCE_KIND].contains(&delivery.kind)))
                .map(|delivery| Event { delivery, key: charset.key(delivery.document.as_str()) })
                .collect();
        let locate = self.locate.as_ref().filter(|_| tables.locations == Usage::Written);
        let bodies = bodies(batch, &charset, locate.is_some());
        let watched = if let Some(monitor) = &self.monitor {
            Some((monitor, monitor.begin(sql, &events).await.map_err(outage)?))
        } else {
            // The position isn't advanced, because a leader of an earlier release would skip every event below it,
            // including one that others have overtaken.
            sql.begin().await?;
            let keys = [Key::Generation(self.org.as_str()), Key::Position(&self.writer)];
            positions::lock(sql, &keys).await.map_err(outage)?;
            None
        };
        let left_out = events
            .iter()
            .filter(|event| watched.as_ref().is_some_and(|(_, intact)| intact.leaves_out(event)));
        let left_out: Vec<String> = left_out.map(|event| event.sequence().to_string()).collect();
        let left_out = format!("{{{}}}", left_out.join(","));
        let added =
            sql.execute("write events", &tables.insert_events, &[&bodies, &left_out]).await?;
        erasures::blank(sql, tables, &self.org, &events).await?;
        let writer = Writer {
            sql,
            org: &self.org,
            documents: &self.documents,
            charset: &charset,
            accepts_repairs: self.monitor.is_none(),
            has_collection: tables.with_collection.contains(&"documents"),
            locations: tables.locations,
            locate,
        };
        let written = Written { events: added, documents: writer.write(&events).await? };
        if let Some((monitor, intact)) = watched {
            let checkpoint =
                monitor.advance(sql, intact, &events, written).await.map_err(outage)?;
            sql.commit().await?;
            monitor.accept(checkpoint, &events);
        } else {
            sql.commit().await?;
        }
        let detail = format!("committed; new rows in {}.events: {added}", self.schema);
        Ok(Receipt::new((batch.len() as u64).saturating_sub(added), detail))
    }

    fn checkpoint(&self) -> Option<String> {
        self.monitor.as_ref()?.checkpoint()
    }

    async fn check(&self, connection: &mut Connection) -> Result<Vec<String>, Failure> {
        let mut warnings = match &self.monitor {
            Some(monitor) => monitor.check(&connection.sql).await.map_err(outage)?,
            None => Vec::new(),
        };
        warnings.extend(self.migration_warnings(connection).await.map_err(outage)?);
        if !connection.is_erasure_checked {
            let Connection { sql, tables, .. } = &*connection;
            let warning = erasures::warning(sql, tables, &self.org).await.map_err(outage)?;
            connection.is_erasure_checked = warning.is_none();
            warnings.extend(warning);
        }
        let charset = self.charset();
        let Connection { sql, tables, devices, relocation, .. } = connection;
        if let Some(locator) = self.locator.as_ref().filter(|_| tables.locations == Usage::Written)
        {
            let step = relocation.step(sql, self.org.as_str(), locator, &charset);
            warnings.extend(Box::pin(step).await.map_err(outage)?);
        }
        if devices.is_due() {
            *devices = Box::pin(self.devices.check(sql, tables, &charset)).await?;
        }
        warnings.extend(devices.warning.clone());
        Ok(warnings)
    }

    async fn read_back(
        &self,
        connection: &mut Connection,
        _formations: &[AppId],
        found: mpsc::Sender<Stored>,
    ) -> Result<(), Failure> {
        let charset = self.charset();
        let Connection { sql, tables, .. } = &*connection;
        let with_locations = tables.locations == Usage::Written;
        read_back::send_all(sql, &self.org, &charset, with_locations, found).await.map_err(outage)
    }

    async fn write_devices(&self, connection: &mut Connection) -> Result<(), Failure> {
        self.devices.write(&connection.sql, &connection.tables, &self.charset()).await
    }

    fn storable(&self, document: String) -> String {
        self.charset().json(&document).into_owned()
    }
}

impl Database {
    async fn migration_warnings(
        &self,
        connection: &mut Connection,
    ) -> Result<Vec<String>, Failure> {
        let Connection { sql, tables, is_filled, devices, .. } = connection;
        if tables.is_outdated(sql).await? {
            *tables = Box::pin(self.prepare(sql)).await?;
            *is_filled = false;
            *devices = Compared::never();
        }
        let unchecked = if *is_filled { &[] } else { &tables.with_collection[..] };
        let mut unfilled =
            migration::unfilled_warnings(sql, &tables.schema, self.org.as_str(), unchecked).await?;
        if !*is_filled && tables.locations == Usage::Written {
            let charset = self.charset();
            unfilled.extend(
                locations::unlocated_warning(sql, &self.org, &self.filter, &charset).await?,
            );
        }
        *is_filled = unfilled.is_empty();
        Ok([tables.warnings.clone(), unfilled].concat())
    }

    /// Makes the tables ready.
    async fn prepare(&self, sql: &Sql) -> Result<Prepared, Failure> {
        let catalog = Catalog::read(sql).await?;
        if let Some(monitor) = &self.monitor {
            monitor.admit(catalog.missing_table())?;
        }
        let charset = Arc::new(catalog.charset(sql).await?);
        *self.charset.lock().unwrap_or_else(PoisonError::into_inner) = charset;
        catalog.prepare(sql, self.wanted).await
    }

    fn charset(&self) -> Arc<Charset> {
        Arc::clone(&self.charset.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Returns a batch as a JSON array that the database can store.
fn bodies(batch: &[Delivery], charset: &Charset, with_locations: bool) -> String {
    let mut array = String::from("[");
    for (index, event) in batch.iter().enumerate() {
        if index > 0 {
            array.push(',');
        }
        array.push_str(&charset.json(&String::from_utf8_lossy(&event.body)));
        let key = charset.key(event.document.as_str());
        if key != event.document.as_str() {
            // `jsonb` keeps the last of two fields with the same name.
            array.pop();
            array += &format!(",\"document_id\":{}}}", json!(key));
        }
        if with_locations {
            let fields = json!(Fields::new(&key, event.location)).to_string();
            array.pop();
            array.extend([",", fields.trim_start_matches('{')]);
        }
    }
    array + "]"
}
