//! Erasure, the resolution of divergences, and the counts of documents. (ADR 0062)

use peat_gateway_api_types::{DocumentStatus, DocumentTotalsView};
use peat_gateway_cdc::Erased;
use peat_gateway_state::command::{ChangeDocument, Command};
use peat_gateway_state::ids::{DocumentKey, Hash32};
use peat_gateway_state::query::erased_document;
use peat_gateway_state::record::{DeletionReason, DocumentAction, Formation};
use peat_gateway_state::{ReadError, Reader, query};

use super::Documents;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::requests::scope::Scope;
use crate::{Call, Error, Page, Reply};

/// The percentage of the document quota from which operators are warned.
const NEAR_QUOTA_PERCENT: u64 = 80;

impl Documents {
    /// Returns why a document is deleted, and what is still being done to it.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn status(
        &self,
        call: &Call,
        ids: (&str, &str),
        key: &str,
    ) -> Result<Reply<DocumentStatus>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        Ok(Reply {
            value: status(snapshot.reader(), call, &scope, &document_key(key)?)?,
            index: snapshot.index(),
        })
    }

    /// Ends a document's divergence in favor of the version with these heads, or of the current one.
    ///
    /// # Errors
    /// `not_found`, `invalid_body`, `quota_exceeded`, `version_not_enabled`. Choosing a withheld version needs the
    /// permission to change retention, and falls under the two-person rule.
    pub async fn resolve(
        &self,
        call: &Call,
        ids: (&str, &str),
        key: &str,
        heads: Option<&[String]>,
    ) -> Result<Reply<DocumentStatus>, Error> {
        let (org, app) = ids;
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        let parse = |text: &String| {
            let mut hash = Hash32::default();
            let invalid = |_| {
                Error::field("invalid_body", "/heads", "each head must have 64 hexadecimal digits")
            };
            hex::decode_to_slice(text.trim(), &mut hash.0).map(|()| hash).map_err(invalid)
        };
        let heads: Option<Vec<Hash32>> =
            heads.map(|heads| heads.iter().map(parse).collect()).transpose()?;
        let scope = FormationRef::parse(org, app)?;
        let key = document_key(key)?;
        self.request(
            call,
            ChangeDocument::new((scope.org, scope.app), key, DocumentAction::Resolve(heads)),
        )
        .await
    }

    pub(super) async fn request(
        &self,
        call: &Call,
        command: ChangeDocument,
    ) -> Result<Reply<DocumentStatus>, Error> {
        let scope = FormationRef::new(command.org_id.clone(), command.app_id.clone());
        let key = command.document.clone();
        let index = self.store.propose(call, Command::ChangeDocument(command)).await?.index;
        Ok(Reply {
            value: status(self.store.read_since(index).await?.reader(), call, &scope, &key)?,
            index,
        })
    }

    /// Returns the numbers of documents of the formations in `scope` that the caller may read, starting after the
    /// organization and formation in `after`, which a space separates.
    ///
    /// # Errors
    /// The caller isn't allowed to read any formation in `scope`, or the organization doesn't exist.
    pub async fn totals(
        &self,
        call: &Call,
        scope: Scope,
        after: Option<String>,
        limit: usize,
    ) -> Result<Reply<Page<DocumentTotalsView>>, Error> {
        scope.authorize(&call.caller, Operation::ReadFormation)?;
        let read = move |reader: &dyn Reader, caller: &_| {
            let formations = scope.formations(reader, caller, Operation::ReadFormation)?;
            let is_later =
                |one: &&Formation| after < Some(format!("{} {}", one.org_id, one.app_id));
            let all: Result<_, _> = formations
                .iter()
                .filter(is_later)
                .take(limit + 1)
                .map(|formation| totals(reader, formation))
                .collect();
            Ok(Page::cut(all?, limit))
        };
        self.store.read_blocking(call, read).await
    }
}

/// Returns a formation's numbers of documents.
///
/// # Errors
/// The state can't be read.
pub fn totals(reader: &dyn Reader, formation: &Formation) -> Result<DocumentTotalsView, ReadError> {
    let Formation { org_id, app_id, documents, .. } = formation;
    let stored = query::document_totals(reader, org_id, app_id)?;
    let mut view = DocumentTotalsView::default();
    view.org_id = org_id.to_string();
    view.app_id = app_id.to_string();
    view.live = documents.saturating_sub(stored.deleted).into();
    view.deleted = stored.deleted.into();
    view.diverged = stored.diverged.into();
    view.quota = query::organization(reader, org_id)?
        .map_or(0, |found| found.quotas.max_documents_per_formation.into());
    view.near_quota = view.live > 0 && 100 * view.live >= NEAR_QUOTA_PERCENT * view.quota;
    Ok(view)
}

pub(super) fn document_key(key: &str) -> Result<DocumentKey, Error> {
    DocumentKey::parse(key).map_err(|_| Error::not_found("document", key))
}

/// Returns the heads of the versions that are withheld because they may precede the document's erasure.
fn withheld(
    reader: &dyn Reader,
    FormationRef { org, app, .. }: &FormationRef,
    key: &DocumentKey,
) -> Result<Vec<Vec<Hash32>>, Error> {
    let is_erased = erased_document(reader, org, app, key)?.is_some();
    let divergence = query::document(reader, org, app, key)?
        .and_then(|head| head.divergence)
        .filter(|_| is_erased);
    let alternatives = divergence.into_iter().flat_map(|one| one.alternatives);
    Ok(alternatives.filter(|one| one.content.is_none()).map(|one| one.heads).collect())
}

fn status(
    reader: &dyn Reader,
    call: &Call,
    scope: &FormationRef,
    key: &DocumentKey,
) -> Result<DocumentStatus, Error> {
    let FormationRef { org, app, .. } = scope;
    let head = query::document(reader, org, app, key)?;
    let erased = erased_document(reader, org, app, key)?;
    if head.is_none() && erased.is_none() {
        return Err(Error::not_found("document", key.as_str()));
    }
    let reason =
        query::document_notes(reader, (org, app), key)?.deletion.map(|deletion| deletion.reason);
    let reason = reason.or_else(|| erased.as_ref().map(|_| DeletionReason::Erased));
    let request = query::document_requests(reader, org, app)?.pending.remove(key);
    // Since cluster version 10, the request of an erasure only informs the observer.
    let is_applied = |index| erased.as_ref().is_some_and(|erased| erased.index >= index);
    let is_rewriting =
        query::erasures(reader, org)?.iter().any(|one| one.app_id == *app && one.document == *key);
    let mut status = DocumentStatus::default();
    status.deleted = head.as_ref().is_none_or(|head| head.deleted);
    status.diverged = head.is_some_and(|head| head.divergence.is_some());
    status.reason = reason.filter(|_| status.deleted).map(|reason| reason.word().to_owned());
    status.erasing = is_rewriting
        || matches!(request, Some((DocumentAction::Erase, index)) if !is_applied(index));
    status.resolving = matches!(request, Some((DocumentAction::Resolve(_), _)));
    if let Some(record) = &erased
        && call.caller.may(Operation::ReadSink, Resource::Organization(org.as_str()))
    {
        let erased = Erased::new(app.clone(), key.clone(), record);
        status.sinks = Some(crate::sinks::erasure::of_all_sinks(reader, org, &erased)?);
    }
    status.erased_at = erased.map(|erased| erased.erased_at);
    let hexadecimal = |heads: Vec<Hash32>| heads.iter().map(ToString::to_string).collect();
    status.withheld = withheld(reader, scope, key)?.into_iter().map(hexadecimal).collect();
    Ok(status)
}
