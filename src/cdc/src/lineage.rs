//! The text of an organization's [lineage](crate::sinks::OpenContext::lineage).
//!
//! ```text
//!   OWN                         in a cluster that was never restored
//!   OWN PARENT FAMILY HEAD      after a restore
//! ```
//!
//! A move loses nothing, so it doesn't change the lineage.

use peat_gateway_state::ids::OrgId;
use peat_gateway_state::{ReadError, Reader, query};

/// Where the history of a restored organization comes from.
#[cfg(feature = "postgres")]
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ancestry<'t> {
    /// The lineage that the backup was taken from.
    pub(crate) parent: &'t str,
    /// The same for all clusters that descend from one cluster.
    pub(crate) family: &'t str,
    /// The last sequence in the backup.
    pub(crate) head: u64,
}

/// Returns an organization's lineage.
pub(crate) fn of(reader: &dyn Reader, org: &OrgId) -> Result<String, ReadError> {
    let (cluster, domain) =
        query::settings(reader)?.map(|one| (one.cluster_id, one.seal_domain)).unwrap_or_default();
    let created_at = query::organization(reader, org)?.map_or(0, |found| found.created_at);
    let name = |id: [u8; 16]| format!("{}-{created_at}", hex::encode(id));
    let own = name(query::known_as(reader, org, cluster)?);
    Ok(match query::origin(reader)?.zip(query::restored_head(reader, org)?) {
        Some((origin, head)) => {
            format!(
                "{own} {} {} {head}",
                name(query::known_as(reader, org, origin.cluster_id)?),
                name(domain)
            )
        }
        None => own,
    })
}

/// Splits a lineage into its own part and its ancestry.
#[cfg(feature = "postgres")]
pub(crate) fn split(lineage: &str) -> (&str, Option<Ancestry<'_>>) {
    match lineage.split(' ').collect::<Vec<_>>()[..] {
        [own, parent, family, head] => {
            (own, head.parse().ok().map(|head| Ancestry { parent, family, head }))
        }
        _ => (lineage, None),
    }
}
