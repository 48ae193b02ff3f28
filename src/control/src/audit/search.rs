//! Searches and exports a chain. Time ranges use binary search, and other filters use a bounded scan.

use std::ops::Range;

use peat_gateway_state::audit::chain_target;
use peat_gateway_state::audit_text::DeviceTarget;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{AuditAction, AuditEntry};
use peat_gateway_state::{ReadError, Reader, query};

pub use super::filter::Search;
use super::{Audit, Chain, authorize_reading, readable_chain};
use crate::access::{Authenticator, Caller, Operation, Resource};
use crate::store::Store;
use crate::{Call, Error, Reply, rejections};

/// Maximum number of entries scanned per request. The response indicates where to continue.
const SCANNED_ENTRIES_MAX: u64 = 10_000;
/// Maximum number of entries scanned per count. The response indicates where to continue.
pub const COUNTED_ENTRIES_MAX: u64 = 100_000;
/// Maximum number of entries that an export holds in memory.
const EXPORT_PAGE_ENTRIES: usize = 1000;

/// A page of search results.
#[derive(Debug)]
pub struct AuditPage {
    /// The chain that the entries belong to.
    pub chain: Option<OrgId>,
    /// The matching entries, in scan order.
    pub entries: Vec<AuditEntry>,
    /// The range of entry numbers that hasn't been scanned yet.
    pub left: Range<u64>,
}

/// How many entries a search matches.
#[derive(Debug, PartialEq, Eq)]
pub struct AuditCount {
    /// The number of matches among the scanned entries.
    pub matches: u64,
    /// Entries below this number were not scanned. `None` if the count is complete.
    pub before: Option<u64>,
}

impl Audit {
    /// Returns the rejected device requests for an organization, newest first. They are read from the cluster's
    /// chain, which has a larger budget for them than the organization's.
    pub async fn search_rejected_devices(
        &self,
        call: &Call,
        org: &str,
        mut search: Search,
        limit: usize,
    ) -> Result<Reply<AuditPage>, Error> {
        let org = org.to_owned();
        let app = search.app.take();
        let (snapshot, own) = readable_chain(&self.store, call, Some(&org), app.as_deref()).await?;
        let sees_predecessors = call.caller.may(Operation::ReadAudit, Resource::Platform);
        let find = move |reader: &dyn Reader| {
            let is_reused = own.first > 1 && !sees_predecessors;
            if let Some(org) = own.org.as_ref().filter(|_| is_reused) {
                // Rejections are written up to one window late, so those in the first window may belong to the
                // previous organization with this ID.
                let window_ms = rejections::WINDOW.as_secs() * 1000;
                let created_at = query::organization(reader, org)?.map(|found| found.created_at);
                search.from = search.from.max(created_at.map(|time| time + window_ms));
            }
            let chain = Chain { org: None, first: 1, head: query::audit_head(reader, None)? };
            let page = AuditPage::begin(reader, chain, &search)?;
            page.fill(reader, true, limit, |entry| {
                Ok(entry.action == AuditAction::Rejected
                    && DeviceTarget::parse(&entry.target).is_some_and(|target| {
                        target.org == org && app.as_ref().is_none_or(|app| target.app == app)
                    })
                    && search.matches(reader, entry)?)
            })
        };
        snapshot.read_long(find).await
    }

    /// Counts the matching entries of a chain, reading only the newest `scanned_max` in the search's range.
    pub async fn count(
        &self,
        call: &Call,
        org: Option<&str>,
        search: Search,
        scanned_max: u64,
    ) -> Result<Reply<AuditCount>, Error> {
        let (snapshot, chain) =
            readable_chain(&self.store, call, org, search.app.as_deref()).await?;
        let count = move |reader: &dyn Reader| {
            let AuditPage { chain, left, .. } = AuditPage::begin(reader, chain, &search)?;
            let has_times = search.from.or(search.until).is_some();
            let is_ordered = !has_times || last_imported(reader, chain.as_ref())?.is_none();
            if left.is_empty() || (is_ordered && search.is_only_a_range()) {
                // A chain's numbers have no gaps.
                return Ok(AuditCount {
                    matches: left.end.saturating_sub(left.start),
                    before: None,
                });
            }
            let start = left.end.saturating_sub(scanned_max).max(left.start);
            let mut matches = 0;
            scan(reader, chain.as_ref(), start..left.end, false, |entry| {
                matches += u64::from(search.matches(reader, &entry)?);
                Ok(true)
            })?;
            Ok(AuditCount { matches, before: (start > left.start).then_some(start) })
        };
        snapshot.read_long(count).await
    }

    /// Returns a chain's matching entries, newest first.
    pub async fn search(
        &self,
        call: &Call,
        org: Option<&str>,
        search: Search,
        limit: usize,
    ) -> Result<Reply<AuditPage>, Error> {
        let (snapshot, chain) =
            readable_chain(&self.store, call, org, search.app.as_deref()).await?;
        let find = move |reader: &dyn Reader| {
            AuditPage::begin(reader, chain, &search)?
                .fill(reader, true, limit, |entry| search.matches(reader, entry))
        };
        snapshot.read_long(find).await
    }

    /// Starts an export of the matching entries that are currently in a chain, oldest first.
    pub async fn export(
        &self,
        call: &Call,
        org: Option<&str>,
        search: Search,
    ) -> Result<Reply<Export>, Error> {
        let (snapshot, chain) =
            readable_chain(&self.store, call, org, search.app.as_deref()).await?;
        let AuditPage { chain, left, .. } = AuditPage::begin(snapshot.reader(), chain, &search)?;
        let owner = chain.as_ref();
        self.access_log.record(
            call,
            snapshot.reader(),
            owner,
            AuditAction::ExportAudit,
            chain_target(owner),
        )?;
        let value = Export {
            store: self.store.clone(),
            authenticator: self.authenticator.clone(),
            caller: call.caller.clone(),
            search,
            chain,
            left,
        };
        Ok(Reply { value, index: snapshot.index() })
    }
}

/// An export in progress. Entries are immutable, so each page reads from a new view and a slow client doesn't
/// pin one.
pub struct Export {
    store: Store,
    authenticator: Authenticator,
    caller: Caller,
    search: Search,
    chain: Option<OrgId>,
    left: Range<u64>,
}

impl Export {
    /// Returns the next page, which may be empty, or `None` at the end. Fails if the caller has lost read
    /// permission.
    pub async fn next(&mut self) -> Result<Option<AuditPage>, Error> {
        if self.left.is_empty() {
            return Ok(None);
        }
        let caller = self.authenticator.refresh(&self.caller).await?;
        let search = self.search.clone();
        authorize_reading(&caller, self.chain.as_ref().map(OrgId::as_str), search.app.as_deref())?;
        let page =
            AuditPage { chain: self.chain.clone(), entries: Vec::new(), left: self.left.clone() };
        let fill = move |reader: &dyn Reader| {
            page.fill(reader, false, EXPORT_PAGE_ENTRIES, |entry| search.matches(reader, entry))
        };
        let page = self.store.read_local().await?.read_long(fill).await?.value;
        self.left = page.left.clone();
        Ok(Some(page))
    }
}

impl AuditPage {
    /// Returns an empty page whose unscanned range covers the search's times and numbers.
    fn begin(reader: &dyn Reader, chain: Chain, search: &Search) -> Result<Self, Error> {
        let at = |time: Option<u64>| {
            time.map(|time| query::audit_number_at(reader, chain.org.as_ref(), time)).transpose()
        };
        let starts = [search.after.map(|after| after.saturating_add(1)), at(search.from)?];
        let start = starts.into_iter().flatten().fold(chain.first, u64::max);
        // An imported entry is older than its position suggests, so the range must include them all.
        let imported = last_imported(reader, chain.org.as_ref())?.map_or(0, |number| number + 1);
        let end = [search.before, at(search.until)?.map(|end| end.max(imported))]
            .into_iter()
            .flatten()
            .fold(chain.head.number + 1, u64::min);
        Ok(Self { chain: chain.org, entries: Vec::new(), left: start..end })
    }

    fn fill(
        mut self,
        reader: &dyn Reader,
        newest_first: bool,
        limit: usize,
        is_wanted: impl Fn(&AuditEntry) -> Result<bool, ReadError>,
    ) -> Result<Self, Error> {
        let Range { start, end } = std::mem::take(&mut self.left);
        let mut scanned = 0;
        scan(reader, self.chain.as_ref(), start..end, newest_first, |entry| {
            scanned += 1;
            self.left = if newest_first { start..entry.number } else { entry.number + 1..end };
            self.entries.extend(is_wanted(&entry)?.then_some(entry));
            Ok(self.entries.len() < limit && scanned < SCANNED_ENTRIES_MAX)
        })?;
        Ok(self)
    }
}

/// Returns the number of a chain's last imported entry.
fn last_imported(reader: &dyn Reader, chain: Option<&OrgId>) -> Result<Option<u64>, Error> {
    Ok(chain.map(|org| query::last_imported_entry(reader, org)).transpose()?.flatten())
}

/// Visits a range of entries until `visit` returns `false` or fails.
fn scan(
    reader: &dyn Reader,
    chain: Option<&OrgId>,
    numbers: Range<u64>,
    newest_first: bool,
    mut visit: impl FnMut(AuditEntry) -> Result<bool, ReadError>,
) -> Result<(), ReadError> {
    let mut last = Ok(true);
    query::scan_audit(reader, chain, numbers, newest_first, &mut |entry| {
        last = visit(entry);
        matches!(last, Ok(true))
    })?;
    last.map(drop)
}
