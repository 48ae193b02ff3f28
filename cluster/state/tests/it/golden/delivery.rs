//! Samples of the stored types for sink status, seeks and catching up.

use peat_gateway_state::command::*;
use peat_gateway_state::record::*;

use super::{Samples, sink};
use crate::support::make::{self, app, doc, hash};

/// Adds the samples of delivery's records and commands.
pub(super) fn add(samples: &mut Samples) {
    use HaltCause::{Behind, Failing, Gone, LettersFull, Paused};
    let halt = Halt { cause: Behind, since: 1_700_000_000_000 };
    let last_failure =
        DeliveryFailure { since: 1, status: Some(503), reason: "later".into(), next_try_at: 300 };
    let staged = StagedDeadLetter {
        app_id: app("alpha"),
        document: doc("notes:1"),
        id: hash("row"),
        parts: 2,
    };
    let attempts = vec![make::attempt(300)];
    samples.add("full", &halt);
    samples.add("full", &last_failure);
    samples.add("full", &staged);
    samples.add("full", &attempts[0]);
    samples.add(
        "full",
        &SinkHistory {
            attempts: attempts.clone(),
            recovered_at: Some(7),
            ..SinkHistory::default()
        },
    );
    samples.add("staged", &RejectedEvent { staged: Some(staged), ..make::refused(3, 1, "no") });
    samples.add("halted", &Sink { attempts_max: Some(3), halt: Some(halt), ..sink() });
    samples.add("attempts", &CreateSink { attempts_max: Some(3), ..make::new_sink("acme", "S2") });
    samples
        .add("attempts", &UpdateSink { attempts_max: Some(3), ..make::sink_change("acme", "S1") });
    let changed = LastChange { by: "ana".into(), at: 300 };
    let link = PeerLink { since: 300, epoch: peat_gateway_state::ids::Epoch(9) };
    let name = || Some("orders".to_owned());
    samples.add("full", &changed);
    samples.add("full", &link);
    samples.add("link", &Peer { link: Some(link), ..make::peer(1, 5) });
    samples
        .add("changed", &Organization { changed: Some(changed.clone()), ..super::organization() });
    samples.add("changed", &Formation { changed: Some(changed.clone()), ..super::formation() });
    samples.add(
        "named",
        &Sink { changed: Some(changed), name: name(), credentials_set_at: Some(7), ..sink() },
    );
    samples.add("named", &CreateSink { name: name(), ..make::new_sink("acme", "S2") });
    samples.add("named", &UpdateSink { name: name(), ..make::sink_change("acme", "S1") });
    samples.add("round", &CursorAdvance { round: Some(9), ..make::advance("acme", "S1", 3, &[]) });
    samples.add("sequence", &Document { sequence: Some(300), ..Document::default() });
    samples.add(
        "numbered",
        &OrganizationCounters { numbered_through: Some(300), ..OrganizationCounters::default() },
    );
    let kinds = Some(vec![EventKind::Tombstone]);
    let key_prefixes = Some(vec!["notes:a".to_owned()]);
    samples.add("kinds", &SinkFilter { kinds, key_prefixes, ..SinkFilter::default() });
    let last_failure = Some(last_failure);
    samples.add(
        "round",
        &Cursor {
            by_content_through: Some(300),
            round: Some(9),
            last_failure: last_failure.clone(),
            ..Cursor::default()
        },
    );
    samples.add_variants(&[Paused, Behind, LettersFull, Gone, Failing]);
    samples.add_variants(&[
        SinkUpdate::Tried { attempts, last_failure },
        SinkUpdate::CatchesUp(300),
        SinkUpdate::Halted(Gone),
    ]);
    samples.add_variants(&[SeekTarget::Start(SinkStart::Now), SeekTarget::Sequence(300)]);
    samples.add_variants(&[SinkStart::Snapshot]);
    samples.add_variants(&[AuditAction::SeekSink, AuditAction::HaltSink]);
    let kind = "Kafka".to_owned();
    let settings = r#"{"topic":"t"}"#.to_owned();
    samples.add_variants(&[SinkKind::Described { kind, settings, version: 6 }]);
}
