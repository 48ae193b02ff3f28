//! Reads and lists provisioned users and groups.

use peat_gateway_scim::{Attributes, Meta, Page, ResourceType};
use peat_gateway_state::record::{DirectoryEntry, DirectoryIndex};
use peat_gateway_state::{Reader, query};
use serde_json::{Value, json};

use super::{ScimRequest, ScimTarget, stored_attributes};
use crate::Error;

impl ScimRequest {
    /// Returns one user or group.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(&self, target: &ScimTarget, id: &str) -> Result<Value, Error> {
        let this = self.clone();
        let target = target.clone();
        let id = id.to_owned();
        let read = move |state: &dyn Reader| {
            this.selected(state, &target, &this.existing(state, &target, &id)?)
        };
        Ok(self.store.read_linearizable(0).await?.read_long(read).await?.value)
    }

    /// Returns a page of the resources that match, ordered by target and ID. The first target specifies the page.
    ///
    /// # Errors
    /// The errors common to all reads.
    pub async fn list(
        &self,
        first: &ScimTarget,
        second: Option<&ScimTarget>,
    ) -> Result<Value, Error> {
        let this = self.clone();
        let mut page = first.query.page();
        let targets: Vec<_> = std::iter::once(first).chain(second).cloned().collect();
        let read = move |state: &dyn Reader| {
            targets.iter().try_for_each(|target| this.fill(state, target, &mut page))?;
            Ok(page.finish())
        };
        Ok(self.store.read_linearizable(0).await?.read_long(read).await?.value)
    }

    fn fill(&self, state: &dyn Reader, target: &ScimTarget, page: &mut Page) -> Result<(), Error> {
        let ScimTarget { resource, query } = target;
        let kind = target.kind();
        let mut visit = |entry: DirectoryEntry| {
            let rendered =
                || self.render(state, *resource, &entry, query.filters_by(relation(*resource)));
            if entry.is_deleted || (query.is_filtered() && !query.matches(&rendered()?)) {
                return Ok(());
            }
            page.add(|| self.selected(state, target, &entry))
        };
        let indexes = [
            (resource.name_attribute(), DirectoryIndex::Name(kind)),
            ("externalId", DirectoryIndex::ExternalId(kind)),
        ];
        let indexed =
            indexes.into_iter().find_map(|(name, by)| Some((by, query.required_value(name)?)));
        if let Some((index, value)) = indexed {
            query::indexed_entries(state, &self.provider, index, value)?
                .into_iter()
                .try_for_each(visit)?;
        } else if let Some(id) = query.required_value("id") {
            query::directory_entry(state, &self.provider, kind, id)?
                .into_iter()
                .try_for_each(visit)?;
        } else {
            let mut result = Ok(());
            query::scan_directory(state, &self.provider, kind, &mut |entry| {
                result = visit(entry);
                result.is_ok()
            })?;
            result?;
        }
        Ok(())
    }

    pub(super) fn existing(
        &self,
        state: &dyn Reader,
        target: &ScimTarget,
        id: &str,
    ) -> Result<DirectoryEntry, Error> {
        let entry = query::directory_entry(state, &self.provider, target.kind(), id)?;
        entry
            .filter(|entry| !entry.is_deleted)
            .ok_or_else(|| Error::not_found(target.resource.name(), id))
    }

    fn selected(
        &self,
        state: &dyn Reader,
        ScimTarget { resource, query }: &ScimTarget,
        entry: &DirectoryEntry,
    ) -> Result<Value, Error> {
        Ok(query.select(self.render(
            state,
            *resource,
            entry,
            query.returns(relation(*resource)),
        )?))
    }

    fn render(
        &self,
        state: &dyn Reader,
        resource: ResourceType,
        entry: &DirectoryEntry,
        has_relation: bool,
    ) -> Result<Value, Error> {
        let meta = Meta {
            base_url: &self.base_url,
            id: &entry.id,
            created_ms: entry.created_at,
            modified_ms: entry.stamp.changed_at,
        };
        Ok(resource.render(self.attributes(state, resource, entry, has_relation)?, meta))
    }

    /// Returns an entry's attributes. A group's members or a user's groups can be many, so they are optional.
    pub(super) fn attributes(
        &self,
        state: &dyn Reader,
        resource: ResourceType,
        entry: &DirectoryEntry,
        has_relation: bool,
    ) -> Result<Attributes, Error> {
        let mut attributes = stored_attributes(&entry.content.attributes)?;
        // The recovery log deactivates a user without changing its attributes.
        if !entry.content.is_active {
            attributes.insert("active".to_owned(), Value::Bool(false));
        }
        let related: Vec<Value> = match resource {
            _ if !has_relation => Vec::new(),
            ResourceType::User => {
                query::indexed_entries(state, &self.provider, DirectoryIndex::Groups, &entry.id)?
                    .into_iter()
                    .map(|group| json!({ "value": group.id, "display": group.content.name }))
                    .collect()
            }
            ResourceType::Group => {
                query::indexed_ids(state, &self.provider, DirectoryIndex::Members, &entry.id)?
                    .into_iter()
                    .map(|id| json!({ "$ref": ResourceType::User.location(&self.base_url, &id), "value": id }))
                    .collect()
            }
        };
        if !related.is_empty() {
            attributes.insert(relation(resource).to_owned(), related.into());
        }
        Ok(attributes)
    }
}

/// Returns the attribute that holds group memberships.
fn relation(resource: ResourceType) -> &'static str {
    match resource {
        ResourceType::User => "groups",
        ResourceType::Group => "members",
    }
}
