//! What an operator can do about each kind of gap.

use peat_gateway_api_types::GapReason;

/// The detail and the remedy of a stale document's gap.
pub(super) const STALE: &str = "the content may be stale: no connected device holds it, and nothing shows whether this device's \
                     version is newer or older";
pub(super) const STALE_REMEDY: &str = "compare the versions with `document get`, and choose one with `document resolve`; if the \
                            device has taken another's place, run `device replace`";
pub(super) const WITHHELD: &str =
    "the document was erased, and nothing shows that this device wrote its version afterward";
pub(super) const WITHHELD_REMEDY: &str = "keep it erased with `document resolve`, or publish the device's version with \
                            `document resolve --withheld`";

pub(super) fn remedy(reason: GapReason) -> &'static str {
    match reason {
        GapReason::FormationUnavailable => {
            "free the formation's UDP port on the leader, or restore access to the key that encrypts its genesis"
        }
        GapReason::OpenFileLimit => {
            "raise the hard limit on every node (`ulimit -Hn`, or `LimitNOFILE` in systemd) and restart it, or \
             suspend or delete other formations"
        }
        GapReason::PortNotExposed => "expose the formation's UDP port",
        GapReason::JournalFull => {
            "fix or delete the sink that lags (`sink status`), raise the quota (`org update --max-journal-bytes`), \
             or free disk space"
        }
        GapReason::HandshakeFailed => {
            "start the device with this formation's app ID and secret (`formation credentials`)"
        }
        GapReason::DeviceRejected => "enroll the device",
        GapReason::DeviceNotPushing => {
            "restart the device, whose circuit breaker has probably opened; setting \
             CIRCUIT_FAILURE_THRESHOLD=1000000 on the device prevents that"
        }
        GapReason::MalformedFrame => {
            "check the device's version and that none of its documents exceeds 16 MiB, then restart it so that it \
             resends everything"
        }
        GapReason::DocumentTooLarge => {
            "split the content into documents under 16 MiB, and delete this one on the device"
        }
        GapReason::KeyTooLong => {
            "store the content under a key of at most 1,024 bytes, and delete this document on the device"
        }
        GapReason::NestingTooDeep => {
            "flatten the document to at most 100 levels, or delete it on the device"
        }
        GapReason::DocumentRejected => {
            "delete the document on the device, and write its content under a new key"
        }
        GapReason::DocumentQuota => {
            "raise the quota (`org update --max-documents-per-formation`); the document then arrives within 10 minutes"
        }
    }
}
