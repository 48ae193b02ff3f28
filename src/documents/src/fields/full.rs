//! The fields of an Automerge document, which has its whole history.

use std::cell::OnceCell;
use std::collections::HashMap;

use automerge::legacy::OpId;
use automerge::{Automerge, ChangeHash, ObjId, ObjType, Prop, ROOT, ReadDoc, Value as Stored};
use peat_gateway_api_types::exact_json::ExactJson;
use peat_gateway_api_types::{ChangeOrigin, DocumentField, FieldValue};
use peat_gateway_mesh::json::{self, JSON_DEPTH_MAX};
use serde_json::Value;

use super::wrapped::{self, Version};
use super::{FIELDS_MAX, below, edited_by, index, stored_kind};
use crate::Error;
use crate::LoadedDocument;
use crate::history::{wrapped_at, wrapped_bytes};

/// Lists a document's fields. `wrapper` is the field to unwrap.
pub(super) fn list(
    loaded: &LoadedDocument<'_>,
    document: &Automerge,
    wrapper: Option<&str>,
) -> Result<Vec<DocumentField>, Error> {
    let mut walk = Walk { loaded, document, fields: Vec::new(), edits: OnceCell::new() };
    if let Some(wrapper) = wrapper {
        walk.wrapped(wrapper)?;
    }
    for key in document.keys(ROOT).filter(|key| Some(key.as_str()) != wrapper) {
        walk.stored(&ROOT, key.into(), &[])?;
    }
    Ok(walk.fields)
}

struct Walk<'w> {
    loaded: &'w LoadedDocument<'w>,
    document: &'w Automerge,
    fields: Vec<DocumentField>,
    /// The last change within each object and to each counter. Built lazily, because it decodes every change.
    edits: OnceCell<HashMap<OpId, ChangeHash>>,
}

impl Walk<'_> {
    /// Lists the fields at and below one property of an Automerge object.
    fn stored(&mut self, object: &ObjId, prop: Prop, parent: &[Value]) -> Result<(), Error> {
        if self.fields.len() > FIELDS_MAX || parent.len() >= JSON_DEPTH_MAX {
            return Ok(());
        }
        let document = self.document;
        let mut values = document.get_all(object, prop.clone()).map_err(Error::internal)?;
        // Automerge lists the winner last.
        let Some((value, id)) = values.pop() else { return Ok(()) };
        let path = match &prop {
            Prop::Map(key) => below(parent, key.as_str()),
            Prop::Seq(index) => below(parent, *index),
        };
        let children: Vec<Prop> = match value {
            Stored::Object(ObjType::Map | ObjType::Table) => {
                document.keys(&id).take(FIELDS_MAX + 1).map(Prop::Map).collect()
            }
            Stored::Object(ObjType::List) => {
                (0..document.length(&id)).take(FIELDS_MAX + 1).map(Prop::Seq).collect()
            }
            _ => Vec::new(),
        };
        if children.is_empty() || !values.is_empty() {
            let concurrent =
                values.iter().map(|(value, id)| self.value(value, id)).collect::<Result<_, _>>()?;
            let before =
                self.last_change(&value, &id).and_then(|change| self.before(change, &path));
            self.fields.push(DocumentField {
                path: path.clone(),
                current: self.value(&value, &id)?,
                before,
                concurrent,
            });
        }
        children.into_iter().try_for_each(|child| self.stored(&id, child, &path))
    }

    fn value(&self, value: &Stored<'_>, id: &ObjId) -> Result<FieldValue, Error> {
        let change = self.origin(self.last_change(value, id))?;
        Ok(FieldValue {
            kind: stored_kind(value).to_owned(),
            value: ExactJson::Plain(json::value_at(self.document, value, id, None)),
            change,
        })
    }

    /// Returns the value at a path before a change. Resolves the path from the root, because writers replace
    /// whole maps.
    fn before(&self, change: ChangeHash, path: &[Value]) -> Option<ExactJson> {
        let document = self.document;
        let heads = document.get_change_meta_by_hash(&change)?.deps;
        let (value, id) = path.iter().try_fold((Stored::map(), ROOT), |(_, object), step| {
            let prop = step.as_str().map(Prop::from).or_else(|| index(step).map(Prop::Seq))?;
            document.get_at(object, prop, &heads).ok()?
        })?;
        Some(ExactJson::Plain(json::value_at(document, &value, &id, Some(&heads))))
    }

    /// Counters and objects keep the ID of the operation that created them, so later edits need a lookup.
    fn last_change(&self, value: &Stored<'_>, id: &ObjId) -> Option<ChangeHash> {
        if let ObjId::Id(counter, actor, _) = id
            && (value.is_counter() || value.is_object())
            && let Some(edit) =
                self.edits.get_or_init(|| self.find_edits()).get(&OpId(*counter, actor.clone()))
        {
            return Some(*edit);
        }
        self.document.hash_for_opid(id)
    }

    fn find_edits(&self) -> HashMap<OpId, ChangeHash> {
        let mut edits = HashMap::new();
        for change in self.document.get_changes(&[]) {
            edits.extend(edited_by(&change).map(|id| (id, change.hash())));
        }
        edits
    }

    fn origin(&self, change: Option<ChangeHash>) -> Result<Option<ChangeOrigin>, Error> {
        let change = change.and_then(|hash| self.document.get_change_meta_by_hash(&hash));
        change.map(|change| self.loaded.origin(change.hash, &change.actor)).transpose()
    }

    fn wrapped(&mut self, wrapper: &str) -> Result<(), Error> {
        let document = self.document;
        let version = |heads: &[ChangeHash]| {
            let (text, writer) = wrapped_at(document, wrapper, heads)?;
            Some((ExactJson::parse(text.as_bytes())?, writer))
        };
        let Some((content, write)) = version(&document.get_heads()) else { return Ok(()) };
        let mut concurrent = Vec::new();
        for (value, id) in document.get_all(ROOT, wrapper).map_err(Error::internal)? {
            if let Some(content) = wrapped_bytes(&value).and_then(ExactJson::parse) {
                concurrent.push((content, self.origin(document.hash_for_opid(&id))?));
            }
        }
        self.fields = wrapped::list(&content, write, &concurrent, |change| {
            let meta = document.get_change_meta_by_hash(&change);
            let earlier = meta.and_then(|change| version(&change.deps));
            Ok(Some(Version { origin: self.origin(Some(change))?, earlier }))
        })?;
        Ok(())
    }
}
