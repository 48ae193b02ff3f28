//! Creates the sink's tables (`tables.sql`), and checks that the sink can use them.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_state::record::Payload;
use tokio_postgres::error::SqlState;

use super::extensions::Extensions;
use super::locations::{self, Usage};
use super::sql::{Sql, column};
use super::text::Charset;
use super::{migration, positions};
use crate::sinks::{Failure, FailureClass};

const TABLES: &str = include_str!("tables.sql");

/// Each table with the columns that every release has created.
const REQUIRED: [(&str, &str); 3] = [
    (
        "events",
        "sequence event_id org_id app_id document_id document_sequence kind change_hash actor_id observed_at patches",
    ),
    (
        "documents",
        "org_id app_id document_id sequence event_id content_sequence modified_at deleted content",
    ),
    ("positions", "writer sequence"),
];

/// Columns that tables created by earlier releases lack, with their types.
pub(super) type Added = &'static [(&'static str, &'static str)];
const COLLECTION: Added = &[("collection", "text")];
const PROVENANCE: Added =
    &[("received_from", "text"), ("diverged", "boolean"), ("versions", "jsonb")];
const IMAGES: Added = &[("op", "text"), ("before", "jsonb"), ("after", "jsonb")];

const SESSION: &str = "
    SELECT quote_ident(current_user), quote_ident(current_database()), quote_ident($1),
           (SELECT has_schema_privilege(oid, 'USAGE') FROM pg_namespace WHERE nspname = $1),
           current_setting('server_encoding'),
           pg_encoding_max_length(pg_char_to_encoding(current_setting('server_encoding')::name)) = 1";

const COLUMNS: &str = "
    SELECT relname::text, attname::text, has_column_privilege(attrelid, attnum, 'INSERT')
               AND (attname NOT IN ('collection', 'device_id', 'latitude', 'longitude', 'device_time')
                    OR relname <> 'documents' OR has_column_privilege(attrelid, attnum, 'UPDATE')),
           has_any_column_privilege(attrelid, 'SELECT') AND has_any_column_privilege(attrelid, 'INSERT')
               AND (relname = 'events' OR has_any_column_privilege(attrelid, 'UPDATE'))
               AND (relname <> 'devices' OR has_table_privilege(attrelid, 'DELETE')),
           CASE WHEN attgenerated = '' THEN format_type(atttypid, NULL) END, pg_has_role(relowner, 'USAGE')
    FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid JOIN pg_namespace ON pg_namespace.oid = relnamespace
    WHERE nspname = $1 AND relname IN ('events', 'documents', 'positions', 'devices', 'locations', 'tracks')
      AND attnum > 0 AND NOT attisdropped";

/// Makes sinks that start at the same time create the tables one after the other. The key is "peat" in ASCII.
pub(super) const LOCK_CREATION: &str = "SELECT pg_advisory_xact_lock(1885692276)";

const CHARACTERS: &str = "
    SELECT convert_from(decode($1, 'hex'), current_setting('server_encoding')::name)";

const EVENTS: &str = "
    INSERT INTO {schema}.events
        (sequence, event_id, org_id, app_id, document_id, document_sequence, kind, change_hash, actor_id, observed_at, patches
         {added})
    SELECT sequence, event_id, org_id, app_id, document_id, document_sequence, kind, change_hash, actor_id,
           to_timestamp(timestamp_ms / 1000), patches {added}
    FROM jsonb_to_recordset($1::jsonb) AS sent (
        sequence bigint, event_id text, org_id text, app_id text, document_id text, document_sequence bigint, kind text,
        change_hash text, actor_id text, timestamp_ms float8, patches jsonb,
        received_from text, diverged boolean, versions jsonb, op text, before jsonb, after jsonb,
        device_id text, latitude float8, longitude float8, located_ms float8),
        split_part(document_id, ':', 1) AS collection, to_timestamp(located_ms / 1000) AS device_time
    WHERE NOT sequence = ANY ($2::bigint[])
    ON CONFLICT DO NOTHING";

/// What the server's catalog reports about the sink's schema. Names are quoted for use in a remedy.
pub(super) struct Catalog {
    pub(super) user: String,
    database: String,
    pub(super) schema: String,
    /// Whether the user may use the schema; `None` if it doesn't exist.
    has_usage: Option<bool>,
    encoding: String,
    is_single_byte: bool,
    /// The tables and views.
    pub(super) tables: BTreeMap<String, Table>,
}

/// What a sink's settings ask it to write.
#[derive(Clone, Copy)]
pub(super) struct Wanted {
    pub(super) payload: Payload,
    pub(super) locations: bool,
    pub(super) devices: bool,
}

/// What the sink writes to its tables.
pub(super) struct Prepared {
    /// The statement that inserts a JSON array of events, except for an array of sequences.
    pub(super) insert_events: String,
    /// The tables whose column `collection` the sink writes.
    pub(super) with_collection: Vec<&'static str>,
    /// The columns of `events` besides `patches` that can have a document's content, with any payload.
    pub(super) content_columns: Vec<&'static str>,
    pub(super) locations: Usage,
    /// Why the sink can't write the table `devices`, if it can't.
    pub(super) devices: Result<(), String>,
    /// The columns that it can't write, with their remedies.
    pub(super) warnings: Vec<String>,
    /// The schema as a remedy spells it.
    pub(super) schema: String,
    wanted: Wanted,
    tables: BTreeMap<String, Table>,
}

impl Prepared {
    /// Whether someone may have followed a warning's remedy since, or has added or dropped what events don't need.
    pub(super) async fn is_outdated(&self, sql: &Sql) -> Result<bool, Failure> {
        let is_watched = !self.warnings.is_empty() || self.wanted.locations || self.wanted.devices;
        Ok(is_watched && Catalog::read(sql).await?.tables != self.tables)
    }
}

#[derive(Default, PartialEq)]
pub(super) struct Table {
    /// Each column, and whether the user may insert into it.
    pub(super) columns: BTreeMap<String, bool>,
    /// The type of each column that isn't generated.
    pub(super) plain_types: BTreeMap<String, String>,
    pub(super) is_granted: bool,
    pub(super) is_owned: bool,
}

impl Table {
    /// Whether `collection` is generated, or is a column of the owner's with another type.
    fn has_own_collection(&self) -> bool {
        self.columns.contains_key("collection")
            && self.plain_types.get("collection").is_none_or(|kind| kind != "text")
    }
}

/// Returns the statements of `tables.sql`.
pub(super) fn statements() -> impl Iterator<Item = &'static str> {
    TABLES.split_inclusive(";\n")
}

impl Catalog {
    /// Reads the catalog, which requires no privileges.
    pub(super) async fn read(sql: &Sql) -> Result<Self, Failure> {
        let session = sql.query_one("look for the tables", SESSION, &[&sql.schema]).await?;
        let mut tables = BTreeMap::<String, Table>::new();
        for row in sql.query("look for the tables", COLUMNS, &[&sql.schema]).await? {
            let table = tables.entry(column(&row, 0)?).or_default();
            table.columns.insert(column(&row, 1)?, column(&row, 2)?);
            table.is_granted = column(&row, 3)?;
            if let Some(kind) = column(&row, 4)? {
                table.plain_types.insert(column(&row, 1)?, kind);
            }
            table.is_owned = column(&row, 5)?;
        }
        Ok(Self {
            user: column(&session, 0)?,
            database: column(&session, 1)?,
            schema: column(&session, 2)?,
            has_usage: column(&session, 3)?,
            encoding: column(&session, 4)?,
            is_single_byte: column(&session, 5)?,
            tables,
        })
    }

    /// Returns the first of the sink's tables that doesn't exist.
    pub(super) fn missing_table(&self) -> Option<&'static str> {
        REQUIRED.into_iter().map(|(name, _)| name).find(|name| !self.tables.contains_key(*name))
    }

    /// Creates what is missing.
    pub(super) async fn prepare(mut self, sql: &Sql, wanted: Wanted) -> Result<Prepared, Failure> {
        // Checked first, so that an unrelated table named `events` isn't altered.
        self.check_tables()?;
        if self.missing_table().is_some() {
            self.create(sql).await?;
            self = Self::read(sql).await?;
        }
        let mut added = Vec::<(&str, &str)>::new();
        let mut warnings = Vec::new();
        match self.add_columns(sql, "events", PROVENANCE).await? {
            Ok(()) => added.extend(PROVENANCE),
            Err(reason) => warnings.push(format!(
                "events are written without the columns received_from, diverged and versions: {reason}"
            )),
        }
        if wanted.payload == Payload::State {
            self.add_columns(sql, "events", IMAGES).await?.map_err(|reason| {
                Failure::down(format!(
                    "the state payload needs the columns op, before and after: {reason}"
                ))
            })?;
            added.extend(IMAGES);
        }
        let mut with_collection = Vec::new();
        for name in ["events", "documents"] {
            let Some(table) = self.tables.get(name).filter(|table| !table.has_own_collection())
            else {
                continue;
            };
            let existed = table.columns.contains_key("collection");
            match self.add_columns(sql, name, COLLECTION).await? {
                Ok(()) => {
                    if !existed {
                        migration::complete(sql, name).await?;
                    }
                    with_collection.push(name);
                }
                Err(reason) if existed => {
                    warnings.push(format!(
                        "rows of {name} are written without their collection: {reason}"
                    ));
                }
                Err(_) => warnings.push(migration::missing_column_warning(&self.schema, name)),
            }
        }
        added.extend(COLLECTION.iter().filter(|_| with_collection.contains(&"events")));
        let Extensions { locations, devices, warning } = Box::pin(self.extend(sql, wanted)).await?;
        warnings.extend(warning);
        added.extend(locations::COLUMNS.iter().filter(|_| locations == Usage::Written));
        let exists = |name: &&str| {
            added.iter().any(|(new, _)| new == name)
                || self.tables.get("events").is_some_and(|table| table.columns.contains_key(*name))
        };
        let mut content_columns =
            Vec::from_iter(["versions", "before", "after"].into_iter().filter(exists));
        if self.tables.get("events").is_some_and(Table::has_locations) {
            content_columns.extend(locations::CONTENT_COLUMNS);
        }
        let added: Vec<_> = added.iter().flat_map(|(name, _)| [", ", name]).collect();
        let insert_events = EVENTS.replace("{added}", &added.concat());
        Ok(Prepared {
            insert_events,
            with_collection,
            content_columns,
            locations,
            devices,
            warnings,
            schema: self.schema,
            wanted,
            tables: self.tables,
        })
    }

    /// Returns the characters that the database can store.
    pub(super) async fn charset(&self, sql: &Sql) -> Result<Charset, Failure> {
        if self.encoding == "UTF8" {
            return Ok(Charset::Unicode);
        }
        if !self.is_single_byte || self.encoding == "SQL_ASCII" {
            return Ok(Charset::Other);
        }
        // The server rejects a byte that its encoding leaves unassigned, so a range with one is split.
        let mut characters = BTreeSet::new();
        let mut ranges = vec![Vec::from_iter(0x80..=u8::MAX)];
        while let Some(bytes) = ranges.pop() {
            match sql.query_one("read the encoding", CHARACTERS, &[&hex::encode(&bytes)]).await {
                Ok(row) => characters.extend(column::<&str>(&row, 0)?.chars()),
                Err(failure) if failure.class != FailureClass::Rejected => return Err(failure),
                Err(_) if bytes.len() == 1 => {}
                Err(_) => ranges.extend(bytes.chunks(bytes.len() / 2).map(<[u8]>::to_vec)),
            }
        }
        Ok(Charset::SingleByte(characters))
    }

    /// Fails if an existing table lacks a column, or the user lacks a privilege.
    fn check_tables(&self) -> Result<(), Failure> {
        let Self { user, schema, .. } = self;
        let mut grants = Vec::new();
        if self.has_usage == Some(false) {
            grants.push(format!("GRANT USAGE ON SCHEMA {schema} TO {user};"));
        }
        for (name, columns) in REQUIRED {
            let Some(table) = self.tables.get(name) else { continue };
            let missing: Vec<_> =
                columns.split(' ').filter(|name| !table.columns.contains_key(*name)).collect();
            if !missing.is_empty() {
                return Err(Failure::down(format!(
                    "the table {schema}.{name} lacks the columns {}; add them as in tables.sql, or give the sink another schema",
                    missing.join(", ")
                )));
            }
            if !table.is_granted {
                grants.push(format!("GRANT SELECT, INSERT, UPDATE ON {schema}.{name} TO {user};"));
            }
        }
        if grants.is_empty() {
            return Ok(());
        }
        Err(Failure::down(format!(
            "permission denied for schema {schema} or its tables; as their owner, run: {}",
            grants.join(" ")
        )))
    }

    async fn create(&self, sql: &Sql) -> Result<(), Failure> {
        let Self { user, database, schema, .. } = self;
        // `IF NOT EXISTS` requires the CREATE privilege even if the object already exists.
        let (create_schema, parent) = match self.has_usage {
            None => ("CREATE SCHEMA IF NOT EXISTS {schema};", format!("DATABASE {database}")),
            Some(_) => ("", format!("SCHEMA {schema}")),
        };
        sql.begin().await?;
        sql.script("create the tables", LOCK_CREATION).await?;
        // A sink that has just created the tables must not be made to repair them.
        if Self::read(sql).await?.missing_table().is_none() {
            return sql.commit().await;
        }
        // A table that remains may lack the indexed column, or be too large to index here.
        let tables = &Self::read(sql).await?.tables;
        let missing =
            REQUIRED.map(|(name, _)| name).into_iter().filter(|name| !tables.contains_key(*name));
        let names: Vec<String> = missing.map(|name| format!(" {{schema}}.{name} (")).collect();
        let needed =
            statements().filter(|statement| names.iter().any(|name| statement.contains(name)));
        let script = format!("{create_schema} {}", String::from_iter(needed));
        sql.try_script(&script).await?.map_err(|error| {
            let failure = sql.failure("create the tables", &error);
            if error.code() != Some(&SqlState::INSUFFICIENT_PRIVILEGE) {
                return failure;
            }
            Failure::down(format!(
                "{failure}; create them with tables.sql, or as an administrator, run: GRANT CREATE ON {parent} TO {user};"
            ))
        })?;
        positions::renew_all_generations(sql).await?;
        sql.commit().await
    }

    /// Adds columns to a table if it lacks them. The inner error explains why the sink can't write them.
    pub(super) async fn add_columns(
        &mut self,
        sql: &Sql,
        table: &str,
        columns: Added,
    ) -> Result<Result<(), String>, Failure> {
        let state = |catalog: &Self| -> Vec<Option<bool>> {
            columns
                .iter()
                .map(|(name, _)| catalog.tables.get(table)?.columns.get(*name).copied())
                .collect()
        };
        if state(self).contains(&None) {
            let additions: Vec<_> = columns
                .iter()
                .map(|(name, kind)| format!("ADD IF NOT EXISTS {name} {kind}"))
                .collect();
            let alter = format!("ALTER TABLE {}.{table} {};", self.schema, additions.join(", "));
            // One implicit transaction. While `ALTER TABLE` waits for its lock, it blocks every other query on the
            // table, so it gives up early.
            let script = format!("SET LOCAL lock_timeout = '2s'; {alter}");
            if let Err(failure) = sql.script("add them", &script).await {
                return Ok(Err(format!("{failure}; as the table's owner, run: {alter}")));
            }
            *self = Self::read(sql).await?;
        }
        if state(self).iter().all(|may_write| *may_write == Some(true)) {
            return Ok(Ok(()));
        }
        Ok(Err(format!(
            "permission denied; as the table's owner, run: GRANT {} ON {}.{table} TO {};",
            if table == "events" { "INSERT" } else { "INSERT, UPDATE" },
            self.schema,
            self.user
        )))
    }
}
