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
const IDLE_TIME_MAX: Duration = Duration::from_secs(60);

/// Identifies the content of a formation's documents, on every node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ViewId {
    formation: (OrgId, AppId),
    /// Tells a formation from an earlier one with its ID.
    mesh_id: String,
    /// The organization's newest event.
    pub(super) sequence: u64,
}

impl ViewId {
    pub(super) fn of(snapshot: &Snapshot, scope: &FormationRef) -> Result<Self, Error> {
        Ok(Self {
            formation: (scope.org.clone(), scope.app.clone()),
            mesh_id: scope.formation(snapshot)?.mesh_id,
            sequence: query::counters(snapshot.reader(), &scope.org)?.journal_last,
        })
    }

    pub(super) fn at(&self, sequence: u64) -> Self {
        Self { sequence, ..self.clone() }
    }
}

type Views = VecDeque<(ViewId, Snapshot, Instant)>;

/// The views of the listings whose next page may be requested, oldest first.
#[derive(Clone, Default)]
pub(super) struct Listings(Arc<Mutex<Views>>);

impl Listings {
    pub(super) fn keep(&self, id: ViewId, snapshot: Snapshot) {
        let mut views = self.lock();
        views.push_back((id, snapshot, Instant::now()));
        if views.len() > VIEWS_MAX {
            let share = |at: &usize| {
                views.iter().filter(|one| one.0.formation.0 == views[*at].0.formation.0).count()
            };
            if let Some(at) = (0..views.len()).rev().max_by_key(share) {
                views.remove(at);
            }
        }
    }

    pub(super) fn take(&self, id: &ViewId) -> Option<Snapshot> {
        let mut views = self.lock();
        let at = views.iter().position(|(kept, ..)| kept == id)?;
        views.remove(at).map(|(_, snapshot, _)| snapshot)
    }

    pub(super) fn drop_idle(&self) {
        drop(self.lock());
    }

    fn lock(&self) -> MutexGuard<'_, Views> {
        let mut views = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        views.retain(|(_, _, used_at)| used_at.elapsed() < IDLE_TIME_MAX);
        views
    }
}
