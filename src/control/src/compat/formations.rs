//! The formation requests that preceded [`FormationSpec`].

#![expect(deprecated, reason = "these are the conversions of the deprecated types")]

use peat_gateway_api_types::{EnrollmentBody, FormationSpec, SecretText};
use peat_gateway_state::record::{
    EnrollmentPolicy, EnrollmentSettings, Formation, FormationStatus, MeshAccess,
};

use crate::formations::{Formations, SharedKey, merge_enrollment};
use crate::{Call, Error, Reply};

#[doc(hidden)]
#[derive(Clone, Debug)]
#[deprecated = "use `FormationSpec`"]
pub struct NewFormation {
    pub app_id: String,
    pub enrollment_policy: EnrollmentPolicy,
    pub static_peers: Vec<String>,
    pub enrollment: Option<EnrollmentSettings>,
}

#[doc(hidden)]
#[derive(Clone, Debug, Default)]
#[deprecated = "use `FormationSpec`"]
pub struct FormationChanges {
    pub enrollment_policy: Option<EnrollmentPolicy>,
    pub status: Option<FormationStatus>,
    pub static_peers: Option<Vec<String>>,
    pub enrollment: Option<EnrollmentChanges>,
    pub disconnect_devices: bool,
}

#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
#[deprecated = "use `FormationSpec`"]
pub struct EnrollmentChanges {
    pub certificate_validity_ms: Option<u64>,
    pub shares_secret: Option<bool>,
    pub mesh_access: Option<MeshAccess>,
    pub adopts_certificates: Option<bool>,
    pub unsigned_until: Option<u64>,
}

impl EnrollmentChanges {
    pub fn apply_to_defaults(self) -> EnrollmentSettings {
        merge_enrollment(self.into_body(), EnrollmentSettings::default())
    }

    pub fn over_default(self) -> EnrollmentSettings {
        self.apply_to_defaults()
    }

    fn into_body(self) -> EnrollmentBody {
        EnrollmentBody {
            certificate_validity_ms: self.certificate_validity_ms,
            shares_secret: self.shares_secret,
            mesh_access: self.mesh_access.map(Into::into),
            adopts_certificates: self.adopts_certificates,
            unsigned_until: self.unsigned_until,
        }
    }
}

#[doc(hidden)]
impl Formations {
    #[must_use]
    pub fn on_shared_port(&self) -> Self {
        let mut formations = self.clone();
        formations.creates_on_shared_port = true;
        formations
    }

    pub async fn create(
        &self,
        call: &Call,
        org: &str,
        new: NewFormation,
    ) -> Result<Reply<Formation>, Error> {
        self.create_from_spec(call, org, self.spec_of(new)).await
    }

    pub async fn attach(
        &self,
        call: &Call,
        org: &str,
        new: NewFormation,
        shared: &SharedKey,
    ) -> Result<Reply<Formation>, Error> {
        let mut spec = self.spec_of(new);
        spec.shared_key = Some(shared.key.clone());
        spec.device_app_id = shared.device_app_id.clone();
        self.create_from_spec(call, org, spec).await
    }

    pub async fn import(
        &self,
        call: &Call,
        org: &str,
        new: NewFormation,
        genesis: &SecretText,
    ) -> Result<Reply<Formation>, Error> {
        let mut spec = self.spec_of(new);
        spec.genesis = Some(genesis.clone());
        self.create_from_spec(call, org, spec).await
    }

    pub async fn update(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        expected_revision: Option<u64>,
        changes: FormationChanges,
    ) -> Result<Reply<Formation>, Error> {
        let mut spec = FormationSpec::default();
        spec.enrollment_policy = changes.enrollment_policy.map(Into::into);
        spec.static_peers = changes.static_peers;
        spec.enrollment = changes.enrollment.map(EnrollmentChanges::into_body);
        spec.disconnect_devices = Some(changes.disconnect_devices);
        self.change(call, org, app, expected_revision, spec, changes.status).await
    }

    fn spec_of(&self, new: NewFormation) -> FormationSpec {
        let mut spec = FormationSpec::default();
        spec.app_id = Some(new.app_id);
        spec.enrollment_policy = Some(new.enrollment_policy.into());
        spec.static_peers = Some(new.static_peers);
        spec.enrollment = new.enrollment.map(|settings| EnrollmentBody {
            certificate_validity_ms: Some(settings.certificate_validity_ms),
            shares_secret: Some(settings.shares_secret),
            mesh_access: settings.mesh_access.map(Into::into),
            adopts_certificates: settings.adopts_certificates,
            unsigned_until: settings.unsigned_until,
        });
        spec.shared_port = Some(self.creates_on_shared_port);
        spec
    }
}
