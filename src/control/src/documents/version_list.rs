//! Lists and exports the versions of a document. (ADR 0069)

use peat_gateway_api_types::ObservedVersion;
use peat_gateway_api_types::query::VersionsQuery;
use peat_gateway_documents::query::{
    Fields, Format, Source, Version, VersionRange, Versions, versions_file,
};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::query::erased_document;

use super::Documents;
use super::lifecycle::document_key;
use super::queries::{QueryPage, VersionPage};
use super::remainders::items_ahead;
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Kind, Reply};

/// Size of the content at which a page of versions is cut short.
const PAGE_BYTES: usize = 4 << 20;
/// Maximum number of versions per export, and the size of their content in bytes. A larger export is rejected, because
/// the file is built in memory.
const EXPORT_VERSIONS_MAX: usize = 100_000;
const EXPORT_BYTES_MAX: usize = 16 << 20;

/// Which versions of a document to read.
struct Selection {
    key: DocumentKey,
    fields: Fields,
    range: VersionRange,
}

impl Documents {
    /// Returns a document's current version and the earlier ones that are known, newest first.
    ///
    /// # Errors
    /// `not_found`, `invalid_query`, `overloaded`, and `history_too_long` for a page that has no version to return.
    pub async fn versions(
        &self,
        call: &Call,
        ids: (&str, &str),
        key: &str,
        request: (VersionsQuery, QueryPage),
    ) -> Result<Reply<VersionPage>, Error> {
        let (org, app) = ids;
        let (parameters, page) = request;
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        let mut selection = Selection::new(key, &parameters, page.limit, PAGE_BYTES)?;
        let cursor = page.cursor.as_deref().map(serde_json::from_str).transpose();
        selection.range.cursor = cursor.map_err(|_| {
            Error::new(Kind::Invalid, "invalid_query", "the cursor belongs to another listing")
        })?;
        selection.range.ahead = items_ahead(page.limit, page.cursor.is_some());
        let (snapshot, scope) =
            self.read(call, org, app, "document", selection.key.as_str()).await?;
        // A remainder outlasts later changes, which can't alter the past, but not an erasure or its formation.
        let mesh_id = scope.formation(&snapshot)?.mesh_id;
        let erased = erased_document(snapshot.reader(), &scope.org, &scope.app, &selection.key)?;
        let erased_at = erased.map(|erased| erased.index);
        let page_id = |cursor: &str| {
            format!("{org}/{app} {mesh_id} {key:?} {erased_at:?} {parameters:?} {cursor}")
        };
        let remainders = &self.query_thread.remainders;
        let remainder = page.cursor.and_then(|cursor| remainders.take(&page_id(&cursor)));
        let index = snapshot.index();
        let list = move |source: &mut Source<'_>, _| {
            let mut versions = remainder.map_or_else(|| selection.read(source), Ok)?;
            let (page, cursor) = versions.next_page(selection.range.limit, PAGE_BYTES)?;
            Ok((selection.describe(source, &page)?, cursor, versions))
        };
        let (_, (rows, cursor, versions)) =
            self.query_thread.begin(snapshot, scope)?.step(list).await?;
        let cursor = cursor.map(|cursor| serde_json::json!(cursor).to_string());
        if let Some(cursor) = cursor.as_deref().filter(|_| !versions.is_exhausted()) {
            let bytes = versions.memory_bytes();
            remainders.keep(page_id(cursor), versions, bytes);
        }
        Ok(Reply { value: (rows, cursor), index })
    }

    /// Returns a file with a document's known versions, oldest first, and with the classification banner's text.
    ///
    /// # Errors
    /// As for [`Documents::versions`]; `invalid_query` also if there are too many.
    pub async fn export_versions(
        &self,
        call: &Call,
        ids: (&str, &str),
        key: &str,
        parameters: &VersionsQuery,
        format: Format,
        banner: Option<String>,
    ) -> Result<Reply<Vec<u8>>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        let mut selection = Selection::new(key, parameters, EXPORT_VERSIONS_MAX, EXPORT_BYTES_MAX)?;
        let (session, index) =
            self.begin(call, org, app, "document", selection.key.as_str()).await?;
        let write = move |source: &mut Source<'_>, _| {
            let mut versions = selection.read_all(source)?;
            versions.reverse();
            let rows = selection.describe(source, &versions)?;
            versions_file(&rows, format, &selection.fields, banner)?.map_err(Error::internal)
        };
        Ok(Reply { value: session.step(write).await?.1, index })
    }
}

impl Selection {
    fn new(
        key: &str,
        parameters: &VersionsQuery,
        limit: usize,
        bytes_max: usize,
    ) -> Result<Self, Error> {
        Ok(Self {
            key: document_key(key)?,
            fields: Fields::parse(parameters.fields.as_deref())?,
            range: VersionRange {
                from: parameters.from.unwrap_or(0),
                until: parameters.until.unwrap_or(u64::MAX),
                clock: parameters.clock.unwrap_or_default(),
                cursor: None,
                limit,
                bytes_max,
                ahead: 0,
            },
        })
    }

    fn read(&self, source: &mut Source<'_>) -> Result<Versions, Error> {
        let key = &self.key;
        let head = source.head(key)?.ok_or_else(|| Error::not_found("document", key.as_str()))?;
        Ok(source.versions(key, &head, self.range)?)
    }

    /// Returns all versions, latest first, unless they exceed the range's limits.
    fn read_all(&mut self, source: &mut Source<'_>) -> Result<Vec<Version>, Error> {
        let mut all = Vec::new();
        let mut versions = self.read(source)?;
        loop {
            let range = &mut self.range;
            let (page, cursor) = versions.next_page(range.limit, range.bytes_max)?;
            range.cursor = cursor;
            range.limit -= page.len();
            range.bytes_max = range.bytes_max.saturating_sub(page.iter().map(Version::bytes).sum());
            all.extend(page);
            if cursor.is_none() {
                return Ok(all);
            }
            if range.limit == 0 || range.bytes_max == 0 {
                let detail = format!(
                    "failed to export the versions of {}, because there are more than {EXPORT_VERSIONS_MAX} or they \
                     exceed {} MiB; export a shorter period with 'from' and 'until'",
                    self.key,
                    EXPORT_BYTES_MAX >> 20
                );
                return Err(Error::new(Kind::Invalid, "invalid_query", detail));
            }
            // A replay leaves versions for later if it has overestimated their size.
            if versions.is_exhausted() {
                versions = self.read(source)?;
            }
        }
    }

    fn describe(
        &self,
        source: &mut Source<'_>,
        versions: &[Version],
    ) -> Result<Vec<ObservedVersion>, Error> {
        let rows = versions.iter().map(|version| source.describe(&self.key, version, &self.fields));
        Ok(rows.collect::<Result<_, _>>()?)
    }
}
