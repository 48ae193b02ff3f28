//! Samples of the stored types for diverged documents and event senders.

use peat_gateway_state::command::EventBody;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{Alternative, Divergence, Document, EventRun, Provenance};

use super::Samples;
use crate::support::make::hash;

/// Adds the samples; `run` is a run without provenance.
pub(super) fn add(samples: &mut Samples, run: &EventRun) {
    let one = PublicKey([1; 32]);
    let other = PublicKey([2; 32]);
    let alternative =
        Alternative { heads: vec![hash("h")], holders: vec![other], content: Some("{}".into()) };
    samples.add("full", &alternative);
    let divergence = Divergence { holders: vec![one], alternatives: vec![alternative] };
    samples.add("full", &divergence);
    samples.add(
        "diverged",
        &Document {
            holder: Some(one),
            divergence: Some(divergence.clone()),
            ..Document::default()
        },
    );
    samples.add_variants(&[EventBody::Versions {
        hashes: vec![hash("h")],
        divergence,
        summary: "[]".into(),
    }]);
    let provenance =
        Provenance { received_from: Some("a".into()), diverged: true, versions: Some("[]".into()) };
    samples.add("full", &provenance);
    samples.add("provenance", &EventRun { provenance: Some(provenance), ..run.clone() });
}
