//! Reads and changes a formation's [`FormationSettings`], whatever fields they have.

use peat_gateway_api_types::{FormationSettings, Strict, check_ranges};
use peat_gateway_state::command::{ChangeFormationSettings, Command};
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::formation_settings;
use serde::Deserialize as _;
use serde_json::{Map, Value};

use super::Formations;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Kind, Reply, Snapshot};

impl Formations {
    /// Returns a formation's settings.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn settings(
        &self,
        call: &Call,
        org: &str,
        app: &str,
    ) -> Result<Reply<FormationSettings>, Error> {
        authorize(&call.caller, Operation::ReadFormation, Resource::Formation(org, app))?;
        read(&self.store.read(call).await?, &FormationRef::parse(org, app)?)
    }

    /// Changes the settings that `patch` names. Null resets one.
    ///
    /// # Errors
    /// `not_found`, `invalid_body`, `invalid_settings`, `version_not_enabled`.
    pub async fn update_settings(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        patch: Map<String, Value>,
    ) -> Result<Reply<FormationSettings>, Error> {
        authorize(&call.caller, Operation::UpdateFormation, Resource::Formation(org, app))?;
        Strict::<FormationSettings>::deserialize(&patch)
            .map_err(|error| Error::new(Kind::Unprocessable, "invalid_body", error.to_string()))?;
        check_ranges::<FormationSettings>(&patch).map_err(|invalid| {
            Error::field(
                code::INVALID_SETTINGS,
                &format!("/{}", invalid.field),
                invalid.to_string(),
            )
        })?;
        let scope = FormationRef::parse(org, app)?;
        let change =
            |(name, value): (String, Value)| (name, (!value.is_null()).then(|| value.to_string()));
        let changes = patch.into_iter().map(change).collect();
        let command = ChangeFormationSettings {
            org_id: scope.org.clone(),
            app_id: scope.app.clone(),
            changes,
        };
        let command = Command::ChangeFormationSettings(command);
        let index = self.store.propose(call, command).await?.index;
        read(&self.store.read_since(index).await?, &scope)
    }
}

fn read(snapshot: &Snapshot, scope: &FormationRef) -> Result<Reply<FormationSettings>, Error> {
    scope.formation(snapshot)?;
    let stored = formation_settings(snapshot.reader(), &scope.org, &scope.app)?;
    Ok(Reply { value: FormationSettings::from_stored(&stored), index: snapshot.index() })
}
