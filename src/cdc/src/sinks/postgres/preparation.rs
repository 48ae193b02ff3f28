//! Decides which columns a connection writes, after adding those that the tables lack.

use std::collections::BTreeMap;

use peat_gateway_state::record::Payload;

use super::extensions::Extensions;
use super::locations::{self, Usage};
use super::migration;
use super::sql::Sql;
use super::tables::{Added, Catalog, Table, Wanted};
use crate::sinks::Failure;

const COLLECTION: Added = &[("collection", "text")];
const PROVENANCE: Added =
    &[("received_from", "text"), ("diverged", "boolean"), ("versions", "jsonb")];
const IMAGES: Added = &[("op", "text"), ("before", "jsonb"), ("after", "jsonb")];

/// What the sink writes to its tables.
pub(super) struct Prepared {
    /// The columns of `events` that the sink writes besides those of the first release, with their types.
    pub(super) added_columns: Vec<(&'static str, &'static str)>,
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
    /// See [`Sql::has_row_addresses`].
    pub(super) fn has_row_addresses(&self) -> bool {
        self.tables.get("documents").is_some_and(|table| table.has_row_addresses)
    }

    /// Whether someone may have followed a warning's remedy since, or has added or dropped what events don't need.
    pub(super) async fn is_outdated(&self, sql: &Sql) -> Result<bool, Failure> {
        let is_watched = !self.warnings.is_empty() || self.wanted.locations || self.wanted.devices;
        Ok(is_watched && Catalog::read(sql).await?.tables != self.tables)
    }
}

impl Catalog {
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
        Ok(Prepared {
            added_columns: added,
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
}
