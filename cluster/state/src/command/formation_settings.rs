//! Changes the settings of a formation that only the leader and the service interpret. Since cluster version 10.

use minicbor::{Decode, Encode};

use crate::ids::{AppId, OrgId};

/// Sets or resets some of a formation's settings, and keeps the others. Rejected with: `formation_not_found`.
///
/// `apply` stores and audits names and values without knowing them, so a new setting needs no new cluster version.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ChangeFormationSettings {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation's ID.
    #[n(1)]
    pub app_id: AppId,
    /// Each setting's name and its value as JSON; `None` resets it.
    #[n(2)]
    pub changes: Vec<(String, Option<String>)>,
}
