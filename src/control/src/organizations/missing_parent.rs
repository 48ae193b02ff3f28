//! Finds the real cause of `not_found`: an operation reports the record that it looked up, even if the record's
//! organization or formation is what doesn't exist.

use peat_gateway_cluster::Consistency;

use super::Organizations;
use crate::access::{Caller, Operation, Resource};
use crate::requests::limits::Effect;
use crate::requests::scope::Scope;
use crate::{Error, Kind};

impl Organizations {
    /// Returns the error for the organization, or else the formation, if it doesn't exist and the caller could see it
    /// if it did. Returns `None` otherwise, and if the state can't be read.
    pub async fn missing_parent(
        &self,
        caller: &Caller,
        org: &str,
        app: Option<&str>,
        effect: Effect,
    ) -> Option<Error> {
        if !caller.may(Operation::ReadOrganization, Resource::Organization(org)) {
            return None;
        }
        let app =
            app.filter(|app| caller.may(Operation::ReadFormation, Resource::Formation(org, app)));
        let scope = Scope { org: Some(org.to_owned()), app: app.map(str::to_owned) };
        // A read has already waited for the state that it needs, but the leader may have rejected a write in a state
        // that this node doesn't have yet.
        let stale = matches!(effect, Effect::Read);
        let consistency = Consistency { stale, ..Consistency::default() };
        let snapshot = self.store.read_with(consistency).await.ok()?;
        scope.check_exists(snapshot.reader()).err().filter(|error| error.kind == Kind::NotFound)
    }
}
