//! Keeps copies of an erased document from bringing its content back (ADR 0062, INV-19).
//!
//! Devices keep their copies, including versions that the gateway has never seen. A version therefore reaches the rule for
//! unrelated histories only if something shows that it was written after the erasure. Any other becomes an alternative
//! without content, which an operator can choose or dismiss.

use std::cmp::Ordering;

use peat_gateway_control::documents::version_fields::Content;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::{DeletionReason, ErasedDocument};
use peat_gateway_state::space::ReadError;

use super::{Origin, VersionError};
use crate::document::event;
use crate::document::replica::Replica;
use crate::document::version::Version;
use crate::journal::Journal;
use crate::observation::Observation;

impl<J: Journal> Observation<J> {
    /// Withholds a version that may precede its document's erasure. Returns whether it did.
    pub(super) fn withholds(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: &Version,
    ) -> Result<bool, VersionError> {
        let document = origin.document;
        let Some(erased) =
            replica.is_erased.then(|| self.store.erasure(document)).transpose()?.flatten()
        else {
            return Ok(false);
        };
        let heads = event::sorted(&version.heads());
        let content = version.fields();
        if erased.versions.contains(&heads) {
            return self.ignore(origin, replica, version).map(|()| true);
        }
        // A merge with an erased version may show that one's values.
        let is_merge = erased.versions.iter().flatten().any(|head| heads.contains(head));
        let order = self.compare_with_latest(origin, replica, version, &content)?;
        if !is_merge
            && (order == Some(Ordering::Greater)
                || self.follows(origin, replica, version, &content, &erased)?)
        {
            return Ok(false);
        }
        let is_new = self.learn_report(origin, replica, version)?;
        if order == Some(Ordering::Less) && !self.is_reset(origin, order.filter(|_| is_new)) {
            return self.ignore(origin, replica, version).map(|()| true);
        }
        let hashes = replica.record_alternative(version);
        self.add_alternative(origin, replica, heads, None, hashes).map(|()| true)
    }

    /// Orders a version against the latest one that has been accepted since the erasure, if there is one.
    fn compare_with_latest(
        &self,
        Origin { document, .. }: Origin<'_>,
        replica: &Replica,
        version: &Version,
        content: &Content,
    ) -> Result<Option<Ordering>, ReadError> {
        Ok(match replica.deletion() {
            Some(deletion) if deletion.reason == DeletionReason::Erased => None,
            Some(_) if self.store.is_last(document, &event::sorted(&version.heads()))? => {
                Some(Ordering::Greater)
            }
            Some(deletion) => {
                deletion.last_version.as_ref().and_then(|last| content.compare_with_version(last))
            }
            None if version.roots().all(|root| replica.holds(&root)) => Some(Ordering::Greater),
            None => content.compare(&replica.fields(), self.reviews.version_fields(document)),
        })
    }

    /// Whether a version is known to have been written after the erasure.
    fn follows(
        &mut self,
        origin: Origin<'_>,
        replica: &Replica,
        version: &Version,
        content: &Content,
        erased: &ErasedDocument,
    ) -> Result<bool, ReadError> {
        let by_time = content
            .compare_with_time(erased.erased_at, self.reviews.version_fields(origin.document));
        let by_field =
            erased.last_version.as_ref().and_then(|last| content.compare_with_version(last));
        if by_time == Some(Ordering::Greater) || by_field.is_some_and(Ordering::is_le) {
            return Ok(by_time == Some(Ordering::Greater) && by_field.is_none_or(Ordering::is_gt));
        }
        let is_new = !self.store.knows(origin.document, replica, &version.heads())?;
        let report = self.report(origin, replica, is_new);
        if erased.is_accepted {
            return Ok(by_time.is_none() || report.is_live);
        }
        // A successor in a backlog may have been written just before the erasure, and a relay's at any time.
        let builds_on = |heads: &Vec<Hash32>| {
            heads.iter().all(|head| version.nodes().iter().any(|node| node.hash.0 == head.0))
        };
        let withheld = replica.versions.alternatives.iter().map(|one| &one.heads);
        let is_successor =
            by_field.is_some() || erased.versions.last().into_iter().chain(withheld).any(builds_on);
        let evidence = self.evidence(origin, replica);
        let may_be_writer =
            report.is_from_writer() || evidence.has_streak || evidence.source.is_none();
        Ok(by_time.is_none() && is_successor && is_new && report.is_live && may_be_writer)
    }
}
