//! Lists and exports the versions of a document. (ADR 0069)

use peat_gateway_api_types::query::VersionsQuery;
use peat_gateway_documents::query::{Fields, Format, Source, versions_file};
use peat_gateway_state::ids::DocumentKey;

use super::Documents;
use super::lifecycle::document_key;
use super::queries::{QueryPage, VersionPage};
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
    from: u64,
    until: u64,
    /// The position of the previous page's last version.
    before: Option<(u64, u64)>,
    limit: usize,
    bytes_max: usize,
}

impl Documents {
    /// Returns a document's current version and the earlier ones that are known, newest first.
    ///
    /// # Errors
    /// `not_found`, `invalid_query`, `overloaded`.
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
        let before = page.cursor.as_deref().map(serde_json::from_str::<(u64, u64)>).transpose();
        selection.before = before.map_err(|_| {
            Error::new(Kind::Invalid, "invalid_query", "the cursor belongs to another listing")
        })?;
        let (session, index) =
            self.begin(call, org, app, "document", selection.key.as_str()).await?;
        let list = move |source: &mut Source<'_>, _| selection.read(source);
        Ok(Reply { value: session.step(list).await?.1, index })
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
        let selection = Selection::new(key, parameters, EXPORT_VERSIONS_MAX, EXPORT_BYTES_MAX)?;
        let (session, index) =
            self.begin(call, org, app, "document", selection.key.as_str()).await?;
        let write = move |source: &mut Source<'_>, _| {
            let (mut versions, cursor) = selection.read(source)?;
            if cursor.is_some() {
                let detail = format!(
                    "failed to export the versions of {}, because there are more than {EXPORT_VERSIONS_MAX} or they \
                     exceed {} MiB; export a shorter period with 'from' and 'until'",
                    selection.key,
                    EXPORT_BYTES_MAX >> 20
                );
                return Err(Error::new(Kind::Invalid, "invalid_query", detail));
            }
            versions.reverse();
            versions_file(&versions, format, &selection.fields, banner)?.map_err(Error::internal)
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
            from: parameters.from.unwrap_or(0),
            until: parameters.until.unwrap_or(u64::MAX),
            before: None,
            limit,
            bytes_max,
        })
    }

    fn read(&self, source: &mut Source<'_>) -> Result<VersionPage, Error> {
        let key = &self.key;
        let head = source.head(key)?.ok_or_else(|| Error::not_found("document", key.as_str()))?;
        let mut found = Vec::new();
        if self.before.is_none() && head.last_modified <= self.until {
            let current = source.version((key, &head), None)?;
            found.extend(current.map(|version| ((u64::MAX, head.document_sequence), version)));
        }
        let mut bytes = 0;
        let mut has_more = false;
        source.scan_past(
            key,
            self.before,
            self.until,
            |position @ (superseded_at, _), version| {
                let is_in_range = superseded_at > self.from;
                has_more = is_in_range && (found.len() >= self.limit || bytes >= self.bytes_max);
                let is_listed = is_in_range && !has_more;
                bytes += version.json.as_ref().map_or(0, |json| json.len());
                found.extend(is_listed.then_some((position, version)));
                is_listed
            },
        )?;
        let last = found.last().filter(|_| has_more);
        let cursor = last.map(|(position, _)| serde_json::json!(position).to_string());
        let rows = found.iter().map(|(_, version)| source.describe(key, version, &self.fields));
        Ok((rows.collect::<Result<_, _>>()?, cursor))
    }
}
