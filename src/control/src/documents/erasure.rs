//! Prepares the erasure of a document, which may no longer exist, or not yet. (ADR 0062)

use peat_gateway_api_types::DocumentStatus;
use peat_gateway_documents::query::{ContentCache, Source};
use peat_gateway_state::command::ChangeDocument;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::query::{erased_document, restore_state};
use peat_gateway_state::record::{DocumentAction, ErasureTerms, JournalRow, RELEARNING_MS};
use peat_gateway_state::{Reader, Space, keys, query};

use super::Documents;
use super::lifecycle::document_key;
use super::version_fields::Content;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Reply};

impl Documents {
    /// Erases a document.
    ///
    /// With `allows_unknown`, it also accepts a key of which the gateway has no trace.
    ///
    /// # Errors
    /// `not_found`, `quota_exceeded`, `version_not_enabled`, and `approval_required` under the two-person rule.
    pub async fn erase(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        key: &str,
        allows_unknown: bool,
    ) -> Result<Reply<DocumentStatus>, Error> {
        authorize(&call.caller, Operation::ChangeRetention, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let key = document_key(key)?;
        let mut command = ChangeDocument::new(
            (scope.org.clone(), scope.app.clone()),
            key.clone(),
            DocumentAction::Erase,
        );
        let snapshot = self.store.read_linearizable(0).await?;
        command.terms = Some(
            snapshot
                .read_long(move |reader| terms(reader, &scope, &key, allows_unknown))
                .await?
                .value,
        );
        self.request(call, command).await
    }
}

fn terms(
    reader: &dyn Reader,
    scope: &FormationRef,
    key: &DocumentKey,
    allows_unknown: bool,
) -> Result<ErasureTerms, Error> {
    let FormationRef { org, app, .. } = scope;
    let Some(head) = query::document(reader, org, app, key)? else {
        let now = query::clock(reader)?.now;
        let was_restored =
            restore_state(reader)?.lost.last().is_some_and(|(_, end)| now < end + RELEARNING_MS);
        let is_known = || {
            Ok::<_, Error>(
                erased_document(reader, org, app, key)?.is_some()
                    || has_traces(reader, scope, key)?,
            )
        };
        return Ok(ErasureTerms {
            allows_unknown: allows_unknown || was_restored || is_known()?,
            last_version: None,
        });
    };
    let policies = query::collection_policies(reader, org, app)?;
    let mut last_version = None;
    if let Some(policy) = policies.of(key).filter(|policy| !policy.version_fields.is_empty()) {
        let current =
            Source::new(reader, (org, app), &mut ContentCache::default())?.version(key, &head)?;
        last_version =
            current.and_then(|one| Content::parse(&one.json?).version(&policy.version_fields));
    }
    // The rows of a deleted formation remain for a moment.
    Ok(ErasureTerms { allows_unknown: true, last_version })
}

/// Whether a sink, a dead letter or the journal may have a document that was deleted with its formation, or forgotten.
fn has_traces(
    reader: &dyn Reader,
    FormationRef { org, app, .. }: &FormationRef,
    key: &DocumentKey,
) -> Result<bool, Error> {
    let mut is_found = reader.has(Space::EventIndex, &keys::leftover(org, app, key))?;
    for sink in query::sinks(reader, org, None, usize::MAX)? {
        let letters = query::dead_letters(reader, org, &sink.sink_id, None, usize::MAX)?;
        is_found |= letters.iter().any(|letter| letter.app_id == *app && letter.document == *key);
    }
    query::scan_records(
        reader,
        Space::Journal,
        &keys::organization_range(org),
        true,
        &mut |_, row: JournalRow| {
            is_found |= row.runs.iter().any(|run| run.app_id == *app && run.document == *key);
            !is_found
        },
    )?;
    Ok(is_found)
}
