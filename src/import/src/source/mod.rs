//! Reads all rows of the old store from one consistent view, without writing to it.

mod copy_on_write;
mod file;
#[cfg(feature = "postgres")]
mod postgres;

use std::collections::BTreeMap;

use peat_gateway_cli::{Exit, Failure};
use peat_gateway_config::Environment;
use zeroize::Zeroizing;

use crate::Arguments;

/// A table of the old store. Both kinds of store use the same names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Table {
    Organizations,
    Formations,
    Genesis,
    Tokens,
    Rules,
    Providers,
    Sinks,
    Cursors,
    Audit,
}

impl Table {
    /// All tables.
    pub(crate) const ALL: [Self; 9] = [
        Self::Organizations,
        Self::Formations,
        Self::Genesis,
        Self::Tokens,
        Self::Rules,
        Self::Providers,
        Self::Sinks,
        Self::Cursors,
        Self::Audit,
    ];

    /// Returns the table's name in the store.
    fn name(self) -> &'static str {
        match self {
            Self::Organizations => "orgs",
            Self::Formations => "formations",
            Self::Genesis => "genesis",
            Self::Tokens => "enrollment_tokens",
            Self::Rules => "policy_rules",
            Self::Providers => "idp_configs",
            Self::Sinks => "cdc_sinks",
            Self::Cursors => "cdc_cursors",
            Self::Audit => "enrollment_audit",
        }
    }

    /// Returns the name of the table's records in the report.
    pub(crate) fn kind(self) -> &'static str {
        match self {
            Self::Organizations => "organization",
            Self::Formations => "formation",
            Self::Genesis => "genesis",
            Self::Tokens => "token",
            Self::Rules => "rule",
            Self::Providers => "provider",
            Self::Sinks => "sink",
            Self::Cursors => "cursor",
            Self::Audit => "audit_entry",
        }
    }
}

/// A row. It doesn't implement `Debug`, because a token's ID and most values are secrets.
pub(crate) struct Row {
    /// The last part of the row's key.
    pub(crate) id: String,
    /// JSON, except for a genesis. Empty for a cursor.
    pub(crate) value: Zeroizing<Vec<u8>>,
}

/// The rows of one organization.
pub(crate) type Tables = BTreeMap<Table, Vec<Row>>;

/// The content of the old store.
#[derive(Default)]
pub(crate) struct Store {
    /// The rows by the organization in their keys, which may not exist.
    pub(crate) organizations: BTreeMap<String, Tables>,
    /// The names of tables that no known version of the old gateway has.
    pub(crate) unknown_tables: Vec<String>,
    /// The number of other sessions in the Postgres database.
    pub(crate) other_sessions: u64,
}

impl Store {
    fn add(&mut self, table: Table, org: &str, id: &str, value: Vec<u8>) {
        let rows = self.organizations.entry(org.to_owned()).or_default().entry(table).or_default();
        rows.push(Row { id: id.to_owned(), value: Zeroizing::new(value) });
    }

    /// Returns an organization's rows in a table.
    pub(crate) fn rows(&self, org: &str, table: Table) -> &[Row] {
        self.organizations.get(org).and_then(|tables| tables.get(&table)).map_or(&[], Vec::as_slice)
    }

    /// Returns the number of rows in a table.
    pub(crate) fn count(&self, table: Table) -> u64 {
        self.organizations.keys().map(|org| self.rows(org, table).len() as u64).sum()
    }

    /// Returns the number of records. A genesis is part of its formation's record.
    pub(crate) fn records(&self) -> u64 {
        Table::ALL
            .into_iter()
            .filter(|table| *table != Table::Genesis)
            .map(|table| self.count(table))
            .sum()
    }
}

/// Reads the store that the arguments select.
pub(crate) async fn read(
    arguments: &Arguments,
    environment: &dyn Environment,
) -> Result<Store, Failure> {
    if let Some(path) = arguments.redb.clone() {
        let reading = tokio::task::spawn_blocking(move || file::read(&path));
        let corrupt = |_| {
            Failure::new(
                Exit::Failed,
                "could not read the redb file: it is corrupt; use a backup of it",
            )
        };
        return reading.await.map_err(corrupt)?;
    }
    let url = crate::keys::setting(
        environment,
        "PEAT_STORAGE_POSTGRES_URL",
        arguments.postgres_url_file.as_deref(),
    )?;
    let url = url.ok_or_else(|| {
        crate::usage("set PEAT_STORAGE_POSTGRES_URL, or use --postgres-url-file FILE")
    })?;
    postgres::read(&url, arguments, environment).await
}

#[cfg(not(feature = "postgres"))]
mod postgres {
    pub(super) async fn read(
        _: &str,
        _: &crate::Arguments,
        _: &dyn super::Environment,
    ) -> Result<super::Store, super::Failure> {
        let why = peat_gateway_host::missing_feature::missing_feature("postgres");
        Err(crate::usage(format!("importing from Postgres {why}")))
    }
}
