//! Golden bytes of the records and commands that move an organization.

use peat_gateway_state::command::*;
use peat_gateway_state::record::*;

use super::Samples;
use crate::support::make::org;

pub(super) fn add(samples: &mut Samples, fence: Fence) {
    use RelocationPhase::*;
    samples.add_variants(&[Stopping, Stopped, HandedOver([2; 16]), InTransit, Arrived]);
    let mut relocation = Relocation::new(org("acme"), ([1; 16], 2), 3);
    relocation.phase = HandedOver([2; 16]);
    relocation.is_pruned = true;
    samples.add("full", &relocation);
    relocation.revoked_at = Some(4);
    samples.add("revoked", &relocation);
    samples.add("full", &Successor::new([2; 16], [1; 16]));
    samples.add_variants(&[
        MoveStep::Begin,
        MoveStep::Cancel,
        MoveStep::HandOver { receipt: "r".into(), replaces: true },
        MoveStep::Accept("c".into()),
    ]);
    let step = MoveOrganization::new(org("acme"), MoveStep::Begin);
    samples.add("full", &step);
    let confirmation = ConfirmStop::new(fence, org("acme"), 2);
    samples.add("full", &confirmation);
    samples.add_nested(&[Command::MoveOrganization(step), Command::ConfirmStop(confirmation)]);
}
