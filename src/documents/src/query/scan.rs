//! Examines a formation's documents in key order, and keeps the first matches in sort order.

use std::collections::BTreeSet;
use std::time::Instant;

use peat_gateway_api_types::{ObservedVersion, QueryResult, QueryWarning};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::Document;
use peat_gateway_state::{ReadError, query};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::fields::COLUMNS_MAX;
use super::filter::{Candidate, WHOLE_VALUE};
use super::lints::PendingLints;
use super::order::{self, Rank, SortValue};
use super::{InvalidQuery, Query, Source, Version, invalid, position};

/// The number of head records that are read at a time.
const HEADS_PER_READ: usize = 256;
/// Size of the matches' keys and sort values at which the limit is lowered. A single page never reaches it.
const FOUND_BYTES_MAX: usize = 16 << 20;
/// Size of the content at which a page, or a part of an export, is cut short.
const PAGE_BYTES: usize = 4 << 20;

/// How much of a formation a scan has to examine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Extent {
    /// Only enough for the page, unless the query sorts.
    Page,
    /// Everything, to count the matches.
    Total,
    /// Everything, to also collect the paths of the matches' fields.
    Columns,
}

/// A query in progress. All of its steps must read the same view.
pub struct Scan {
    pub(super) query: Query,
    extent: Extent,
    pub(super) limit: usize,
    /// The last match of the previous page.
    after: Option<Rank>,
    /// The last document that was examined.
    examined: Option<DocumentKey>,
    is_done: bool,
    /// The first `limit + 1` matches that follow `after`.
    pub(super) found: BTreeSet<Rank>,
    found_bytes: usize,
    /// Whether a match follows those in `found`.
    has_dropped_match: bool,
    /// The last match that was returned.
    returned: Option<Rank>,
    total: u64,
    unknown: u64,
    is_forgotten: bool,
    pub(super) columns: BTreeSet<String>,
    /// Whether the collection of any match has a time field.
    pub(super) has_device_time: bool,
    /// Whether a match has a position. It is known only along with the columns.
    pub(super) has_position: bool,
    lints: PendingLints,
    has_read_content: bool,
    /// Set when the last document has been examined.
    warnings: Vec<QueryWarning>,
}

/// Where a page ends: the sort order, the last match, and the numbers of the remaining [`PendingLints`].
#[derive(Serialize, Deserialize)]
struct Cursor(
    Option<(String, bool)>,
    Rank,
    #[serde(default, skip_serializing_if = "Vec::is_empty")] Vec<usize>,
);

/// Describes a sort order for a cursor.
fn order_of(query: &Query) -> Option<(String, bool)> {
    let (first, rest) = query.sort.split_first()?;
    let rest = rest
        .iter()
        .map(|field| format!(",{}{}", if field.is_descending { "-" } else { "" }, field.path));
    Some((rest.fold(first.path.clone(), |all, one| all + &one), first.is_descending))
}

impl Scan {
    /// Starts a scan for the `limit` matches that follow a cursor.
    ///
    /// # Errors
    /// The cursor belongs to another order.
    pub fn new(
        query: Query,
        extent: Extent,
        limit: usize,
        cursor: Option<&str>,
    ) -> Result<Self, InvalidQuery> {
        let cursor = cursor.map(|cursor| {
            let parsed = serde_json::from_str::<Cursor>(cursor).ok();
            let rest = parsed.filter(|one| one.0 == order_of(&query)).map(|one| (one.1, one.2));
            rest.ok_or_else(|| invalid("cursor", "belongs to a different sort order"))
        });
        let (after, lints): (Option<Rank>, Option<Vec<usize>>) = cursor.transpose()?.unzip();
        let extent =
            if !query.sort.is_empty() && extent == Extent::Page { Extent::Total } else { extent };
        let resumed = after.as_ref().filter(|_| extent == Extent::Page);
        Ok(Self {
            examined: resumed.map(|(_, key)| DocumentKey::from_trusted(key)),
            lints: PendingLints::new(&query, lints.as_deref()),
            has_read_content: false,
            warnings: Vec::new(),
            query,
            extent,
            limit,
            after,
            is_done: false,
            found: BTreeSet::new(),
            found_bytes: 0,
            has_dropped_match: false,
            returned: None,
            total: 0,
            unknown: 0,
            is_forgotten: false,
            columns: BTreeSet::new(),
            has_device_time: false,
            has_position: false,
        })
    }

    /// Whether a page can be returned before the scan is done. The next page then continues the scan.
    pub fn may_pause(&self) -> bool {
        self.extent == Extent::Page
    }

    /// Makes a scan that has to examine everything keep this many matches, so that it can return later pages too.
    pub fn read_ahead(&mut self, matches: usize) {
        if !self.may_pause() {
            self.limit = self.limit.max(matches);
        }
    }

    /// Whether the next page, if there is one, needs another scan.
    pub fn is_exhausted(&self) -> bool {
        self.may_pause() || self.found.is_empty()
    }

    /// Returns the approximate memory of the matches, in bytes.
    pub fn memory_bytes(&self) -> usize {
        // A tree's nodes are about half full.
        self.found_bytes + 2 * self.found.len() * size_of::<Rank>()
    }

    /// Returns the warnings of a scan that is done.
    pub fn warnings(&self) -> &[QueryWarning] {
        &self.warnings
    }

    /// Returns the number of matches so far.
    pub fn total(&self) -> u64 {
        self.total
    }

    /// Whether no match can be missing from the documents that were examined.
    pub fn is_complete(&self) -> bool {
        self.unknown == 0 && !self.is_forgotten
    }

    /// Examines at least one document, and further ones until the deadline. Returns whether the scan is done.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn step(&mut self, source: &mut Source<'_>, deadline: Instant) -> Result<bool, ReadError> {
        let reader = source.reader;
        let formation = source.formation;
        if let Some(at) = self.query.as_of.at {
            self.is_forgotten =
                at < query::document_totals(reader, formation.0, formation.1)?.forgotten_at;
        }
        while !self.is_done {
            let mut heads = Vec::with_capacity(HEADS_PER_READ);
            query::scan_documents(
                reader,
                formation,
                &self.query.prefix,
                self.examined.as_ref(),
                &mut |key, head| {
                    heads.push((key, head));
                    heads.len() < HEADS_PER_READ
                },
            )?;
            let is_last = heads.len() < HEADS_PER_READ;
            for (key, head) in heads {
                self.examine(source, &key, &head)?;
                self.examined = Some(key);
                // A lint that a full page leaves is most likely a mistake, so it is worth reading on.
                self.is_done =
                    self.may_pause() && self.found.len() > self.limit && self.lints.is_empty();
                if self.is_done || Instant::now() >= deadline {
                    return Ok(self.is_done);
                }
            }
            self.is_done = is_last;
        }
        self.warnings.extend(self.lints.take_warnings(self.has_read_content, self.after.is_some()));
        Ok(true)
    }

    fn examine(
        &mut self,
        source: &mut Source<'_>,
        key: &DocumentKey,
        head: &Document,
    ) -> Result<(), ReadError> {
        let query = &self.query;
        if query.collection.as_ref().is_some_and(|name| name != key.collection()) {
            return Ok(());
        }
        self.lints.see_collection();
        if source.erased.contains(key) || !query.is_of_wanted_device(key) {
            return Ok(());
        }
        let mut content = Value::Null;
        let version = if query.reads_content()
            || self.lints.need_content()
            || query.as_of.at.is_some()
            || head.deleted
            || self.extent == Extent::Columns
        {
            let Some(version) = source.version_as_of(key, head, query.as_of)? else {
                self.unknown += 1;
                return Ok(());
            };
            match version.json.as_deref().map(serde_json::from_str) {
                None => return Ok(()),
                Some(Ok(parsed)) => {
                    content = parsed;
                    self.has_read_content = true;
                }
                Some(Err(_)) => {
                    self.unknown += 1;
                    return Ok(());
                }
            }
            version
        } else {
            Version::of_head(head)
        };
        let position = query.bounds.and_then(|_| position::find(&content, source.policies.of(key)));
        let sender = source.names_of(version.sender)?;
        let candidate = Candidate::of_version(key, &version, sender, &content);
        self.lints.see(&candidate, position.is_some());
        let is_match = query.filter.as_ref().is_none_or(|filter| candidate.matches(filter))
            && (query.words.is_empty() || candidate.contains(&query.words))
            && query.bounds.is_none_or(|bounds| position.is_some_and(|at| bounds.contains(at)));
        if !is_match {
            return Ok(());
        }
        self.total += 1;
        let rank = order::rank(&candidate, &query.sort);
        if self.after.as_ref().is_none_or(|after| rank > *after) {
            self.found_bytes += order::bytes(&rank.0, &rank.1);
            self.found.insert(rank);
        }
        if self.found_bytes > FOUND_BYTES_MAX {
            self.limit = self.limit.min(self.found.len() - 1);
        }
        if self.found.len() > self.limit + 1 {
            self.has_dropped_match = true;
            self.found_bytes -=
                self.found.pop_last().map_or(0, |(value, key)| order::bytes(&value, &key));
        }
        self.has_device_time = self.has_device_time || !source.policies.time_fields(key).is_empty();
        if self.extent == Extent::Columns {
            self.has_position =
                self.has_position || position::find(&content, source.policies.of(key)).is_some();
            add_columns(&mut self.columns, None, &content);
        }
        Ok(())
    }

    /// Removes up to `limit` matches from the front, and describes them. Stops early at the deadline.
    pub(super) fn take(
        &mut self,
        source: &mut Source<'_>,
        limit: usize,
        deadline: Instant,
    ) -> Result<Vec<ObservedVersion>, ReadError> {
        let mut rows = Vec::new();
        let mut bytes = 0;
        while rows.len() < limit
            && bytes < PAGE_BYTES
            && (rows.is_empty() || Instant::now() < deadline)
            && let Some(rank) = self.found.pop_first()
        {
            self.found_bytes -= order::bytes(&rank.0, &rank.1);
            let key = DocumentKey::from_trusted(&rank.1);
            if source.erased.contains(&key) {
                continue;
            }
            let head =
                if self.query.sort.is_empty() { source.next_head(&key) } else { source.head(&key) };
            let head = head?.unwrap_or_default();
            // A match on its metadata alone is listed even if its content can't be decoded.
            let version = source.version_as_of(&key, &head, self.query.as_of)?;
            let version = version.unwrap_or_else(|| Version::of_head(&head));
            let row = source.describe(&key, &version, &self.query.fields)?;
            bytes += row.content.get().len();
            rows.push(row);
            self.returned = Some(rank);
        }
        Ok(rows)
    }

    /// Returns the next `limit` matches, which are cut short at the deadline. Its `next_cursor` is for [`Scan::new`].
    ///
    /// # Errors
    /// The state can't be read.
    pub fn page(
        &mut self,
        source: &mut Source<'_>,
        limit: usize,
        deadline: Instant,
    ) -> Result<QueryResult, ReadError> {
        let mut result = QueryResult::default();
        result.documents = self.take(source, limit, deadline)?;
        let last = match (self.found.is_empty() && !self.has_dropped_match, self.is_done) {
            (true, true) => None,
            (true, false) => self.examined.as_ref().map(|key| (SortValue::Absent, key.to_string())),
            (false, _) => self.returned.clone(),
        };
        let cursor = last.map(|rank| Cursor(order_of(&self.query), rank, self.lints.numbers()));
        result.next_cursor = cursor.and_then(|cursor| serde_json::to_string(&cursor).ok());
        for warning in self.warnings.drain(..) {
            result.add_warning(warning);
        }
        result.total = (!self.may_pause()).then_some(self.total);
        result.unknown = self.unknown;
        result.complete = self.is_complete();
        Ok(result)
    }
}

/// Adds the dotted paths of everything that isn't an object, until there are too many.
pub(super) fn add_columns(columns: &mut BTreeSet<String>, path: Option<String>, value: &Value) {
    match value {
        _ if columns.len() > COLUMNS_MAX => {}
        Value::Object(members) => members.iter().for_each(|(name, value)| {
            let inner = path.as_ref().map_or_else(|| name.clone(), |path| format!("{path}.{name}"));
            add_columns(columns, Some(inner), value);
        }),
        _ => drop(columns.insert(path.unwrap_or_else(|| WHOLE_VALUE.to_owned()))),
    }
}
