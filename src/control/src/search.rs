//! Search by part of a name, or by a prefix of an ID or key, limited to the resources that the caller may read.
//!
//! Names are compared case-insensitively, up to a limit for each kind. Beyond that limit, devices, tokens and
//! documents are still found by a prefix of their ID, with key range scans whose cost doesn't depend on their number.

use std::collections::BTreeMap;

use peat_gateway_api_types::derived_names::sink_name;
use peat_gateway_api_types::{HitKind, SearchHit};
use peat_gateway_state::codec::{after_prefix, take_text};
use peat_gateway_state::ids::{PublicKey, TokenId};
use peat_gateway_state::keys::KeyRange;
use peat_gateway_state::record::{EnrollmentRequest, Formation, OrganizationRow, Sink};
use peat_gateway_state::{Reader, Space, keys, query};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::access::{Caller, Operation, Resource};
use crate::requests::scope::Scope;
use crate::store::Store;
use crate::{Call, Error, Reply};

/// Maximum number of search results.
const HITS_MAX: usize = 20;
/// Maximum number of organizations whose names are compared. The rest are found only by ID, case-sensitively.
const ORGANIZATIONS_COMPARED_MAX: usize = 10_000;
/// Maximum number of devices, of documents and of tokens whose names are compared. The rest are found only by a
/// prefix of their ID.
const NAMES_COMPARED_MAX: usize = 100_000;
/// Minimum number of hexadecimal digits for a query to be treated as a public key prefix.
const KEY_DIGITS_MIN: usize = 8;
/// The characters that are percent-encoded in a path segment.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// Finds resources of any kind by ID, name or key.
#[derive(Clone)]
pub struct ResourceSearch {
    store: Store,
}

impl ResourceSearch {
    pub(crate) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Returns up to 20 resources whose name contains `text`, or whose ID or key starts with it. An empty query
    /// matches nothing.
    ///
    /// # Errors
    /// The state can't be read with the requested consistency.
    pub async fn find(&self, call: &Call, text: &str) -> Result<Reply<Vec<SearchHit>>, Error> {
        let text = text.trim().to_owned();
        let members = self.store.named_members();
        self.store
            .read_blocking(call, move |reader, caller| {
                if text.is_empty() {
                    return Ok(Vec::new());
                }
                let mut search = Search {
                    reader,
                    caller,
                    lowered: text.to_lowercase(),
                    text,
                    hits: Vec::new(),
                    compared: BTreeMap::new(),
                };
                for (id, name) in members {
                    search.offer(
                        HitKind::Member,
                        Resource::Platform,
                        &[&name, &id.to_string()],
                        &format!("/cluster/members/{id}"),
                    );
                }
                search.organizations(&beginning(&[], search.text.as_bytes()))?;
                for range in Scope::default().ranges(caller) {
                    search.organizations(&range)?;
                    search.sinks(&range)?;
                }
                for formation in
                    Scope::default().formations(reader, caller, Operation::ReadFormation)?
                {
                    search.formation(&formation)?;
                }
                Ok(search.hits.into_iter().map(|(_, hit)| hit).collect())
            })
            .await
    }
}

struct Search<'s> {
    reader: &'s dyn Reader,
    caller: &'s Caller,
    text: String,
    lowered: String,
    /// The best hits so far, in order.
    hits: Vec<(Match, SearchHit)>,
    /// The number of names compared so far.
    compared: BTreeMap<HitKind, usize>,
}

/// How a name matches the query, best first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Match {
    Exact,
    Prefix,
    Substring,
}

impl Search<'_> {
    /// Adds a resource to the results if one of its names matches and the caller may read it. The first name is
    /// the one displayed, and `rest` is appended to the owner's path.
    fn offer(&mut self, kind: HitKind, owner: Resource<'_>, names: &[&str], rest: &str) {
        let matches = names.iter().enumerate().filter_map(|(position, name)| {
            // A short query would match inside most generated IDs and keys.
            let is_name = position == 0 || kind == HitKind::Organization;
            match name.to_lowercase().find(&self.lowered)? {
                0 if name.to_lowercase() == self.lowered => Some(Match::Exact),
                0 => Some(Match::Prefix),
                _ => is_name.then_some(Match::Substring),
            }
        });
        let Some(best) = matches.min() else { return };
        let operation = match kind {
            HitKind::Organization => Operation::ReadOrganization,
            HitKind::Formation => Operation::ReadFormation,
            HitKind::Sink => Operation::ReadSink,
            HitKind::Member => Operation::ReadCluster,
            HitKind::Certificate => Operation::ReadCertificate,
            HitKind::Enrollment => Operation::ReadEnrollment,
            HitKind::Token => Operation::ReadToken,
            HitKind::Document => Operation::ReadDocument,
        };
        if !self.caller.may(operation, owner) {
            return;
        }
        let (path, org, app) = match owner {
            Resource::Platform => (rest.to_owned(), None, None),
            Resource::Organization(org) => (format!("/orgs/{org}{rest}"), Some(org), None),
            Resource::Formation(org, app) => {
                (format!("/orgs/{org}/formations/{app}{rest}"), Some(org), Some(app))
            }
        };
        let name = names.first().copied().unwrap_or_default().to_owned();
        let hit = SearchHit {
            is_partial: best != Match::Exact,
            kind,
            name,
            path,
            org_id: org.map(str::to_owned),
            app_id: app.map(str::to_owned),
        };
        let hit = (best, hit);
        if let Err(index) = self.hits.binary_search(&hit) {
            self.hits.insert(index, hit);
            self.hits.truncate(HITS_MAX);
        }
    }

    fn organizations(&mut self, range: &KeyRange) -> Result<(), Error> {
        let mut compared = 0;
        Ok(query::scan_records(
            self.reader,
            Space::Organization,
            range,
            false,
            &mut |_, row: OrganizationRow| {
                let id = row.organization.org_id.as_str();
                self.offer(
                    HitKind::Organization,
                    Resource::Organization(id),
                    &[&row.organization.display_name, id],
                    "",
                );
                compared += 1;
                compared < ORGANIZATIONS_COMPARED_MAX
            },
        )?)
    }

    fn sinks(&mut self, range: &KeyRange) -> Result<(), Error> {
        Ok(query::scan_records(self.reader, Space::Sink, range, false, &mut |_, sink: Sink| {
            let owner = Resource::Organization(sink.org_id.as_str());
            let id = sink.sink_id.as_str();
            let name = sink_name(sink.name.as_deref(), id);
            self.offer(HitKind::Sink, owner, &[name.as_str(), id], &format!("/sinks/{id}"));
            true
        })?)
    }

    fn formation(&mut self, formation: &Formation) -> Result<(), Error> {
        let Formation { org_id, app_id, mesh_id, .. } = formation;
        let owner = Resource::Formation(org_id.as_str(), app_id.as_str());
        let base = keys::formation(org_id, app_id);
        let below = |list: &str, id: &str| format!("/{list}/{}", utf8_percent_encode(id, ESCAPED));
        self.offer(HitKind::Formation, owner, &[app_id.as_str(), mesh_id], "");
        let lowered = self.lowered.clone();
        let matches = |id: &String| id.to_lowercase().contains(&lowered);
        let nodes = self.ids(HitKind::Certificate, Space::Certificate, &base)?;
        for node in nodes.into_iter().filter(matches) {
            self.offer(HitKind::Certificate, owner, &[&node], &below("certificates", &node));
        }
        let documents = self.ids(HitKind::Document, Space::Document, &base)?;
        for document in documents.into_iter().filter(matches) {
            self.offer(HitKind::Document, owner, &[&document], &below("documents", &document));
        }
        for id in self.ids(HitKind::Token, Space::FormationToken, &base)? {
            let token = query::token(self.reader, org_id, &TokenId::from_trusted(&id))?;
            let label = token.map(|token| token.label).filter(|label| !label.is_empty());
            self.offer(HitKind::Token, owner, &[label.as_deref().unwrap_or(&id), &id], "/tokens");
        }
        for key in self.certified_keys(&base)? {
            if let Some(node) = query::node_of_key(self.reader, org_id, app_id, &key)? {
                self.offer(
                    HitKind::Certificate,
                    owner,
                    &[node.as_str(), &key.to_string()],
                    &below("certificates", node.as_str()),
                );
            }
        }
        // Requests are indexed only by public key, but a formation has at most 2000, so scan them all.
        for EnrollmentRequest { node_id, subject, .. } in
            query::enrollment_requests(self.reader, org_id, app_id, None, usize::MAX)?
        {
            let key =
                if self.text.len() >= KEY_DIGITS_MIN { subject.to_string() } else { String::new() };
            self.offer(HitKind::Enrollment, owner, &[node_id.as_str(), &key], "/enrollments");
        }
        Ok(())
    }

    /// Returns all IDs in a formation. Once the kind's limit is reached, adds only the first ones that start with
    /// the query as typed, in lowercase or in uppercase.
    fn ids(&mut self, kind: HitKind, space: Space, base: &[u8]) -> Result<Vec<String>, Error> {
        let mut ids = Vec::new();
        let compared = self.compared.entry(kind).or_default();
        let (start, end) = beginning(base, &[]);
        self.reader.scan(space, &start, &end, false, &mut |key, _| {
            ids.extend(key.strip_prefix(base).and_then(take_text).map(|(id, _)| id));
            *compared += 1;
            *compared < NAMES_COMPARED_MAX
        })?;
        if *compared < NAMES_COMPARED_MAX {
            return Ok(ids);
        }
        let mut spellings = vec![self.lowered.clone(), self.text.clone(), self.text.to_uppercase()];
        spellings.dedup();
        for spelling in spellings {
            let keys = self.keys(space, base, spelling.as_bytes())?;
            ids.extend(keys.iter().filter_map(|key| take_text(key)).map(|(id, _)| id));
        }
        Ok(ids)
    }

    fn certified_keys(&self, base: &[u8]) -> Result<Vec<PublicKey>, Error> {
        let Some(Ok(prefix)) = self.text.get(..KEY_DIGITS_MIN).map(hex::decode) else {
            return Ok(Vec::new());
        };
        let keys = self.keys(Space::CertificateSubject, base, &prefix)?;
        Ok(keys.into_iter().filter_map(|key| key.try_into().ok()).map(PublicKey).collect())
    }

    /// Returns the first keys that start with `base` followed by `prefix`, with `base` stripped.
    fn keys(&self, space: Space, base: &[u8], prefix: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
        let (start, end) = beginning(base, prefix);
        let mut found = Vec::new();
        self.reader.scan(space, &start, &end, false, &mut |key, _| {
            found.extend(key.strip_prefix(base).map(<[u8]>::to_vec));
            found.len() < HITS_MAX
        })?;
        Ok(found)
    }
}

fn beginning(base: &[u8], prefix: &[u8]) -> KeyRange {
    let start = [base, prefix].concat();
    let end = after_prefix(&start);
    (start, end)
}
