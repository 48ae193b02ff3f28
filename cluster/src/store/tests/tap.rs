//! The rows that a tap reports.

use peat_gateway_state::command::DeleteOrganization;
use peat_gateway_state::{Command, Space, keys};

use super::{append, apply, command, create_organization, open, organization_id, populate};
use crate::Tap;

/// Nodes batch the same entries differently, and a watcher may have seen the organization on another node.
#[tokio::test]
async fn tap_reports_a_row_that_was_created_and_deleted_however_the_entries_are_batched() {
    let delete = DeleteOrganization { org_id: organization_id(4), expected_revision: None };
    let entries = [
        create_organization(4),
        create_organization(5),
        command(6, Command::DeleteOrganization(delete)),
    ];
    for batch_entries in 1..=entries.len() {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        populate(&store, 3).await;
        let tap = Tap::new(store.clone(), |space| (space == Space::Organization).then_some(1));
        tap.poll();
        append(&mut store.log(), entries.clone()).await;
        for batch in entries.chunks(batch_entries) {
            apply(&mut store.machine(), batch.to_vec()).await;
        }
        let touched = tap.poll().1.unwrap();
        let expected = [4, 5].map(|index| keys::organization(&organization_id(index)));
        assert_eq!(touched[&Space::Organization], expected.into(), "batches of {batch_entries}");
    }
}
