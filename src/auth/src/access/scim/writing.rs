//! Creates, changes and deletes provisioned users and groups.

use std::collections::BTreeSet;

use peat_gateway_scim::{self as scim, Attributes, ResourceType};
use peat_gateway_state::command::{ChangeLifecycle, PutEntry};
use peat_gateway_state::record::{EntryContent, PERSON_NAME_BYTES_MAX, is_plain_name};
use peat_gateway_state::{Envelope, Reader};
use serde_json::Value;

use super::{ScimRequest, ScimTarget};
use crate::{Error, Kind};

/// Maximum size in bytes of a resource's attributes, without a group's members.
const ATTRIBUTES_BYTES_MAX: usize = 16 << 10;
/// Maximum number of attempts to change a resource that other requests are changing too.
const ATTEMPTS_MAX: usize = 16;

/// The body of a request that changes a resource.
#[derive(Clone)]
pub enum ScimChange {
    /// All of the resource's attributes.
    Replace(Attributes),
    /// A list of operations.
    Patch(Attributes),
}

impl ScimRequest {
    /// Creates a user or group, and returns its ID.
    ///
    /// # Errors
    /// `invalid_scim_request`, `already_exists`, `quota_exceeded`.
    pub async fn create(&self, target: &ScimTarget, body: &Attributes) -> Result<String, Error> {
        let mut attributes = target.resource.read(body)?;
        if target.resource == ResourceType::User {
            attributes.entry("active").or_insert(Value::Bool(true));
        }
        let id = ulid::Ulid::generate().to_string();
        let put = self.command(target, id.clone(), attributes, true, &BTreeSet::new())?;
        self.propose(ChangeLifecycle::PutEntry(put)).await.map(|()| id)
    }

    /// Changes a user or group. Deactivating a user offboards the person.
    ///
    /// # Errors
    /// `invalid_scim_request`, `not_found`, `already_exists`.
    pub async fn change(
        &self,
        target: &ScimTarget,
        id: &str,
        change: ScimChange,
    ) -> Result<(), Error> {
        for _ in 0..ATTEMPTS_MAX {
            let this = self.clone();
            let target = target.clone();
            let id = id.to_owned();
            let change = change.clone();
            let plan = move |state: &dyn Reader| this.plan(state, &target, &id, &change);
            let Some(put) = self.store.read_linearizable(0).await?.read_long(plan).await?.value
            else {
                return Ok(());
            };
            match self.propose(ChangeLifecycle::PutEntry(put)).await {
                Err(error) if error.kind == Kind::PreconditionFailed => {}
                done => return done,
            }
        }
        let detail =
            "failed to change the resource, because other requests keep changing it; try again";
        Err(Error::new(Kind::Unavailable, "scim_contention", detail))
    }

    /// Deletes a group, or deletes and offboards a user.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn delete(&self, target: &ScimTarget, id: &str) -> Result<(), Error> {
        let id = self.existing(self.store.read_linearizable(0).await?.reader(), target, id)?.id;
        let provider = self.provider.clone();
        let kind = target.kind();
        self.propose(ChangeLifecycle::DeleteEntry { provider, kind, id }).await
    }

    /// Returns the command for a change; `None` if it changes nothing, as in most of a provider's periodic syncs.
    fn plan(
        &self,
        state: &dyn Reader,
        target: &ScimTarget,
        id: &str,
        change: &ScimChange,
    ) -> Result<Option<PutEntry>, Error> {
        let resource = target.resource;
        let entry = self.existing(state, target, id)?;
        let before = self.attributes(state, resource, &entry, resource == ResourceType::Group)?;
        let members = texts(before.get("members"));
        let after = match change {
            ScimChange::Replace(body) => resource.read(body)?,
            ScimChange::Patch(body) => scim::patch(resource, before, body)?,
        };
        let put = self.command(target, entry.id, after, entry.content.is_active, &members)?;
        let is_same = put.content.attributes == entry.content.attributes
            && put.content.is_active == entry.content.is_active
            && put.added.is_empty()
            && put.removed.is_empty();
        Ok((!is_same).then_some(PutEntry { replaces_revision: Some(entry.stamp.revision), ..put }))
    }

    fn command(
        &self,
        target: &ScimTarget,
        id: String,
        mut attributes: Attributes,
        was_active: bool,
        members_before: &BTreeSet<String>,
    ) -> Result<PutEntry, Error> {
        let members = texts(attributes.remove("members").as_ref());
        // Omitting `active` must not reactivate a user.
        if !was_active {
            attributes.entry("active").or_insert(Value::Bool(false));
        }
        let key = |name: &str| match attributes.get(name).and_then(Value::as_str) {
            Some(text) if !is_plain_name(text) => Err(scim::Error::invalid_value(format!(
                "{name} must be at most {PERSON_NAME_BYTES_MAX} bytes long, without control characters"
            ))),
            text => Ok(text.map(|text| text.trim().to_owned())),
        };
        let content = EntryContent {
            name: key(target.resource.name_attribute())?.unwrap_or_default(),
            external_id: key("externalId")?,
            aliases: texts(attributes.get("emails")).into_iter().collect(),
            is_active: attributes.get("active") != Some(&Value::Bool(false)),
            attributes: Value::Object(attributes).to_string(),
        };
        if content.attributes.len() > ATTRIBUTES_BYTES_MAX {
            let detail =
                format!("the attributes exceed {ATTRIBUTES_BYTES_MAX} bytes; map fewer of them");
            return Err(scim::Error::invalid_value(detail).into());
        }
        Ok(PutEntry {
            provider: self.provider.clone(),
            kind: target.kind(),
            id,
            replaces_revision: None,
            content,
            added: members.difference(members_before).cloned().collect(),
            removed: members_before.difference(&members).cloned().collect(),
        })
    }

    async fn propose(&self, change: ChangeLifecycle) -> Result<(), Error> {
        self.store
            .propose_envelope(&Envelope::new(self.actor.clone(), change.into()))
            .await
            .map(drop)
    }
}

/// Returns the `value` of each item of a list, if it can be an ID or a name.
fn texts(list: Option<&Value>) -> BTreeSet<String> {
    let items = list.and_then(Value::as_array).into_iter().flatten();
    let values = items.filter_map(|item| item["value"].as_str()).map(str::trim);
    values.filter(|text| is_plain_name(text)).map(str::to_owned).collect()
}
