//! Scopes requests that span organizations and formations to those that the caller selected and may see.

use std::fmt::Display;

use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::keys::KeyRange;
use peat_gateway_state::record::Formation;
use peat_gateway_state::{Reader, Space, keys, query};

use crate::access::{Caller, Operation, Resource, authorize};
use crate::{Error, app_id, org_id};

/// The formations that a request covers. Defaults to all that are visible to the caller.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// Only formations of this organization.
    pub org: Option<String>,
    /// Only formations with this ID.
    pub app: Option<String>,
}

impl Scope {
    /// Denies a caller that isn't allowed to perform the operation anywhere in this scope.
    ///
    /// # Errors
    /// Same as [`authorize`].
    pub fn authorize(&self, caller: &Caller, operation: Operation) -> Result<(), Error> {
        let mut scopes =
            caller.grants().map(|grant| Resource::of(grant.org_id.as_ref(), grant.app_id.as_ref()));
        if scopes.any(|scope| self.is_visible(caller, operation, scope)) {
            return Ok(());
        }
        // Check against the caller's own organization, so that the error lists roles that the caller could get.
        let org =
            self.org.as_deref().or_else(|| caller.organizations().pop_first().map(OrgId::as_str));
        authorize(caller, operation, org.map_or(Resource::Platform, Resource::Organization))
    }

    /// Returns whether a resource is in this scope and the caller may perform the operation on it.
    pub(crate) fn is_visible(
        &self,
        caller: &Caller,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let fits =
            |wanted: &Option<String>, id: &str| wanted.as_deref().is_none_or(|wanted| wanted == id);
        let is_within = match resource {
            Resource::Platform => self.org.is_none(),
            Resource::Organization(org) => fits(&self.org, org),
            Resource::Formation(org, app) => fits(&self.org, org) && fits(&self.app, app),
        };
        is_within && caller.may(operation, resource)
    }

    /// Fails if the organization or its formation doesn't exist, because an empty result would hide a mistyped ID.
    /// The caller must have been authorized for this scope.
    pub(crate) fn check_exists(&self, reader: &dyn Reader) -> Result<(), Error> {
        let Some(org) = &self.org else { return Ok(()) };
        let id = org_id(org)?;
        if !query::has_organization(reader, &id)? {
            return Err(Error::not_found("organization", org));
        }
        if let Some(app) = &self.app
            && query::formation(reader, &id, &app_id(app)?)?.is_none()
        {
            return Err(Error::not_found("formation", app));
        }
        Ok(())
    }

    /// Returns the key ranges to read, in order. A tenant's request never reads another tenant's rows.
    pub(crate) fn ranges(&self, caller: &Caller) -> Vec<KeyRange> {
        match &self.org {
            Some(org) => vec![keys::organization_range(&OrgId::from_trusted(org))],
            None if caller.may(Operation::ReadOrganization, Resource::Platform) => {
                vec![keys::full_range()]
            }
            None => caller.organizations().into_iter().map(keys::organization_range).collect(),
        }
    }

    /// Returns the formations in this scope on which the caller may perform the operation, ordered by ID.
    pub(crate) fn formations(
        &self,
        reader: &dyn Reader,
        caller: &Caller,
        operation: Operation,
    ) -> Result<Vec<Formation>, Error> {
        self.check_exists(reader)?;
        let mut found = Vec::new();
        for range in self.ranges(caller) {
            query::scan_records(
                reader,
                Space::Formation,
                &range,
                false,
                &mut |_, one: Formation| {
                    if self.is_visible(
                        caller,
                        operation,
                        Resource::Formation(one.org_id.as_str(), one.app_id.as_str()),
                    ) {
                        found.push(one);
                    }
                    true
                },
            )?;
        }
        match &self.app {
            // Only visible formations count, so this doesn't reveal those of other organizations.
            Some(app) if found.is_empty() => Err(Error::not_found("formation", app)),
            _ => Ok(found),
        }
    }
}

/// A pagination cursor for lists that span formations.
#[derive(Debug)]
pub struct PageCursor {
    pub(crate) org: OrgId,
    pub(crate) app: AppId,
    pub(crate) id: String,
}

impl PageCursor {
    /// Encodes the cursor for a page that ends with this item.
    pub fn write(org: &OrgId, app: &AppId, id: &impl Display) -> String {
        format!("{org}/{app}/{id}")
    }

    /// Parses the output of [`PageCursor::write`]. `None` is the position before the first item.
    pub fn read(text: Option<&str>) -> Self {
        let mut parts = text.unwrap_or_default().splitn(3, '/');
        let mut next = || parts.next().unwrap_or_default().to_owned();
        Self { org: OrgId::from_trusted(next()), app: AppId::from_trusted(next()), id: next() }
    }
}
