//! Wire encoding of the versions that a build supports.

use std::time::Duration;

use peat_gateway_proto::cluster as proto;

use crate::status::NodeVersions;

/// Decodes the versions that a build supports.
pub(crate) fn versions_from_wire(versions: proto::NodeVersions) -> NodeVersions {
    let number = |wide: u32| u16::try_from(wide).unwrap_or(u16::MAX);
    NodeVersions {
        min: number(versions.min),
        max: number(versions.max),
        agrees_in: Duration::from_millis(versions.agrees_in_ms),
    }
}

/// Encodes the versions that a build supports.
pub(crate) fn versions_to_wire(versions: NodeVersions) -> proto::NodeVersions {
    // The delay is rounded up, because 0 means that the node agrees now.
    let agrees_in_ms = versions.agrees_in.as_micros().div_ceil(1000);
    proto::NodeVersions {
        min: versions.min.into(),
        max: versions.max.into(),
        agrees_in_ms: u64::try_from(agrees_in_ms).unwrap_or(u64::MAX),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn submillisecond_delay_is_not_rounded_down_to_agreement() {
        let versions = NodeVersions { min: 1, max: 2, agrees_in: Duration::from_micros(1) };
        let read = versions_from_wire(versions_to_wire(versions));
        assert_eq!((read.min, read.max, read.agrees_in.as_millis()), (1, 2, 1));
    }
}
