//! Finds the next time at which a stored credential expires.

use minicbor::Decode;

use super::restore::all_formations;
use super::scan_records;
use super::security_settings::IdleTimeouts;
use crate::keys;
use crate::record::{ApiToken, Approval, Directory, Due, EnrollmentToken};
use crate::space::{ReadError, Reader, Space};

/// Returns the first Unix time in ms after `after` at which a stored credential expires. Reads all credentials except
/// device certificates, which are indexed by their expiry.
pub fn next_expiry(reader: &dyn Reader, after: u64) -> Result<Option<u64>, ReadError> {
    let mut search = Search { reader, after, next: None };
    search.scan(Space::ApiToken, |token: ApiToken| {
        token.previous.into_iter().chain([token.secret]).map(|secret| secret.until)
    })?;
    search.scan(Space::Directory, |directory: Directory| [directory.secret.until])?;
    search.consider(IdleTimeouts::all_sessions(reader)?.into_iter().map(|(_, until)| until));
    search.scan(Space::Approval, |approval: Approval| [approval.expires_at()])?;
    search.scan(Space::EnrollmentToken, |token: EnrollmentToken| token.expires_at)?;
    for formation in all_formations(reader)? {
        let org = &formation.org_id;
        let app = &formation.app_id;
        let (start, end) = keys::enrollment_due_range(org, app, Due::Expiry, after, u64::MAX);
        reader.scan(Space::EnrollmentDue, &start, &end, false, &mut |key, _| {
            search.consider(keys::due_of(key).map(|(time, _)| time));
            false
        })?;
    }
    Ok(search.next)
}

struct Search<'a> {
    reader: &'a dyn Reader,
    after: u64,
    next: Option<u64>,
}

impl Search<'_> {
    fn scan<T, I>(&mut self, space: Space, expiries: impl Fn(T) -> I) -> Result<(), ReadError>
    where
        T: for<'b> Decode<'b, ()>,
        I: IntoIterator<Item = u64>,
    {
        scan_records(self.reader, space, &keys::full_range(), false, &mut |_, record| {
            self.consider(expiries(record));
            true
        })
    }

    fn consider(&mut self, expiries: impl IntoIterator<Item = u64>) {
        let later = expiries.into_iter().filter(|time| *time > self.after);
        self.next = later.chain(self.next).min();
    }
}
