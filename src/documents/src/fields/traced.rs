//! The fields of a materialized document, traced through its last changes.

use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap};

use automerge::legacy::{Op, OpId};
use automerge::{ActorId, Change};
use peat_gateway_api_types::exact_json::ExactJson;
use peat_gateway_api_types::{ChangeOrigin, DocumentField, FieldValue};
use peat_gateway_materialized::{Document, Written};
use peat_gateway_mesh::json::JSON_DEPTH_MAX;
use serde_json::Value;

use super::wrapped::{self, Version};
use super::{FIELDS_MAX, below, edited_by, stored_kind};
use crate::Error;
use crate::LoadedDocument;
use crate::history::wrapped_bytes;
use crate::timeline::Trace;

/// Lists the fields of `document`, which `trace` leads to. `wrapper` is the field to unwrap.
pub(super) fn list(
    loaded: &LoadedDocument<'_>,
    document: &Document,
    trace: Trace,
    wrapper: Option<&str>,
) -> Result<Vec<DocumentField>, Error> {
    let Trace { mut start, changes, applied, .. } = trace;
    let changes = Vec::from(changes);
    let mut by_actor = HashMap::<&ActorId, Vec<usize>>::new();
    for (at, change) in changes.iter().enumerate().filter(|(_, change)| !change.is_empty()) {
        by_actor.entry(change.actor_id()).or_default().push(at);
    }
    let mut walk = Walk {
        loaded,
        document,
        changes: &changes,
        by_actor,
        edits: OnceCell::new(),
        fields: Vec::new(),
        changed: BTreeMap::new(),
    };
    if let Some(wrapper) = wrapper {
        walk.wrapped(wrapper)?;
    }
    for key in document.steps_below(None, FIELDS_MAX + 2) {
        if key.as_str() != wrapper {
            walk.stored(vec![key])?;
        }
    }
    let Walk { mut fields, changed, .. } = walk;
    let end = changed.keys().next_back().map_or(0, |last| last + 1);
    for (at, change) in changes.iter().enumerate().take(end).skip(applied) {
        for offset in changed.get(&at).into_iter().flatten() {
            let field = &mut fields[*offset];
            field.before = replaced(&start, change, field).map(ExactJson::Plain);
        }
        start.apply(change).map_err(Error::internal)?;
    }
    Ok(fields)
}

/// Returns the value at a field's path before a change. Resolves the path from the root, because writers replace
/// whole maps.
fn replaced(before: &Document, change: &Change, field: &DocumentField) -> Option<Value> {
    // The state includes changes that the writer hadn't seen. A concurrent value isn't the one that it replaced.
    let has_seen_all = before.heads().iter().all(|head| change.deps().contains(&head.hash));
    let value = before.values_at(&field.path).pop()?;
    (has_seen_all || field.concurrent.is_empty()).then(|| before.json_of(&value))
}

/// Changes are identified by their offsets in `changes`.
struct Walk<'w> {
    loaded: &'w LoadedDocument<'w>,
    document: &'w Document,
    changes: &'w [Change],
    /// Each actor's changes that have operations, in ascending order.
    by_actor: HashMap<&'w ActorId, Vec<usize>>,
    /// The last change within each object and to each counter. Built lazily, because it decodes every change.
    edits: OnceCell<HashMap<OpId, usize>>,
    fields: Vec<DocumentField>,
    /// The offsets of the fields that each change was the last to write.
    changed: BTreeMap<usize, Vec<usize>>,
}

impl Walk<'_> {
    /// Lists the fields at and below a path.
    fn stored(&mut self, path: Vec<Value>) -> Result<(), Error> {
        if self.fields.len() > FIELDS_MAX || path.len() > JSON_DEPTH_MAX {
            return Ok(());
        }
        let mut values = self.document.values_at(&path);
        let Some(winner) = values.pop() else { return Ok(()) };
        let children = self.document.steps_below(Some(&winner), FIELDS_MAX + 1);
        if children.is_empty() || !values.is_empty() {
            if let Some(change) = self.last_change(&winner) {
                self.changed.entry(change).or_default().push(self.fields.len());
            }
            self.fields.push(DocumentField {
                path: path.clone(),
                current: self.value(&winner)?,
                before: None,
                concurrent: values.iter().map(|lost| self.value(lost)).collect::<Result<_, _>>()?,
            });
        }
        children.into_iter().try_for_each(|child| self.stored(below(&path, child)))
    }

    fn value(&self, written: &Written) -> Result<FieldValue, Error> {
        Ok(FieldValue {
            kind: stored_kind(&written.value).to_owned(),
            value: ExactJson::Plain(self.document.json_of(written)),
            change: self.origin(self.last_change(written))?,
        })
    }

    /// Counters and objects keep the ID of the operation that created them, so later edits need a lookup.
    fn last_change(&self, Written { id, value }: &Written) -> Option<usize> {
        let find_edits = || {
            let changes = self.changes.iter().enumerate();
            changes.flat_map(|(at, change)| edited_by(change).map(move |id| (id, at))).collect()
        };
        let edits =
            (value.is_counter() || value.is_object()).then(|| self.edits.get_or_init(find_edits));
        edits.and_then(|edits| edits.get(id).copied()).or_else(|| self.writer(id))
    }

    /// Returns the change that contains an operation.
    fn writer(&self, id: &OpId) -> Option<usize> {
        let own = self.by_actor.get(id.actor())?;
        let at = *own.get(own.partition_point(|at| self.changes[*at].max_op() < id.counter()))?;
        (self.changes[at].start_op().get() <= id.counter()).then_some(at)
    }

    fn origin(&self, change: Option<usize>) -> Result<Option<ChangeOrigin>, Error> {
        let change = change.map(|at| &self.changes[at]);
        change.map(|change| self.loaded.origin(change.hash(), change.actor_id())).transpose()
    }

    fn wrapped(&mut self, wrapper: &str) -> Result<(), Error> {
        let values = self.document.values_at(&[wrapper.into()]);
        let Some(winner) = values.last() else { return Ok(()) };
        let mut concurrent = Vec::new();
        for Written { id, value } in &values {
            if let Some(content) = wrapped_bytes(value).and_then(ExactJson::parse) {
                concurrent.push((content, self.origin(self.writer(id))?));
            }
        }
        let Some(content) = wrapped_bytes(&winner.value).and_then(wrapped::parse) else {
            return Ok(());
        };
        self.fields =
            wrapped::list(&content, winner.id.clone(), &concurrent, |id| self.version(&id))?;
        Ok(())
    }

    /// Describes the version of a wrapper that an operation wrote; `None` if it or the one before isn't traced.
    fn version(&self, id: &OpId) -> Result<Option<Version<OpId>>, Error> {
        let Some(at) = self.writer(id) else { return Ok(None) };
        let operations = self.changes[at].decode().operations;
        let mut replaced = Some(id);
        // A change may write the wrapper several times. The highest predecessor is the value that the writer saw.
        while let Some(id) = replaced.filter(|id| self.writer(id) == Some(at)) {
            let pred = self.operation(at, &operations, id).and_then(|own| own.pred.iter().max());
            replaced = pred.filter(|pred| pred.counter() < id.counter());
        }
        let earlier = match replaced.map(|id| (id, self.writer(id))) {
            None => None,
            Some((_, None)) => return Ok(None),
            Some((id, Some(writer))) => {
                let operations = self.changes[writer].decode().operations;
                let value = self.operation(writer, &operations, id).and_then(Op::primitive_value);
                let content = value.and_then(|value| wrapped::parse(wrapped_bytes(&value.into())?));
                content.map(|content| (content, id.clone()))
            }
        };
        Ok(Some(Version { origin: self.origin(Some(at))?, earlier }))
    }

    /// Finds an operation among the decoded ones of the change that contains it.
    fn operation<'o>(&self, change: usize, operations: &'o [Op], id: &OpId) -> Option<&'o Op> {
        operations.get(usize::try_from(id.counter() - self.changes[change].start_op().get()).ok()?)
    }
}
