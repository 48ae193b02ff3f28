//! Samples of the stored types for the `state` payload and redaction.

use peat_gateway_state::command::{CreateSink, NewEvent, SinkUpdate, UpdateSink};
use peat_gateway_state::record::{Images, Payload, Redaction, RunEvent, Sink, Splice};

use super::{Samples, change, sink};
use crate::support::make;

pub(super) fn add(samples: &mut Samples) {
    let splice = Splice { prefix: 5, middle: b"300".to_vec(), suffix: 1 };
    samples.add("full", &splice);
    let images = Images {
        after: br#"{"a":1}"#.to_vec(),
        is_after_wrapped: true,
        before: Some(splice),
        is_before_wrapped: false,
    };
    samples.add("full", &images);
    samples.add("empty", &Images::default());
    let images = Some(images);
    samples.add("images", &NewEvent { images: images.clone(), ..change() });
    let change_hash = make::hash("h");
    samples.add(
        "images",
        &RunEvent { change_hash, patches: vec![], wrapping: None, images, device_time: None },
    );
    samples.add_variants(&[SinkUpdate::LacksImages(300)]);

    samples.add_variants(&[Payload::Patches, Payload::State]);
    let fields = Redaction { drop: vec!["owner.name".into()], hash: vec!["email".into()] };
    samples.add("full", &fields);
    let payload = Some(Payload::State);
    let redaction = || Some(fields.clone());
    samples.add("payload", &Sink { payload, redaction: redaction(), ..sink() });
    let created = make::new_sink("acme", "S2");
    let updated = make::sink_change("acme", "S1");
    samples.add("payload", &CreateSink { payload, redaction: redaction(), ..created });
    samples.add("payload", &UpdateSink { payload, redaction: redaction(), ..updated });
}
