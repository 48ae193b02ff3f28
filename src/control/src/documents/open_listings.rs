//! Keeps the view of a query's first page for its later pages, so that a listing is consistent while devices write.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::query;

use crate::formation_ref::FormationRef;
use crate::{Error, Snapshot};

/// Maximum number of views that a node keeps. Beyond it, the organization that has the most loses its oldest.
const VIEWS_MAX: usize = 128;
/// A view is dropped if no page is requested for this long, because it keeps old rows on the disk.
pub(super) const IDLE_TIME_MAX: Duration = Duration::from_secs(60);
/// A view is dropped at this age even while it is in use, or a client that polls one cursor would never see a change.
const AGE_MAX: Duration = Duration::from_secs(1800);

/// Identifies the content of a formation's documents, on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ViewId {
    org: OrgId,
    app: AppId,
    /// Tells a formation from an earlier one with its ID.
    mesh_id: String,
    /// The organization's newest event.
    pub(super) sequence: u64,
}

impl ViewId {
    pub(super) fn of(snapshot: &Snapshot, scope: &FormationRef) -> Result<Self, Error> {
        Ok(Self {
            org: scope.org.clone(),
            app: scope.app.clone(),
            mesh_id: scope.formation(snapshot)?.mesh_id,
            sequence: query::counters(snapshot.reader(), &scope.org)?.journal_last,
        })
    }

    pub(super) fn at(&self, sequence: u64) -> Self {
        Self { sequence, ..self.clone() }
    }
}

struct OpenView {
    id: ViewId,
    snapshot: Snapshot,
    /// The time of the listing's first page.
    opened_at: Instant,
    /// The time of its latest page.
    used_at: Instant,
}

type Views = VecDeque<OpenView>;

/// The views of the listings whose next page may be requested, oldest first.
#[derive(Clone, Default)]
pub(super) struct Listings(Arc<Mutex<Views>>);

impl Listings {
    pub(super) fn keep(&self, id: ViewId, snapshot: Snapshot, opened_at: Instant) {
        let mut views = self.lock();
        views.push_back(OpenView { id, snapshot, opened_at, used_at: Instant::now() });
        if views.len() > VIEWS_MAX {
            let share =
                |at: &usize| views.iter().filter(|one| one.id.org == views[*at].id.org).count();
            if let Some(at) = (0..views.len()).rev().max_by_key(share) {
                views.remove(at);
            }
        }
    }

    pub(super) fn take(&self, id: &ViewId) -> Option<(Snapshot, Instant)> {
        let mut views = self.lock();
        let at = views.iter().position(|view| view.id == *id)?;
        views.remove(at).map(|view| (view.snapshot, view.opened_at))
    }

    pub(super) fn drop_idle(&self) {
        drop(self.lock());
    }

    fn lock(&self) -> MutexGuard<'_, Views> {
        let mut views = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        views.retain(|view| is_kept(view.opened_at.elapsed(), view.used_at.elapsed()));
        views
    }
}

fn is_kept(age: Duration, idle_time: Duration) -> bool {
    age < AGE_MAX && idle_time < IDLE_TIME_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_view_ends_when_it_is_idle_or_old() {
        assert!(is_kept(AGE_MAX / 2, IDLE_TIME_MAX / 2));
        assert!(!is_kept(IDLE_TIME_MAX, IDLE_TIME_MAX));
        assert!(!is_kept(AGE_MAX, Duration::ZERO));
    }
}
