//! Client requests: HTTP for the gateway, and gRPC for etcd, whose few required messages are defined here.

use prost::Message as _;

use super::http::Request;

/// Value size of writes, bytes.
pub(super) const VALUE_BYTES: usize = 256;

/// The kind of request that a load's clients repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Workload {
    /// Replace a 256-byte value.
    Write,
    /// Read a register linearizably.
    Read,
    /// Read a register from the local state of the node that receives the request.
    StaleRead,
}

/// The API that clients speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    /// `PATCH` and `GET` of organizations.
    Gateway,
    /// `Put` and `Range`.
    Etcd,
}

impl Protocol {
    /// Returns a client's request for `key`, which is its `number`th.
    pub(super) fn request(self, workload: Workload, key: &str, number: u64) -> Request {
        match self {
            Protocol::Gateway => Self::gateway_request(workload, key, number),
            Protocol::Etcd => Self::etcd_request(workload, key, number),
        }
    }

    fn gateway_request(workload: Workload, key: &str, number: u64) -> Request {
        match workload {
            Workload::Write => {
                let body = [r#"{"display_name":""#, &value(number), r#""}"#].concat();
                Request::json("PATCH", format!("/orgs/{key}"), body)
            }
            Workload::Read => Request::get(format!("/orgs/{key}")),
            Workload::StaleRead => Request::get(format!("/orgs/{key}?consistency=stale")),
        }
    }

    fn etcd_request(workload: Workload, key: &str, number: u64) -> Request {
        let key = key.as_bytes().to_vec();
        if workload == Workload::Write {
            let value = value(number).into_bytes();
            return Request::grpc("/etcdserverpb.KV/Put", &Put { key, value }.encode_to_vec());
        }
        let serializable = workload == Workload::StaleRead;
        Request::grpc("/etcdserverpb.KV/Range", &Range { key, serializable }.encode_to_vec())
    }

    /// Reads from etcd's `Maintenance.Status` response whether the responding node is the leader.
    pub(super) fn etcd_leads(body: &[u8]) -> Option<bool> {
        let status = Status::decode(body.get(5..)?).ok()?;
        Some(status.leader != 0 && status.header?.member_id == status.leader)
    }
}

/// Returns the number padded with zeros to the size of a value. `format!` pads one zero at a time,
/// which cost the load generator more than everything else.
fn value(number: u64) -> String {
    let number = number.to_string();
    "0".repeat(VALUE_BYTES.saturating_sub(number.len())) + &number
}

/// The path of etcd's `Maintenance.Status`.
pub(super) const ETCD_STATUS: &str = "/etcdserverpb.Maintenance/Status";

#[derive(Clone, PartialEq, prost::Message)]
struct Put {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Range {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bool, tag = "7")]
    serializable: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Status {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}
