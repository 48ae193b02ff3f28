//! The audit log.

use std::time::Duration;

use peat_gateway_api_types::DeviceAdmission;
use peat_gateway_api_types::audit::entry::AuditEntryView;
use peat_gateway_cdc::sinks::credentials::SinkCredentials;
use peat_gateway_state::command::RejectionRecord;
use peat_gateway_state::query::AuditVerdict;
use peat_gateway_state::record::{Checkpoint, ForwardingSettings};

use crate::audit::Chain;
use crate::audit::forwarding::ForwardingStatus;
use crate::audit::search::{AuditCount, AuditPage, Export, Search};
use crate::rejections::FailedRequest;
use crate::{Call, Error, RejectionCounts, Reply, Service};

delegate! {
    async:
    device_admission(call: &Call, formation: (&str, &str), node: &str)
        -> Result<Reply<DeviceAdmission>, Error> = audit.device_admission;
    sign_audit(call: &Call, org: Option<&str>)
        -> Result<Reply<AuditEntryView>, Error> = checkpoints.create;
    sign_regularly(interval: Duration) -> () = checkpoints.run_schedule;
    forwarding(call: &Call, org: Option<&str>)
        -> Result<Reply<ForwardingStatus>, Error> = audit_forwarding.get;
    set_forwarding(
        call: &Call, org: Option<&str>, settings: ForwardingSettings,
        credentials: Option<SinkCredentials>, expected_revision: Option<u64>
    ) -> Result<Reply<ForwardingStatus>, Error> = audit_forwarding.set;
    end_forwarding(call: &Call, org: Option<&str>, expected_revision: Option<u64>)
        -> Result<Reply<()>, Error> = audit_forwarding.delete;
    audit_entry(call: &Call, org: Option<&str>, number: u64)
        -> Result<Reply<AuditEntryView>, Error> = audit.get;
    audit_status(call: &Call, org: Option<&str>)
        -> Result<Reply<(Chain, Option<Checkpoint>)>, Error> = audit.status;
    verify_audit(call: &Call, org: Option<&str>)
        -> Result<Reply<AuditVerdict>, Error> = audit.verify;
    record_refusals(batch: &str, refusals: Vec<RejectionRecord>)
        -> Result<(), Error> = rejections.write;
    count_audit(call: &Call, org: Option<&str>, search: Search, scanned_max: u64)
        -> Result<Reply<AuditCount>, Error> = audit.count;
    audit(call: &Call, org: Option<&str>, search: Search, limit: usize)
        -> Result<Reply<AuditPage>, Error> = audit.search;
    refused_devices(call: &Call, org: &str, search: Search, limit: usize)
        -> Result<Reply<AuditPage>, Error> = audit.search_rejected_devices;
    export_audit(call: &Call, org: Option<&str>, search: Search)
        -> Result<Reply<Export>, Error> = audit.export;
    note_failure(request: FailedRequest<'_>, error: &Error) -> () = rejections.report;
}

delegate! {
    refusals() -> &RejectionCounts = rejections.counts;
}
