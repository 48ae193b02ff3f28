//! Resolves the organization or formation that a request refers to, and paginates its records.

use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::Formation;
use peat_gateway_state::{ReadError, Reader, query};

use crate::service::cluster::Snapshot;
use crate::service::store::Store;
use crate::service::{Call, Error, Operation, Page, Reply, Resource, authorize};

/// The validated IDs of an organization and one of its formations.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FormationRef {
    /// The organization's ID.
    pub org: OrgId,
    /// The formation's ID.
    pub app: AppId,
}

/// A query for a limited number of an organization's rows after a key.
type InOrganization<K, T> = fn(&dyn Reader, &OrgId, Option<&K>, usize) -> Result<Vec<T>, ReadError>;

/// A query for a limited number of a formation's rows after a key.
type InFormation<K, T> =
    fn(&dyn Reader, &OrgId, &AppId, Option<&K>, usize) -> Result<Vec<T>, ReadError>;

impl FormationRef {
    /// Combines two validated IDs.
    pub fn new(org: OrgId, app: AppId) -> Self {
        Self { org, app }
    }

    /// Parses both IDs from a path. A malformed ID is reported as not found.
    pub fn parse(org: &str, app: &str) -> Result<Self, Error> {
        Ok(Self { org: org_id(org)?, app: app_id(app)? })
    }

    /// Returns the formation's record, or `not_found`.
    pub fn formation(&self, snapshot: &Snapshot) -> Result<Formation, Error> {
        query::formation(snapshot.reader(), &self.org, &self.app)?.ok_or_else(|| self.not_found())
    }

    /// Returns an error that names both IDs, because a device must not learn which of them is wrong.
    pub fn not_found(&self) -> Error {
        Error::not_found(&format!("formation '{}' in an organization", self.app), self.org.as_str())
    }
}

/// Parses an organization ID from a path. A malformed ID is reported as not found.
pub fn org_id(text: &str) -> Result<OrgId, Error> {
    OrgId::parse(text).map_err(|_| Error::not_found("organization", text))
}

/// Parses a formation ID from a path. A malformed ID is reported as not found.
pub fn app_id(text: &str) -> Result<AppId, Error> {
    AppId::parse(text).map_err(|_| Error::not_found("formation", text))
}

/// Fails if the organization doesn't exist in this view.
pub fn existing_organization(snapshot: &Snapshot, org: &OrgId) -> Result<(), Error> {
    match query::organization(snapshot.reader(), org)? {
        Some(_) => Ok(()),
        None => Err(Error::not_found("organization", org.as_str())),
    }
}

impl Store {
    /// Returns a page of an organization's records.
    pub async fn page_of_organization<K, T>(
        &self,
        access: (&Call, Operation),
        org: &str,
        page: (Option<K>, usize),
        read: InOrganization<K, T>,
    ) -> Result<Reply<Page<T>>, Error> {
        let (call, operation) = access;
        let (after, limit) = page;
        authorize(&call.caller, operation, Resource::Organization(org))?;
        let org = org_id(org)?;
        let snapshot = self.read(call).await?;
        existing_organization(&snapshot, &org)?;
        let found = read(snapshot.reader(), &org, after.as_ref(), limit + 1)?;
        Ok(Reply { value: Page::cut(found, limit), index: snapshot.index() })
    }

    /// Returns a page of a formation's records.
    pub async fn page_of_formation<K, T>(
        &self,
        access: (&Call, Operation),
        formation: (&str, &str),
        page: (Option<K>, usize),
        read: InFormation<K, T>,
    ) -> Result<Reply<Page<T>>, Error> {
        let (call, operation) = access;
        let (org, app) = formation;
        let (after, limit) = page;
        authorize(&call.caller, operation, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.read(call).await?;
        scope.formation(&snapshot)?;
        let found = read(snapshot.reader(), &scope.org, &scope.app, after.as_ref(), limit + 1)?;
        Ok(Reply { value: Page::cut(found, limit), index: snapshot.index() })
    }
}
