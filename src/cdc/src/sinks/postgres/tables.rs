//! Creates the sink's tables (`tables.sql`), and checks that the sink can use them.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_state::record::Payload;
use tokio_postgres::error::SqlState;

use super::positions;
use super::sql::{Sql, column};
use super::text::Charset;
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
           CASE WHEN attgenerated = '' THEN format_type(atttypid, NULL) END, pg_has_role(relowner, 'USAGE'),
           relkind IN ('r', 'p') AND has_table_privilege(attrelid, 'SELECT')
    FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid JOIN pg_namespace ON pg_namespace.oid = relnamespace
    WHERE nspname = $1 AND relname IN ('events', 'documents', 'positions', 'devices', 'locations', 'tracks')
      AND attnum > 0 AND NOT attisdropped";

/// Makes sinks that start at the same time create the tables one after the other. The key is "peat" in ASCII.
pub(super) const LOCK_CREATION: &str = "SELECT pg_advisory_xact_lock(1885692276)";

const CHARACTERS: &str = "
    SELECT convert_from(decode($1, 'hex'), current_setting('server_encoding')::name)";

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

#[derive(Default, PartialEq)]
pub(super) struct Table {
    /// Each column, and whether the user may insert into it.
    pub(super) columns: BTreeMap<String, bool>,
    /// The type of each column that isn't generated.
    pub(super) plain_types: BTreeMap<String, String>,
    pub(super) is_granted: bool,
    pub(super) is_owned: bool,
    /// Whether the user can read `ctid`, which a view lacks and a grant on columns doesn't cover.
    pub(super) has_row_addresses: bool,
}

impl Table {
    /// Whether `collection` is generated, or is a column of the owner's with another type.
    pub(super) fn has_own_collection(&self) -> bool {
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
            table.has_row_addresses = column(&row, 6)?;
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
    pub(super) fn check_tables(&self) -> Result<(), Failure> {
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

    pub(super) async fn create(&self, sql: &Sql) -> Result<(), Failure> {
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
