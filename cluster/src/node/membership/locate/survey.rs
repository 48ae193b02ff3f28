//! Decides, from the responses to one round of calls, where each member is and whether this node is a copy.
//!
//! One rule covers both: a process that responds at a member's recorded address with that member's ID is the member.

use std::collections::{BTreeMap, BTreeSet};

/// A process of this cluster that responded at an address.
#[derive(Clone, Debug)]
pub(super) struct Responder {
    pub(super) node: u64,
    /// `None` if the process has another cluster token, and so revealed only its node ID.
    pub(super) process: Option<Process>,
}

/// What a process with the same cluster token reports about itself.
#[derive(Clone, Debug)]
pub(super) struct Process {
    pub(super) boot_id: u64,
    /// Its configured peer address.
    pub(super) advertised: String,
}

/// The responses to one round of calls.
pub(super) struct Survey<'a> {
    /// Each member's address in the membership.
    pub(super) recorded: &'a BTreeMap<u64, String>,
    /// The responders, by the address that was called.
    pub(super) responders: BTreeMap<String, Responder>,
}

impl Survey<'_> {
    pub(super) fn responds_at(&self, node: u64, address: &str) -> bool {
        self.responders.get(address).is_some_and(|responder| responder.node == node)
    }

    /// Returns the address at which to call a member that is currently called at `current`.
    pub(super) fn address_of<'a>(&'a self, node: u64, current: &'a str) -> &'a str {
        let recorded = self.recorded.get(&node).map_or(current, String::as_str);
        if self.responds_at(node, recorded) {
            return recorded;
        }
        if self.responds_at(node, current) {
            return current;
        }
        // Only the advertised address is stable, and named in the member's certificate.
        let mut found = self.responders.iter().filter(|(address, responder)| {
            let advertised = responder.process.as_ref().map(|process| &process.advertised);
            responder.node == node && advertised == Some(address)
        });
        // Of two processes with one ID, nothing shows which is the copy.
        let only = found.next().filter(|_| found.next().is_none());
        only.map_or(current, |(address, _)| address)
    }

    /// Returns the address of another process with this node's ID.
    pub(super) fn duplicate_of(&self, node: u64, boot_id: u64) -> Option<&str> {
        let duplicate = self.responders.iter().find(|(_, responder)| {
            let is_this_process =
                responder.process.as_ref().is_some_and(|process| process.boot_id == boot_id);
            responder.node == node && !is_this_process
        });
        duplicate.map(|(address, _)| address.as_str())
    }

    /// Returns the addresses of a quorum that runs at its recorded addresses, if the peers that are `listed` in
    /// this node's settings include none of its members. Such settings describe another installation.
    pub(super) fn unlisted_quorum(
        &self,
        own: u64,
        voters: &BTreeSet<u64>,
        listed: &BTreeSet<String>,
    ) -> Option<Vec<&str>> {
        let mut running = Vec::new();
        for (node, address) in self.recorded {
            if *node == own || !self.responds_at(*node, address) {
                continue;
            }
            if listed.iter().any(|listed| self.is_same_process(listed, address)) {
                return None;
            }
            if voters.contains(node) {
                running.push(address.as_str());
            }
        }
        (!listed.is_empty() && 2 * running.len() > voters.len()).then_some(running)
    }

    fn is_same_process(&self, first: &str, second: &str) -> bool {
        let boot_id = |address: &str| Some(self.responders.get(address)?.process.as_ref()?.boot_id);
        first == second || boot_id(first).is_some_and(|first| Some(first) == boot_id(second))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBERS: u64 = 3;
    const ADDRESSES: u64 = 7;

    fn address(number: u64) -> String {
        format!("host-{number}:7400")
    }

    /// Member `n` is recorded at address `n`.
    fn recorded() -> BTreeMap<u64, String> {
        (0..MEMBERS).map(|node| (node, address(node))).collect()
    }

    /// Returns the responder at address `at`, whose boot ID is `at` too.
    fn running(node: u64, at: u64) -> (String, Responder) {
        let process = Process { boot_id: at, advertised: address(at) };
        (address(at), Responder { node, process: Some(process) })
    }

    #[test]
    fn members_are_found_wherever_they_run_and_a_copy_never_displaces_one() {
        let recorded = recorded();
        for seed in 0..2_000 {
            let mut random = fastrand::Rng::with_seed(seed);
            // Each address has no process, or one with any member's ID.
            let placed: Vec<(u64, u64)> = (0..ADDRESSES)
                .map(|at| (random.u64(0..2 * MEMBERS), at))
                .filter(|(node, _)| *node < MEMBERS)
                .collect();
            let responders = placed.iter().map(|(node, at)| running(*node, *at)).collect();
            let survey = Survey { recorded: &recorded, responders };
            for node in 0..MEMBERS {
                let places: Vec<u64> =
                    placed.iter().filter(|(id, _)| *id == node).map(|(_, at)| *at).collect();
                let current = address(random.u64(0..ADDRESSES));
                let expected = match places.as_slice() {
                    _ if places.contains(&node) => address(node),
                    [only] => address(*only),
                    _ => current.clone(),
                };
                assert_eq!(survey.address_of(node, &current), expected, "seed {seed}: {placed:?}");
                for at in &places {
                    let is_duplicate = survey.duplicate_of(node, *at).is_some();
                    assert_eq!(is_duplicate, places.len() > 1, "seed {seed}: {placed:?}");
                }
            }
        }
    }

    #[test]
    fn member_is_called_only_at_the_address_that_it_advertises() {
        let recorded = recorded();
        let (advertised, responder) = running(1, 5);
        let responders = BTreeMap::from([("10.0.0.5:7400".to_owned(), responder.clone())]);
        let mut survey = Survey { recorded: &recorded, responders };
        assert_eq!(survey.address_of(1, &address(1)), address(1));
        survey.responders.insert(advertised, responder);
        assert_eq!(survey.address_of(1, &address(1)), address(5));
        assert_eq!(survey.duplicate_of(1, 5), None, "both addresses lead to one process");
    }

    #[test]
    fn only_a_quorum_that_the_settings_do_not_list_is_another_installation() {
        let recorded = recorded();
        let voters = (0..MEMBERS).collect();
        let is_unlisted = |responders: &[(String, Responder)], listed: &[u64]| {
            let responders = responders.iter().cloned().collect();
            let listed = listed.iter().copied().map(address).collect();
            let survey = Survey { recorded: &recorded, responders };
            survey.unlisted_quorum(0, &voters, &listed).is_some()
        };
        let quorum = [running(1, 1), running(2, 2)];
        assert!(is_unlisted(&quorum, &[4, 5]));
        assert!(is_unlisted(&[running(1, 1), running(2, 2), running(1, 4)], &[4, 5]));
        assert!(!is_unlisted(&quorum, &[]));
        assert!(!is_unlisted(&quorum, &[2, 5]));
        assert!(!is_unlisted(&[running(2, 2)], &[4]), "two of three have moved");
        let alias = (address(4), running(1, 1).1);
        assert!(!is_unlisted(&[running(1, 1), running(2, 2), alias], &[4]));
    }
}
