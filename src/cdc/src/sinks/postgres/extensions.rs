//! Adds what locations and devices need to a schema, for the sinks that have asked for them.
//!
//! Events are delivered without any of it. A user may also have a column, table or view of their own under one of these
//! names, which the sink leaves alone.

use super::locations::{COLUMNS, Usage};
use super::migration;
use super::sql::Sql;
use super::tables::{Catalog, LOCK_CREATION, Table, Wanted, statements};
use crate::sinks::Failure;

const LOCATED_TABLES: [&str; 2] = ["events", "documents"];
const VIEWS: [&str; 2] = ["locations", "tracks"];
const DEVICE_COLUMNS: &str =
    "org_id, app_id, name, endpoint_id, ids, labels, state, since, last_contact, sink_id";

/// What the sink can use besides the three tables.
pub(super) struct Extensions {
    pub(super) locations: Usage,
    /// Why the sink can't write the table `devices`, if it can't.
    pub(super) devices: Result<(), String>,
    pub(super) warning: Option<String>,
}

impl Table {
    /// Whether the table has the sink's columns for locations.
    pub(super) fn has_locations(&self) -> bool {
        COLUMNS
            .iter()
            .all(|(name, kind)| self.plain_types.get(*name).is_some_and(|own| own == kind))
    }
}

impl Catalog {
    /// Creates what is wanted and missing.
    pub(super) async fn extend(
        &mut self,
        sql: &Sql,
        wanted: Wanted,
    ) -> Result<Extensions, Failure> {
        let mut warning = None;
        if wanted.locations {
            // A user with only the grants for an earlier release's tables has asked for nothing. There are no views in
            // that schema, so no query gets an incomplete result.
            let is_expected = wanted.devices
                || self.tables.get("events").is_some_and(|events| events.is_owned)
                || self.tables.get("events").is_some_and(Table::has_locations);
            if is_expected && let Err(reason) = self.add_locations(sql).await? {
                warning = Some(format!(
                    "the views locations and tracks are incomplete or missing: {reason}"
                ));
            }
        }
        let created = if wanted.devices { self.add_devices(sql).await? } else { Ok(()) };
        let is_writable = |name: &&str| {
            self.tables.get(*name).is_some_and(|table| {
                let may_write =
                    |(column, _): &(&str, &str)| table.columns.get(*column) == Some(&true);
                table.has_locations() && COLUMNS.iter().all(may_write)
            })
        };
        let locations = if !LOCATED_TABLES.iter().all(is_writable) {
            Usage::Unavailable
        } else if wanted.locations {
            Usage::Written
        } else {
            Usage::Cleared
        };
        Ok(Extensions { locations, devices: created.and_then(|()| self.check_devices()), warning })
    }

    async fn add_locations(&mut self, sql: &Sql) -> Result<Result<(), String>, Failure> {
        for name in LOCATED_TABLES {
            let Some(table) = self.tables.get(name).filter(|table| !table.has_locations()) else {
                continue;
            };
            if let Some((own, _)) = COLUMNS.iter().find(|(own, _)| table.columns.contains_key(*own))
            {
                return Ok(Err(format!(
                    "{}.{name} has a column {own} that isn't the sink's; rename it, or turn off device_time",
                    self.schema
                )));
            }
        }
        let had_index = self.tables.get("events").is_some_and(Table::has_locations);
        for name in LOCATED_TABLES {
            if let Err(reason) = self.add_columns(sql, name, COLUMNS).await? {
                return Ok(Err(reason));
            }
        }
        if !had_index {
            migration::alter_if_small(sql, "events", statement("events_by_device ")).await?;
        }
        // The view `locations` reads this table, which stays empty without the option `devices`.
        let mut outcome = self.add_devices(sql).await?;
        for view in VIEWS {
            let created =
                self.add(sql, view, statement(&format!("VIEW {{schema}}.{view} "))).await?;
            outcome = outcome.and(created);
        }
        Ok(outcome)
    }

    async fn add_devices(&mut self, sql: &Sql) -> Result<Result<(), String>, Failure> {
        let definition = ["EXISTS {schema}.devices ", "devices_by_id "].map(statement).concat();
        self.add(sql, "devices", &definition).await
    }

    /// Runs a definition, unless the schema has a table or view with this name.
    async fn add(
        &mut self,
        sql: &Sql,
        name: &str,
        definition: &str,
    ) -> Result<Result<(), String>, Failure> {
        if self.tables.contains_key(name) {
            return Ok(Ok(()));
        }
        let script = format!("SET LOCAL lock_timeout = '2s'; {LOCK_CREATION}; {definition}");
        let created = sql.script(&format!("create {name}"), &script).await;
        *self = Self::read(sql).await?;
        Ok(match created {
            // Another sink may have been faster.
            Err(failure) if !self.tables.contains_key(name) => {
                Err(format!("{failure}; as the schema's owner, run tables.sql again"))
            }
            _ => Ok(()),
        })
    }

    fn check_devices(&self) -> Result<(), String> {
        let Self { user, schema, .. } = self;
        let has_columns = |table: &&Table| {
            DEVICE_COLUMNS.split(", ").all(|name| table.columns.contains_key(name))
        };
        let Some(table) = self.tables.get("devices").filter(has_columns) else {
            return Err(
                "it lacks the columns in tables.sql; rename it, or give the sink another schema"
                    .to_owned(),
            );
        };
        if table.is_granted {
            return Ok(());
        }
        Err(format!(
            "permission denied; as its owner, run: GRANT SELECT, INSERT, UPDATE, DELETE ON {schema}.devices TO {user};"
        ))
    }
}

/// Returns the statement of `tables.sql` that contains a text.
fn statement(text: &str) -> &'static str {
    statements().find(|statement| statement.contains(text)).expect("tables.sql has the statement")
}
