//! Looks up who admitted a device, and when.

use peat_gateway_api_types::DeviceAdmission;
use peat_gateway_api_types::audit::entry::AuditEntryView;
use peat_gateway_state::ids::MeshNodeId;
use peat_gateway_state::record::{AdmissionBasis, AuditAction, AuditEntry, AuditMark, Certificate};
use peat_gateway_state::{Reader, query};

use super::{Audit, Chain, readable_chain};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Reply};

impl Audit {
    /// Returns a device's most recent admission, even if its certificate, token or formation no longer exists.
    pub async fn device_admission(
        &self,
        call: &Call,
        ids: (&str, &str),
        node: &str,
    ) -> Result<Reply<DeviceAdmission>, Error> {
        let (org, app) = ids;
        let (snapshot, chain) = readable_chain(&self.store, call, Some(org), Some(app)).await?;
        let FormationRef { org, app, .. } = FormationRef::parse(org, app)?;
        let node = MeshNodeId::from_trusted(node);
        let find = move |reader: &dyn Reader| {
            if let Some(entry) =
                query::marked_entry(reader, Some(&org), AuditMark::Admission(&app, &node))?
            {
                return Ok(from_entry(&chain, &node, entry));
            }
            let certificate = query::certificate(reader, &org, &app, &node)?;
            let found = certificate
                .map(|certificate| from_legacy_entry(reader, &chain, &certificate))
                .transpose()?;
            found.flatten().ok_or_else(|| Error::not_found("admitted device", node.as_str()))
        };
        snapshot.read_long(find).await
    }
}

fn from_entry(chain: &Chain, node: &MeshNodeId, entry: AuditEntry) -> DeviceAdmission {
    let detail = |name| entry.detail(name).map(str::to_owned);
    DeviceAdmission {
        node_id: node.to_string(),
        admitted_by: detail("admitted_by"),
        admitted_at: entry.time,
        grounds: detail("grounds").unwrap_or_default(),
        public_key: detail("public_key").unwrap_or_default(),
        entry: AuditEntryView::from_entry(chain.org.as_ref(), entry),
    }
}

/// Finds an admission from before cluster version 7, which has neither a mark nor details.
fn from_legacy_entry(
    reader: &dyn Reader,
    chain: &Chain,
    certificate: &Certificate,
) -> Result<Option<DeviceAdmission>, Error> {
    let Certificate { org_id, app_id, node_id, grounds, .. } = certificate;
    let target = format!("certificate/{org_id}/{app_id}/{node_id}");
    let mut found = None;
    query::scan_audit(reader, Some(org_id), chain.first..u64::MAX, true, &mut |entry| {
        let issued = entry.action == AuditAction::IssueCertificate && entry.result == "done";
        found = (issued && entry.target == target && entry.index <= certificate.serial)
            .then_some(entry);
        found.is_none()
    })?;
    let Some(entry) = found else { return Ok(None) };
    let admitted_by = match grounds {
        // The marks for the policy and the delegate are newer than this admission, so they would identify the
        // wrong person.
        AdmissionBasis::Open | AdmissionBasis::Delegate(_) => None,
        _ => query::admitted_by(reader, certificate, &entry.actor.principal)?,
    };
    let grounds = grounds.word().to_owned();
    let public_key = certificate.subject.to_string();
    Ok(Some(DeviceAdmission {
        admitted_by,
        grounds,
        public_key,
        ..from_entry(chain, node_id, entry)
    }))
}
