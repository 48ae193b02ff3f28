//! Writes each batch in one transaction.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::join;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::SinkFilter;
use tokio::sync::mpsc;

use super::config::PostgresSink;
use super::connector::Connector;
use super::devices::DeviceTable;
use super::document_rows::Event;
use super::documents::Writer;
use super::events::{Error, Rows};
use super::fence::Fence;
use super::locations::{self, Usage};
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

/// How long a sink uses only `INSERT` after `COPY` has failed, because each failure costs a connection.
const COPY_PAUSE: Duration = Duration::from_secs(60);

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
    devices: Arc<DeviceTable>,
    /// `None` if the destination can't be repaired.
    monitor: Option<Monitor>,
    /// `None` outside delivery.
    fence: Option<Fence>,
    /// What the database could store at the latest connection.
    charset: Mutex<Arc<Charset>>,
    copy_failed_at: Mutex<Option<Instant>>,
}

struct Connection {
    sql: Sql,
    tables: Prepared,
    /// Whether every row was found to have its collection and its location.
    is_filled: bool,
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
            devices: Arc::new(DeviceTable::new(context)),
            documents: Arc::clone(&context.documents),
            monitor: Monitor::new(context, &self.schema),
            fence: context.lineage.as_ref().map(|lineage| Fence::new(lineage, context.epoch)),
            charset: Mutex::default(),
            copy_failed_at: Mutex::default(),
        };
        Ok(database.into_destination())
    }
}

impl Server for Database {
    const BATCH_EVENTS_MAX: usize = 2048;
    /// A transaction costs both sides as much as dozens of events.
    const LINGER: Duration = Duration::from_millis(40);

    type Connection = Connection;

    async fn connect(&self) -> Result<Connection, Failure> {
        let mut sql = self.open_connection().await?;
        if let Some(fence) = self.fence {
            fence.end_former(&sql).await;
        }
        let tables = self.prepare(&mut sql).await.map_err(outage)?;
        Ok(Connection {
            sql,
            tables,
            is_filled: false,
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
        let copy_failed_at = || self.copy_failed_at.lock().unwrap_or_else(PoisonError::into_inner);
        let mut may_copy = copy_failed_at().is_none_or(|at| at.elapsed() >= COPY_PAUSE);
        loop {
            match Box::pin(self.transact(connection, batch, may_copy)).await {
                Ok(receipt) => return Ok(receipt),
                Err(Error::Other(failure)) => return Err(failure),
                Err(Error::CopyTimeout(failure)) => {
                    *copy_failed_at() = Some(Instant::now());
                    return Err(failure);
                }
                Err(Error::Copy) => {
                    *copy_failed_at() = Some(Instant::now());
                    may_copy = false;
                    connection.sql = Box::pin(self.open_connection()).await.map_err(outage)?;
                    connection.sql.has_row_addresses = connection.tables.has_row_addresses();
                }
            }
        }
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
        let Connection { sql, tables, relocation, .. } = connection;
        if let Some(locator) = self.locator.as_ref().filter(|_| tables.locations == Usage::Written)
        {
            let step = relocation.step(sql, self.org.as_str(), locator, &charset);
            warnings.extend(Box::pin(step).await.map_err(outage)?);
        }
        Ok(warnings)
    }

    async fn check_devices(&self) -> Option<String> {
        Box::pin(self.devices.check(self.open_connection(), self.charset())).await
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
        self.devices.write(&connection.sql, self.charset()).await
    }

    fn storable(&self, document: String) -> String {
        self.charset().json(&document).into_owned()
    }
}

impl Database {
    async fn open_connection(&self) -> Result<Sql, Failure> {
        let mark = self.fence.map(Fence::mark).unwrap_or_default();
        Ok(Sql::new(self.connector.connect().await?, &self.schema, &mark))
    }

    /// Writes a batch in one transaction. `COMMIT` is never pipelined: it follows the check of every other result.
    async fn transact(
        &self,
        Connection { sql, tables, .. }: &Connection,
        batch: &[Delivery],
        may_copy: bool,
    ) -> Result<Receipt, Error> {
        let charset = self.charset();
        let events: Vec<Event<'_>> =
            (batch.iter().filter(|delivery| ![TEST_KIND, PRESENCE_KIND].contains(&delivery.kind)))
                .map(|delivery| Event { delivery, key: charset.key(delivery.document.as_str()) })
                .collect();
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
        let left_out = left_out.map(Event::sequence).collect();
        let rows = Rows { tables, charset: &charset, batch, left_out };
        let writer = Writer {
            sql,
            org: &self.org,
            documents: &self.documents,
            charset: &charset,
            accepts_repairs: self.monitor.is_none(),
            has_collection: tables.with_collection.contains(&"documents"),
            locations: tables.locations,
            locate: self.locate.as_ref().filter(|_| tables.locations == Usage::Written),
        };
        // The gateway loads documents while the server stores events.
        let (plan, added) = join!(writer.plan(&events), rows.write(sql, may_copy));
        let plan = plan?;
        let added = added?;
        erasures::blank(sql, tables, &self.org, &events).await?;
        let written = Written { events: added, documents: writer.write(plan).await? };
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

    async fn migration_warnings(
        &self,
        connection: &mut Connection,
    ) -> Result<Vec<String>, Failure> {
        let Connection { sql, tables, is_filled, .. } = connection;
        if tables.is_outdated(sql).await? {
            *tables = Box::pin(self.prepare(sql)).await?;
            *is_filled = false;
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
    async fn prepare(&self, sql: &mut Sql) -> Result<Prepared, Failure> {
        let catalog = Catalog::read(sql).await?;
        if let Some(monitor) = &self.monitor {
            monitor.admit(catalog.missing_table())?;
        }
        let charset = Arc::new(catalog.charset(sql).await?);
        *self.charset.lock().unwrap_or_else(PoisonError::into_inner) = charset;
        let tables = catalog.prepare(sql, self.wanted).await?;
        sql.has_row_addresses = tables.has_row_addresses();
        self.devices.reset(&tables);
        Ok(tables)
    }

    fn charset(&self) -> Arc<Charset> {
        Arc::clone(&self.charset.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
