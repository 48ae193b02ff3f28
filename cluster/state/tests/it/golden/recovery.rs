//! Golden bytes of rotation, relearning and the trust in a directory.

use peat_gateway_state::command::*;
use peat_gateway_state::record::*;

use super::Samples;
use crate::callers::id;
use crate::support::enroll::{key, node, signed};
use crate::support::make::{app, org, sealed};

pub(super) fn add(samples: &mut Samples) {
    let formation = || (org("acme"), app("alpha"));
    let mut rotation = Rotation::default();
    rotation.generation = 1;
    rotation.started_at = 2;
    rotation.started_by = "admin".into();
    rotation.finished_at = Some(3);
    rotation.secret_generation = 4;
    rotation.previous_authority = Some(key(5));
    rotation.authority_index = 6;
    rotation.trusted_from = 7;
    rotation.index = 8;
    samples.add("full", &rotation);
    let reissue = Reissue::new(1, signed("n1", 1));
    samples.add("full", &reissue);
    let mut start = RotationStart::new(sealed(2));
    start.previous_genesis = Some(sealed(1));
    start.previous_authority = Some(key(5));
    start.is_emergency = true;
    start.reissued = vec![reissue];
    samples.add("full", &start);
    let mut chosen = start.clone();
    chosen.is_secret_chosen = Some(true);
    samples.add("chosen", &chosen);
    samples.add_variants(&[
        TrustChange::StartRotation(Box::new(start)),
        TrustChange::FinishRotation(1),
        TrustChange::SetRenewalGrace(2),
        TrustChange::Confirm(vec![key(1)]),
    ]);

    let revocation = Relearned::Revocation {
        subject: key(1),
        node_id: node("n1"),
        revoked_at: 2,
        reason: "lost".into(),
    };
    samples.add_variants(&[Relearned::Certificate(signed("n1", 1)), revocation.clone()]);

    let mut trust = DirectoryTrust::default();
    trust.contacted_at = 1;
    trust.trust_ms = 2;
    trust.exempt = vec!["one".into()];
    trust.disabled_at = 3;
    samples.add("full", &trust);
    samples.add_variants(&[
        DirectoryChange::Contact,
        DirectoryChange::Configure { trust_ms: 1, exempt: trust.exempt },
    ]);

    let directory = ChangeDirectory::new(id("acme:login"), DirectoryChange::Contact);
    let trust = ChangeTrust::new(formation(), TrustChange::FinishRotation(1));
    let relearn = Relearn::new(formation(), revocation);
    samples.add("full", &directory);
    samples.add("full", &trust);
    samples.add("full", &relearn);
    samples.add_nested(&[
        Command::ChangeDirectory(directory),
        Command::ChangeTrust(trust),
        Command::Relearn(relearn),
    ]);
}
