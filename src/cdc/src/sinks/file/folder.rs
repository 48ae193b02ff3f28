//! Decides which files in a folder have expired, given all sinks that write to it.

use std::time::Duration;

use super::authors::{self, Authors};

/// A sink that writes to a folder, or would if it weren't paused or suspended.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) sink_id: String,
    /// `None` keeps everything.
    pub(super) retention: Option<Duration>,
    /// Unix time in ms since which the sink is known to have this folder.
    pub(super) since: u64,
}

/// The sinks of one folder.
#[derive(Clone, Debug, Default)]
pub(super) struct Folder {
    pub(super) members: Vec<Member>,
}

impl Folder {
    /// Returns the longest retention, or `None` if a sink keeps everything.
    pub(super) fn retention(&self) -> Option<Duration> {
        let all: Option<Vec<_>> = self.members.iter().map(|member| member.retention).collect();
        all?.into_iter().max()
    }

    /// Whether the retention has passed since a write. Times are in Unix ms.
    pub(super) fn is_old(&self, modified: u64, now: u64) -> bool {
        let age = now.checked_sub(modified).map(Duration::from_millis);
        age.zip(self.retention()).is_some_and(|(age, retention)| age >= retention)
    }

    /// Whether a file may be deleted. What a sink has left behind is subject to no other sink's retention.
    pub(super) fn has_expired(&self, authors: &Authors, modified: u64, now: u64) -> bool {
        let is_present = |author: &String| {
            author == authors::TEST || self.members.iter().any(|member| member.sink_id == *author)
        };
        self.is_old(modified, now) && !authors.is_empty() && authors.iter().all(is_present)
    }

    /// Returns the sinks that may have written a file that has no record of its authors.
    pub(super) fn possible_authors(&self, modified: u64) -> Authors {
        let present = self.members.iter().filter(|member| member.since <= modified);
        present.map(|member| member.sink_id.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::seeded_rng;

    /// Sinks join, leave, change their retention and write at random. The model remembers who wrote each file.
    #[test]
    fn a_file_expires_exactly_if_its_authors_are_present_and_every_retention_has_passed() {
        let mut random = seeded_rng("shared folder");
        let mut expired = 0;
        for _ in 0..200 {
            let mut folder = Folder::default();
            let mut files: Vec<(Authors, u64)> = Vec::new();
            for now in 0..80 {
                let sink_id = random.u8(..3).to_string();
                let retention =
                    (random.u8(..5) > 0).then(|| Duration::from_millis(random.u64(1..20)));
                let position = folder.members.iter().position(|member| member.sink_id == sink_id);
                match (position, random.u8(..6)) {
                    (None, _) => folder.members.push(Member { sink_id, retention, since: now }),
                    (Some(at), 0) => drop(folder.members.remove(at)),
                    (Some(at), 1) => folder.members[at].retention = retention,
                    (Some(_), 2) if !files.is_empty() => {
                        let (authors, modified) = files.last_mut().unwrap();
                        authors.insert(sink_id);
                        *modified = now;
                    }
                    (Some(_), _) => files.push((Authors::from([sink_id]), now)),
                }
                let present =
                    Authors::from_iter(folder.members.iter().map(|one| one.sink_id.clone()));
                for (authors, modified) in &files {
                    let age = Duration::from_millis(now - modified);
                    let is_wanted = folder
                        .members
                        .iter()
                        .any(|one| one.retention.is_none_or(|time| age < time));
                    let has_expired = folder.has_expired(authors, *modified, now);
                    assert_eq!(
                        has_expired,
                        authors.is_subset(&present) && !is_wanted,
                        "{folder:?}"
                    );
                    expired += usize::from(has_expired);

                    let presumed = folder.possible_authors(*modified);
                    let predates_all = folder.members.iter().all(|one| one.since > *modified);
                    let without_record = folder.has_expired(&presumed, *modified, now);
                    assert_eq!(without_record, !predates_all && !is_wanted, "{folder:?}");
                }
            }
        }
        assert!(expired > 1000, "{expired}");
    }
}
