//! Problems that any part of a node reports, and that `/health` shows.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Problems that don't keep this node from serving, by name. Clones share the same problems.
#[derive(Clone, Debug, Default)]
pub struct Notices(Arc<Mutex<BTreeMap<&'static str, String>>>);

impl Notices {
    /// Notes what is wrong under a name, or that nothing is any more; `false` where that was known.
    pub fn note(&self, name: &'static str, problem: Option<String>) -> bool {
        let mut notices = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match problem {
            Some(problem) => notices.insert(name, problem.clone()) != Some(problem),
            None => notices.remove(name).is_some(),
        }
    }

    /// Everything that is wrong, a sentence each.
    pub fn all(&self) -> Vec<String> {
        let notices = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        notices.iter().map(|(name, problem)| format!("{name}: {problem}")).collect()
    }
}
