//! Backs up, restores and moves the in-memory cluster, with the functions that the store uses for that.

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::apply::restore::{self, Backup, Facts, Restoration};
use peat_gateway_state::apply::transit;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::{Actor, Command, ReadError, Reader, Space, query};

use super::{Memory, State, TERM};

/// What a test of the whole lifecycle does with the cluster.
impl Memory {
    /// Returns a view of the current state.
    pub fn view(&self) -> Box<dyn Reader + Send> {
        Box::new(self.state.lock().unwrap().rows.clone())
    }

    /// Returns the commands that have succeeded since the last call.
    pub fn take_applied(&self) -> Vec<Command> {
        std::mem::take(&mut self.state.lock().unwrap().applied)
    }

    /// Returns a copy that later commands don't change.
    #[must_use]
    pub fn back_up(&self) -> Self {
        Self::with_state(State { applied: Vec::new(), ..self.state.lock().unwrap().clone() })
    }

    /// Starts the cluster `cluster_id` from this one's state. With `moved`, it gets only that organization.
    #[must_use]
    pub fn restore(&self, cluster_id: [u8; 16], backup: Backup, moved: Option<&OrgId>) -> Self {
        self.continue_as(cluster_id, Some(backup), moved)
    }

    /// Starts the cluster `cluster_id` from this one's state, as `cluster recover` does from a surviving disk.
    #[must_use]
    pub fn recover(&self, cluster_id: [u8; 16]) -> Self {
        self.continue_as(cluster_id, None, None)
    }

    /// Starts this cluster again from a copy of its state.
    #[must_use]
    pub fn restart(&self) -> Self {
        self.back_up().elected()
    }

    fn continue_as(
        &self,
        cluster_id: [u8; 16],
        backup: Option<Backup>,
        moved: Option<&OrgId>,
    ) -> Self {
        let old = self.state.lock().unwrap();
        let mut new = State::default();
        let principal = "operator".to_owned();
        let facts = Facts {
            cluster_id,
            from_cluster: query::settings(&old.rows).unwrap().unwrap().cluster_id,
            from_index: old.index,
            from_state_hash: old.hash.digest(),
            source: "snapshot".to_owned(),
            actor: Actor {
                principal,
                source: String::new(),
                request_id: String::new(),
                method: None,
            },
            time_ms: unix_ms(),
            term: TERM,
            backup,
        };
        let mut restoration = Restoration::new(facts.clone());
        let mut carried = None;
        let mut add = |space: Space, key: &[u8], value: &[u8]| {
            carried = carried.take().or_else(|| transit::announced(space, key, value));
            let value = match carried {
                Some(_) => value.into(),
                None => restoration.convert(space, key, value)?,
            };
            new.hash.add(space, key, &value);
            new.rows.insert((space, key.to_vec()), value.into_owned());
            Ok::<_, ReadError>(())
        };
        match moved {
            Some(org) => transit::each_row(&old.rows, org, &mut add).unwrap(),
            None => restore::each_row(&old.rows, &mut add).unwrap(),
        }
        new.index = restoration.index();
        match carried {
            Some(carried) => new
                .write(|rows| transit::arrive(rows, carried, &facts, restoration.index()))
                .unwrap(),
            None => while new.write(|rows| restoration.step(rows)).unwrap() {},
        }
        Self::with_state(new).elected()
    }
}
