//! Lists and exports the versions of a document. (ADR 0069)

use peat_gateway_api_types::query::VersionsQuery;
use peat_gateway_documents::query::{Fields, Format, Source, VersionRange, versions_file};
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
    range: VersionRange,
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
        let cursor = page.cursor.as_deref().map(serde_json::from_str).transpose();
        selection.range.cursor = cursor.map_err(|_| {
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
            range: VersionRange {
                from: parameters.from.unwrap_or(0),
                until: parameters.until.unwrap_or(u64::MAX),
                clock: parameters.clock.unwrap_or_default(),
                cursor: None,
                limit,
                bytes_max,
            },
        })
    }

    fn read(&self, source: &mut Source<'_>) -> Result<VersionPage, Error> {
        let key = &self.key;
        let head = source.head(key)?.ok_or_else(|| Error::not_found("document", key.as_str()))?;
        let (versions, cursor) = source.versions(key, &head, self.range)?;
        let cursor = cursor.map(|cursor| serde_json::json!(cursor).to_string());
        let rows = versions.iter().map(|version| source.describe(key, version, &self.fields));
        Ok((rows.collect::<Result<_, _>>()?, cursor))
    }
}
