//! Golden bytes of the records and commands of collection policies, deletions, decoding and audit retention.

use peat_gateway_state::codec;
use peat_gateway_state::command::*;
use peat_gateway_state::record::*;

use super::Samples;
use crate::support::make::{self, app, doc, hash, org, sink_id};

pub(super) fn add(samples: &mut Samples, fence: Fence) {
    let mut policy = CollectionPolicy::default();
    policy.collection = "tracks*".into();
    policy.version_fields = vec!["meta.at".into()];
    policy.expire_after_ms = Some(1000);
    policy.absence_ms = Some(2000);
    policy.expire_unheld = true;
    policy.soft_delete = false;
    policy.ignore = true;
    samples.add("full", &policy);
    let mut positioned = policy.clone();
    positioned.latitude_field = Some("y".into());
    positioned.longitude_field = Some("x".into());
    samples.add("position", &positioned);
    let set = SetPolicies::new((org("acme"), app("alpha")), None, vec![positioned]);
    samples.add("SetPolicies-position", &super::Extension(Command::SetPolicies(set)));
    let mut policies = CollectionPolicies::default();
    policies.policies = vec![policy.clone()];
    policies.revision = 1;
    policies.changed_at = 2;
    samples.add("full", &policies);
    let decoding = Decoding::new(false, true);
    samples.add("full", &decoding);

    use DeletionReason::*;
    samples.add_variants(&[
        Tombstone,
        Expired,
        Unheld,
        SoftDeleted,
        Ignored,
        Erased,
        FormationDeleted,
    ]);
    let mut deletion = Deletion::by_tombstone(hash("t"), 1);
    deletion.last_version = Some(("meta.at".into(), "2".into()));
    samples.add("full", &deletion);
    let mut notes = DocumentNotes::default();
    notes.deletion = Some(deletion);
    notes.dismissed = vec![vec![hash("h")]];
    samples.add("full", &notes);
    notes.unrefuted = Some((vec![hash("c")], vec![vec![hash("a")]]));
    samples.add("unrefuted", &notes);
    let mut totals = DocumentTotals::default();
    totals.deleted = 1;
    totals.diverged = 2;
    totals.forgotten_sequence = 3;
    totals.forgotten_at = 4;
    samples.add("full", &totals);
    samples.add_variants(&[DocumentAction::Erase, DocumentAction::Resolve(Some(vec![hash("h")]))]);
    let mut requests = DocumentRequests::default();
    requests.pending.insert(doc("a"), (DocumentAction::Erase, 1));
    samples.add("full", &requests);
    // Only `apply` creates one.
    let erasure = codec::encode(&(app("alpha"), doc("a"), 2_u64, 1_u64));
    samples.add("full", &codec::decode_exact::<Erasure>(&erasure).expect("these are its fields"));

    let formation = || (org("acme"), app("alpha"));
    let set = SetPolicies::new(formation(), Some(1), vec![policy]);
    let change = ChangeDocument::new(formation(), doc("a"), DocumentAction::Erase);
    let step = ContinueErasure::new(fence, org("acme"));
    let key = SetApplicationKey::new(formation(), Some(make::sealed(1)));
    let decode = SetSinkDecoding::new(org("acme"), sink_id("S1"), decoding);
    let retain = SetAuditRetention::new(Some(org("acme")), Some(10_000));
    let trim = TrimAudit::new(fence, Some(org("acme")));
    samples.add("full", &set);
    samples.add("full", &change);
    samples.add("full", &step);
    samples.add("full", &key);
    samples.add("full", &decode);
    samples.add("full", &retain);
    samples.add("full", &trim);
    samples.add_nested(&[
        Command::SetPolicies(set),
        Command::ChangeDocument(change),
        Command::ContinueErasure(step),
        Command::SetApplicationKey(key),
        Command::SetSinkDecoding(decode),
        Command::SetAuditRetention(retain),
        Command::TrimAudit(trim),
    ]);
}
