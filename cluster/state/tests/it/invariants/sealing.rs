//! Generated steps for encryption keys.

use peat_gateway_state::command::*;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::{Command, Space, query};
use proptest::prelude::*;

use crate::support::make::{self, app, org};
use crate::support::{Cluster, Rows};

/// What a step does.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Action {
    Report,
    Begin,
    Rewrap,
    Export,
}

pub(crate) fn actions() -> impl Strategy<Value = Action> {
    prop_oneof![
        1 => Just(Action::Report),
        1 => Just(Action::Begin),
        4 => Just(Action::Rewrap),
        1 => Just(Action::Export),
    ]
}

impl Action {
    /// Returns the command; `number` chooses its remaining parameters.
    pub(crate) fn command(
        self,
        cluster: &Cluster,
        fence: Fence,
        org_id: &str,
        app_id: &str,
        number: u64,
    ) -> Command {
        match self {
            Action::Report => Command::ReportKeys(ReportKeys {
                node: NodeId(number),
                keys: vec![format!("local:{number}")],
            }),
            Action::Begin => make::begin_rewrap(&format!("local:{number}")),
            Action::Export => Command::ExportCredentials(ExportCredentials {
                org_id: org(org_id),
                app_id: app(app_id),
            }),
            Action::Rewrap => {
                let rewrap = query::key_rewrap(&cluster.rows).expect("rows in memory are read");
                let genesis = query::genesis(&cluster.rows, &org(org_id), &app(app_id))
                    .expect("rows in memory are read")
                    .filter(|_| number.is_multiple_of(2));
                let row = |sealed| make::rewrapped(org_id, app_id, &sealed, &[number as u8; 8]);
                let after =
                    if number.is_multiple_of(3) { vec![Space::Genesis.byte()] } else { Vec::new() };
                Command::RewrapSecrets(RewrapSecrets {
                    rows: genesis.map(row).into_iter().collect(),
                    after,
                    ..make::rewrap_step(fence, rewrap.map_or(1, |rewrap| rewrap.index))
                })
            }
        }
    }
}

/// Whether a rewrap was finished between two states.
pub(crate) fn finished(before: &Rows, rows: &Rows) -> bool {
    let finished = |rows: &Rows| {
        let rewrap = query::key_rewrap(rows).expect("rows in memory are read");
        rewrap.is_some_and(|rewrap| rewrap.finished_at.is_some())
    };
    !finished(before) && finished(rows)
}
