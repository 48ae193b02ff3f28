//! Paginates role bindings, API tokens and sessions across all owners whose records the caller may read.

use crate::service::expiry_time;
use peat_gateway_state::Reader;
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::keys::{self, KeyRange};
use peat_gateway_state::query::{self, Scoped};

use super::{Operation, Resource, authorize};
use crate::store::Store;
use crate::{Call, Error, Kind, Page, Reply, existing_organization, org_id};

/// Selects a page of access records.
#[derive(Clone, Debug)]
pub struct Listing {
    /// The organization to list. `None` lists all that the caller may read.
    pub org_id: Option<String>,
    /// The last ID of the previous page.
    pub after: Option<String>,
    /// Maximum number of records per page.
    pub limit: usize,
}

impl Listing {
    /// Returns a page of the records that `keep` accepts, ordered by owner and ID.
    pub(super) async fn page<T: Scoped>(
        &self,
        store: &Store,
        call: &Call,
        keep: fn(&dyn Reader, &T, u64) -> bool,
    ) -> Result<Reply<Page<T>>, Error> {
        let ranges = readable_ranges(call, self)?;
        let after = self.after.as_deref().map(ScopedId::parse).transpose().map_err(|_| {
            Error::new(
                Kind::Invalid,
                "invalid_query",
                "invalid cursor; use the one from the Link header",
            )
        })?;
        let after = after.as_ref().map(keys::scoped).unwrap_or_default();
        let snapshot = store.read(call).await?;
        if let Some(org) = &self.org_id {
            existing_organization(&snapshot, &org_id(org)?)?;
        }
        let now = expiry_time(snapshot.reader())?;
        let mut found = Vec::new();
        for range in ranges.into_iter().map(|range| keys::after(range, &after)) {
            if range.0 < range.1 && found.len() <= self.limit {
                query::scan_records(
                    snapshot.reader(),
                    T::SPACE,
                    &range,
                    false,
                    &mut |_, record| {
                        found.extend(
                            Some(record).filter(|record| keep(snapshot.reader(), record, now)),
                        );
                        found.len() <= self.limit
                    },
                )?;
            }
        }
        Ok(Reply { value: Page::cut(found, self.limit), index: snapshot.index() })
    }
}

fn readable_ranges(call: &Call, listing: &Listing) -> Result<Vec<KeyRange>, Error> {
    let check = |resource: Resource<'_>| authorize(&call.caller, Operation::ReadAccess, resource);
    if let Some(org) = &listing.org_id {
        check(Resource::Organization(org))?;
        return Ok(vec![keys::organization_range(&org_id(org)?)]);
    }
    let Err(denied) = check(Resource::Platform) else {
        return Ok(vec![keys::full_range()]);
    };
    let own = call
        .caller
        .organizations()
        .into_iter()
        .filter(|org| check(Resource::owner(Some(org))).is_ok());
    Some(own.map(keys::organization_range).collect::<Vec<_>>())
        .filter(|own| !own.is_empty())
        .ok_or(denied)
}

/// Parses a record ID from a path, and denies a caller that may not manage access for the record's owner.
pub(super) fn authorize_change<T: Scoped>(call: &Call, id: &str) -> Result<ScopedId, Error> {
    let id = ScopedId::parse(id).map_err(|_| Error::not_found(T::NOUN, id))?;
    authorize(&call.caller, Operation::ChangeAccess, Resource::owner(id.org.as_ref()))?;
    Ok(id)
}
