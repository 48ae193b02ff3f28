//! Samples of the stored types for peat-node: wrapped content, and devices without certificates.

use peat_gateway_state::command::{CreateSink, UpdateSink};
use peat_gateway_state::record::{Document, Peer, RunEvent, Wrapping};

use super::Samples;
use crate::support::make;

pub(super) fn add(samples: &mut Samples) {
    samples.add_variants(&[Wrapping::Wrapped, Wrapping::Changed(b"[]".to_vec())]);
    let wrapping = Some(Wrapping::Wrapped);
    samples.add(
        "wrapped",
        &RunEvent {
            change_hash: make::hash("h"),
            patches: vec![],
            wrapping,
            images: None,
            device_time: None,
        },
    );
    samples.add("deep", &Document { too_deep: Some(true), ..Document::default() });
    samples.add("uncertified", &Peer { uncertified: Some(true), ..make::peer(1, 5) });
    let unwrap_value = Some(true);
    samples.add("unwrapping", &CreateSink { unwrap_value, ..make::new_sink("acme", "S2") });
    samples.add("unwrapping", &UpdateSink { unwrap_value, ..make::sink_change("acme", "S2") });
}
