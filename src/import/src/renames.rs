//! The `--rename` option, for IDs that are reserved or taken in the cluster.

use std::str::FromStr;

use peat_gateway_cli::Failure;
use peat_gateway_state::ids::{AppId, OrgId};

use crate::source::{Store, Table};
use crate::usage;

/// A new ID for an organization or a formation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rename {
    org: String,
    app: Option<String>,
    new: String,
}

impl FromStr for Rename {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (old, new) = text.split_once('=').ok_or("expected OLD=NEW or ORG/OLD=NEW")?;
        let old = old.trim();
        let new = new.trim();
        let (org, app) = old.split_once('/').map_or((old, None), |(org, app)| (org, Some(app)));
        match app {
            Some(_) => AppId::parse(new).map(drop),
            None => OrgId::parse(new).map(drop),
        }
        .map_err(|invalid| format!("the new {invalid}"))?;
        Ok(Self { org: org.to_owned(), app: app.map(str::to_owned), new: new.to_owned() })
    }
}

/// Returns the ID in the cluster of an organization, or of its formation `app`.
pub(crate) fn new_id(renames: &[Rename], org: &str, app: Option<&str>) -> String {
    let found = renames.iter().find(|rename| rename.org == org && rename.app.as_deref() == app);
    found.map_or_else(|| app.unwrap_or(org).to_owned(), |rename| rename.new.clone())
}

/// Rejects a rename that has no effect, because the import would then use an ID that the operator meant to avoid.
pub(crate) fn check(renames: &[Rename], store: &Store) -> Result<(), Failure> {
    for Rename { org, app, new } in renames {
        let (table, id) =
            app.as_ref().map_or((Table::Organizations, org), |app| (Table::Formations, app));
        let old = app.as_ref().map_or_else(|| org.clone(), |app| format!("{org}/{app}"));
        if !store.rows(org, table).iter().any(|row| row.id == *id) {
            return Err(usage(format!(
                "could not rename {old:?}: the store has no such ID; IDs are case-sensitive"
            )));
        }
        if new_id(renames, org, app.as_deref()) != *new {
            return Err(usage(format!("{old:?} is renamed twice; remove one --rename")));
        }
    }
    Ok(())
}
