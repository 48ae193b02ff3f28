//! Samples of an organization and a formation.

use peat_gateway_state::record::*;

use crate::support::make::{app, org};

pub(super) fn quotas() -> OrganizationQuotas {
    OrganizationQuotas {
        max_formations: 1,
        max_peers_per_formation: 2,
        max_documents_per_formation: 3,
        max_cdc_sinks: 4,
        max_enrollments_per_hour: 5,
        max_journal_bytes: 1 << 40,
    }
}

pub(super) fn organization() -> Organization {
    Organization {
        org_id: org("acme"),
        display_name: "Acme".into(),
        quotas: quotas(),
        created_at: 1,
        revision: 2,
        changed: None,
        history_retention: None,
    }
}

pub(super) fn formation() -> Formation {
    Formation {
        org_id: org("acme"),
        app_id: app("alpha"),
        mesh_id: "0A1B2C3D".into(),
        enrollment_policy: EnrollmentPolicy::Strict,
        status: FormationStatus::Suspended,
        created_at: 1,
        revision: 2,
        static_peers: vec!["host:1".into()],
        documents: 3,
        enrollment: None,
        mesh_slot: None,
        changed: None,
        shared_port: None,
    }
}
