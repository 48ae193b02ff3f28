//! Runs document queries and exports. (ADR 0069)

use std::time::{Duration, Instant};

use peat_gateway_api_types::query::{AsOfQuery, ContentQuery};
use peat_gateway_api_types::{DocumentView, ObservedVersion, QueryResult, QueryWarning};
use peat_gateway_documents::AsOf;
pub use peat_gateway_documents::query::Format;
use peat_gateway_documents::query::{Export, Extent, Query, Scan, Source};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::AuditAction;

use super::Documents;
use super::open_listings::ViewId;
use super::query_thread::Session;
use super::remainders::items_ahead;
use crate::access::{Authenticator, Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::store::Store;
use crate::{Call, Caller, Error, Kind, Reply, Snapshot};

/// A query that has to examine everything fails after this long.
pub(super) const SCAN_TIME_MAX: Duration = Duration::from_secs(20);
/// Any other query returns what it has found after this long, with a cursor to continue from.
const PAGE_TIME_MAX: Duration = Duration::from_secs(5);
/// The time for describing a page's documents, after which the page is cut short.
const DESCRIBE_TIME_MAX: Duration = Duration::from_secs(2);
/// An export ends after this long, because its view keeps old rows on the disk.
const EXPORT_TIME_MAX: Duration = Duration::from_secs(1800);
const VIEW_CHANGED: &str = "documents have changed since the previous page, whose view this node doesn't have, so a match may \
                            be missing or listed twice; request all pages from one node within a minute of each other, or \
                            use an export";

/// Which page of a query to return.
#[derive(Debug)]
#[non_exhaustive]
pub struct QueryPage {
    /// Maximum number of documents.
    pub limit: usize,
    /// The previous page's cursor.
    pub cursor: Option<String>,
    /// Whether to count the matches on all pages.
    pub with_total: bool,
}

impl QueryPage {
    /// Selects up to `limit` documents after a cursor.
    pub fn new(limit: usize, cursor: Option<String>, with_total: bool) -> Self {
        Self { limit, cursor, with_total }
    }
}

/// A page of a document's versions, with the cursor of the next.
pub type VersionPage = (Vec<ObservedVersion>, Option<String>);

/// An export in progress.
pub struct QueryExport {
    /// The number of documents.
    pub total: u64,
    /// Whether no match can be missing.
    pub is_complete: bool,
    warnings: Vec<String>,
    progress: Option<(Session, Export)>,
    began: Instant,
    store: Store,
    authenticator: Authenticator,
    caller: Caller,
    scope: FormationRef,
}

impl Documents {
    /// Returns a page of the documents that match a query, at the present or at a Unix time in ms.
    ///
    /// # Errors
    /// `not_found`, `invalid_query`, `query_too_slow`, `overloaded`.
    pub async fn query(
        &self,
        call: &Call,
        formation: (&str, &str),
        query: (&ContentQuery, AsOfQuery),
        page: QueryPage,
    ) -> Result<Reply<QueryResult>, Error> {
        let (org, app) = formation;
        let (parameters, as_of) = query;
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        let extent = if page.with_total { Extent::Total } else { Extent::Page };
        let cursor = page.cursor.as_deref();
        let named = cursor
            .and_then(|cursor| cursor.split_once(' '))
            .and_then(|(view, rest)| Some((view.parse::<u64>().ok()?, rest)));
        let cursor = named.map(|(_, rest)| rest).or(cursor);
        let mut scan = Scan::new(
            self.parse(call, org, app, parameters, as_of).await?,
            extent,
            page.limit,
            cursor,
        )?;
        let (current, scope) =
            self.read(call, org, app, "query", &describe(parameters, as_of.at)).await?;
        let id = ViewId::of(&current, &scope)?;
        let listings = &self.query_thread.listings;
        let wanted = id.at(named.map_or(id.sequence, |(sequence, _)| sequence));
        let kept = named.and_then(|_| listings.take(&wanted));
        let has_changed = kept.is_none() && wanted != id;
        let (id, (snapshot, opened_at), newer) = match kept {
            Some(kept) => (wanted, kept, Some(current)),
            None => (id, (current, Instant::now()), None),
        };
        let index = newer.as_ref().unwrap_or(&snapshot).index();
        let mut session = self.query_thread.begin(snapshot, scope)?;
        newer.map(|newer| session.omit_erased(&newer)).transpose()?;
        let QueryPage { limit, with_total, .. } = page;
        // After an erasure, the matches have to be counted again.
        let erased = session.erased_count();
        let page_id = |cursor: &str| {
            format!("{id:?} {erased} {parameters:?} {as_of:?} {with_total} {cursor}")
        };
        let remainders = &self.query_thread.remainders;
        let (session, mut scan) = match cursor.and_then(|cursor| remainders.take(&page_id(cursor)))
        {
            Some(remainder) => (session, remainder),
            None => {
                scan.read_ahead(items_ahead(limit, cursor.is_some()));
                finish(session, scan).await?
            }
        };
        let describe = move |source: &mut Source<'_>, _| {
            Ok((scan.page(source, limit, Instant::now() + DESCRIBE_TIME_MAX)?, scan))
        };
        let (session, (mut result, scan)) = session.step(describe).await?;
        if has_changed {
            result.add_warning(QueryWarning::new(VIEW_CHANGED, None));
        }
        if let Some(cursor) = &mut result.next_cursor {
            if !scan.is_exhausted() {
                let bytes = scan.memory_bytes();
                remainders.keep(page_id(cursor), scan, bytes);
            }
            *cursor = format!("{} {cursor}", id.sequence);
            listings.keep(id, session.into_snapshot(), opened_at);
        }
        Ok(Reply { value: result, index })
    }

    /// Starts to export all documents that match a query.
    ///
    /// # Errors
    /// As for [`Documents::query`].
    pub async fn export(
        &self,
        call: &Call,
        formation: (&str, &str),
        query: (&ContentQuery, AsOfQuery),
        format: Format,
    ) -> Result<Reply<QueryExport>, Error> {
        let (org, app) = formation;
        let (parameters, as_of) = query;
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        let scan = format.scan(self.parse(call, org, app, parameters, as_of).await?)?;
        let (session, index) =
            self.begin(call, org, app, "export", &describe(parameters, as_of.at)).await?;
        let (session, scan) = finish(session, scan).await?;
        let total = scan.total();
        let is_complete = scan.is_complete();
        let warnings = scan.warnings().iter().map(|warning| warning.message.clone()).collect();
        let scope = FormationRef::parse(org, app)?;
        let progress = Some((session, Export::new(scan, format)?));
        Ok(Reply {
            value: QueryExport {
                total,
                is_complete,
                warnings,
                progress,
                began: Instant::now(),
                store: self.store.clone(),
                authenticator: self.authenticator.clone(),
                caller: call.caller.clone(),
                scope,
            },
            index,
        })
    }

    /// Validates a query, and finds the devices of its selector.
    async fn parse(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        parameters: &ContentQuery,
        as_of: AsOfQuery,
    ) -> Result<Query, Error> {
        let query = Query::parse(parameters, as_of)?;
        let scope = FormationRef::parse(org, app)?;
        let devices =
            self.rosters.selected_ids(call, &scope, parameters.selector.as_deref()).await?;
        Ok(query.of_devices(devices))
    }

    /// Records a read for the audit log, and takes a view and a place in the queue.
    pub(super) async fn begin(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        kind: &str,
        subject: &str,
    ) -> Result<(Session, u64), Error> {
        let (snapshot, scope) = self.read(call, org, app, kind, subject).await?;
        let index = snapshot.index();
        Ok((self.query_thread.begin(snapshot, scope)?, index))
    }

    /// Records a read for the audit log, and takes a view.
    pub(super) async fn read(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        kind: &str,
        subject: &str,
    ) -> Result<(Snapshot, FormationRef), Error> {
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        scope.formation(&snapshot)?;
        let target = format!("{kind}/{org}/{app}/{subject}");
        self.access_log.record(
            call,
            snapshot.reader(),
            Some(&scope.org),
            AuditAction::ReadDocument,
            target,
        )?;
        Ok((snapshot, scope))
    }
}

/// Returns the version that a document had, or the error that says why there is none.
pub(super) fn known(as_of: AsOf, app: &str, key: &DocumentKey) -> Result<DocumentView, Error> {
    match as_of {
        AsOf::Known(view) => Ok(*view),
        AsOf::Absent => Err(Error::not_found("document at that time with the key", key.as_str())),
        _ => {
            let detail = format!(
                "the version that {key} had at that time wasn't kept; to keep versions from now on, run \
                 `formation policy update {app} COLLECTION --keep-versions 7d`"
            );
            Err(Error::new(Kind::NotFound, "version_not_kept", detail))
        }
    }
}

impl QueryExport {
    /// Returns the next part of the file; `None` after the last.
    ///
    /// # Errors
    /// The caller has lost its access, the export has taken too long, or the state can't be read.
    pub async fn next(&mut self) -> Result<Option<Vec<u8>>, Error> {
        let Some((mut session, mut export)) = self.progress.take() else { return Ok(None) };
        if self.began.elapsed() > EXPORT_TIME_MAX {
            return Err(Error::new(
                Kind::Unavailable,
                "timeout",
                "the export wasn't downloaded in time",
            ));
        }
        let caller = self.authenticator.refresh(&self.caller).await?;
        authorize(
            &caller,
            Operation::ReadDocument,
            Resource::Formation(self.scope.org.as_str(), self.scope.app.as_str()),
        )?;
        session.omit_erased(&self.store.read_local().await?)?;
        let write = move |source: &mut Source<'_>, deadline| {
            Ok((export.next_part(source, deadline)?, export))
        };
        let (session, (part, export)) = session.step(write).await?;
        self.progress = (!export.is_done()).then_some((session, export));
        Ok(Some(part))
    }

    /// Adds the classification banner's text, if the format has a place for it. Call this before the first part.
    pub fn mark(&mut self, banner: String) {
        if let Some((_, export)) = &mut self.progress {
            export.mark(banner);
        }
    }

    /// Returns why the export may not be what was meant.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }
}

/// Advances a scan until it is done, or has a page to return.
async fn finish(mut session: Session, mut scan: Scan) -> Result<(Session, Scan), Error> {
    let began = Instant::now();
    loop {
        let is_done;
        let step =
            move |source: &mut Source<'_>, deadline| Ok((scan.step(source, deadline)?, scan));
        (session, (is_done, scan)) = session.step(step).await?;
        if is_done || (scan.may_pause() && began.elapsed() >= PAGE_TIME_MAX) {
            return Ok((session, scan));
        }
        if began.elapsed() >= SCAN_TIME_MAX {
            let detail = format!(
                "the query didn't finish within {} s; try again, which is faster, or narrow it with a collection or a \
                 prefix, or page through it without sort and total",
                SCAN_TIME_MAX.as_secs()
            );
            return Err(Error::new(Kind::Conflict, "query_too_slow", detail));
        }
    }
}

/// Describes a query for the audit log. Its pages and repetitions have the same text, so they share an entry.
fn describe(parameters: &ContentQuery, at: Option<u64>) -> String {
    let ContentQuery { collection, prefix, selector, filter, q, bbox, fields, .. } = parameters;
    let at = at.map(|at| at.to_string());
    let named = [
        ("at", &at),
        ("prefix", prefix),
        ("selector", selector),
        ("filter", filter),
        ("q", q),
        ("bbox", bbox),
        ("fields", fields),
    ];
    let given =
        named.into_iter().filter_map(|(name, value)| Some(format!(" {name}={}", value.as_ref()?)));
    let conditions: String = given.collect();
    let separator = if conditions.is_empty() { "" } else { ":" };
    format!("{}{separator}{conditions}", collection.as_deref().unwrap_or("*"))
}
