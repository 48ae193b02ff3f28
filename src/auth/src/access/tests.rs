//! The property that SCIM fails closed, over seeded histories of a small directory whose names collide often.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;
use peat_gateway_cluster::Consistency;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{ChangeAccess, ChangeLifecycle, PutEntry, PutProvider};
use peat_gateway_state::ids::{Hash32, ScopedId};
use peat_gateway_state::record::{
    DirectoryEntry, EntryContent, EntryKind, Grant, Grantee, Person, Role,
};
use peat_gateway_state::{Command, Outcome, Reader, query};

use super::identify::resolve;
use super::standing::Revalidation;
use super::{Credential, HeldGrant};
use crate::memory::Memory;
use crate::service::cluster::Cluster as _;

const NAMES: [&str; 3] = ["ann", "bob", "cy"];
const GROUPS: [&str; 2] = ["admins", "staff"];
const DAY_MS: u64 = 86_400_000;

fn provider() -> ScopedId {
    ScopedId::parse("corp").unwrap()
}

/// Every combination of a subject and a name, claiming every group.
fn people() -> impl Iterator<Item = Person> {
    NAMES.into_iter().flat_map(|subject| {
        NAMES.map(|name| Person {
            provider: provider(),
            subject: subject.into(),
            name: name.into(),
            groups: GROUPS.map(Into::into).into(),
            method: "oidc".into(),
        })
    })
}

/// Returns who holds which binding at `now`, with access tokens that were issued at `issued_at`.
fn access(state: &dyn Reader, issued_at: u64, now: u64) -> BTreeSet<String> {
    let mut access = BTreeSet::new();
    for person in people() {
        let who = format!("{}/{}", person.subject, person.name);
        let credential =
            Credential::AccessToken { person, until: u64::MAX, issued_at: Some(issued_at) };
        let Ok(caller) = resolve(state, &credential, &Revalidation::default(), now) else {
            continue;
        };
        let grants = caller.named().unwrap().grants.iter();
        access.extend(grants.map(|HeldGrant { binding_id, .. }| format!("{who}: {binding_id:?}")));
        access.insert(who);
    }
    access
}

fn entries(state: &dyn Reader, kind: EntryKind) -> Vec<DirectoryEntry> {
    let mut entries = Vec::new();
    let mut keep = |entry: DirectoryEntry| {
        entries.extend((!entry.is_deleted).then_some(entry));
        true
    };
    query::scan_directory(state, &provider(), kind, &mut keep).unwrap();
    entries
}

/// Returns a random change, and whether it only removes something.
fn change(random: &mut Rng, state: &dyn Reader, step: u32) -> Option<(ChangeLifecycle, bool)> {
    let kind = if random.bool() { EntryKind::User } else { EntryKind::Group };
    let names = if kind == EntryKind::User { NAMES.as_slice() } else { &GROUPS };
    let mut name =
        || random.choice(names).map(|name| (*name).to_owned()).filter(|_| random.u8(..3) > 0);
    let content = EntryContent {
        name: name().unwrap_or_else(|| format!("other{step}")),
        external_id: name(),
        aliases: name().into_iter().filter(|_| kind == EntryKind::User).collect(),
        is_active: true,
        attributes: "{}".into(),
    };
    let users = entries(state, EntryKind::User).into_iter().map(|user| user.id);
    let members: Vec<_> = users.filter(|_| kind == EntryKind::Group && random.bool()).collect();
    let put = |id, replaces_revision, content, added, removed| {
        ChangeLifecycle::PutEntry(PutEntry {
            provider: provider(),
            kind,
            id,
            replaces_revision,
            content,
            added,
            removed,
        })
    };
    let existing = random.choice(entries(state, kind));
    let replace = |old: DirectoryEntry, content, added, removed| {
        put(old.id, Some(old.stamp.revision), content, added, removed)
    };
    Some(match random.u8(..20) {
        0..6 => (put(format!("E{step}"), None, content, members, Vec::new()), false),
        6..9 => (replace(existing?, content, members, Vec::new()), false),
        9..12 => (
            ChangeLifecycle::Confirm {
                person: random.choice(people().collect::<Vec<_>>())?,
                at: unix_ms(),
            },
            false,
        ),
        12..16 => {
            let old = existing?;
            let content =
                EntryContent { is_active: kind == EntryKind::Group, ..old.content.clone() };
            (replace(old, content, Vec::new(), members), true)
        }
        _ => (ChangeLifecycle::DeleteEntry { provider: provider(), kind, id: existing?.id }, true),
    })
}

fn directory() -> Memory {
    let memory = Memory::start();
    let done = |command: Command| assert!(!matches!(memory.lead(command), Outcome::Rejected(_)));
    let settings = "{}".to_owned();
    let put = PutProvider {
        ends_sessions: false,
        name: provider(),
        replaces_revision: None,
        enabled: true,
        settings,
        secret: None,
    };
    done(ChangeAccess::PutProvider(put).into());
    for group in GROUPS {
        let grant = Grant { role: Role::PlatformAdmin, org_id: None, app_id: None };
        done(ChangeAccess::GrantRole { grantee: Grantee::group(provider(), group), grant }.into());
    }
    done(
        ChangeLifecycle::EnableScim {
            provider: provider(),
            secret_hash: Hash32([1; 32]),
            valid_for_ms: 300 * DAY_MS,
        }
        .into(),
    );
    memory
}

#[tokio::test]
async fn removing_a_user_a_membership_a_group_or_the_source_never_increases_access() {
    let mut effective_removals = 0;
    for seed in 0..150 {
        let mut random = Rng::with_seed(seed);
        let memory = directory();
        let read = async || memory.read(Consistency::default(), Duration::ZERO).await.unwrap();
        for step in 0..=24 {
            let before = read().await;
            let last = (step == 24).then(|| (ChangeLifecycle::DisableScim(provider()), true));
            let Some((change, is_removal)) =
                last.or_else(|| change(&mut random, before.reader(), step))
            else {
                continue;
            };
            let issued_at = unix_ms();
            memory.lead(change.clone().into());
            if !is_removal {
                continue;
            }
            let after = read().await;
            let [current, stale] = [issued_at, issued_at + 31 * DAY_MS]
                .map(|now| [&before, &after].map(|state| access(state.reader(), issued_at, now)));
            // The last pair is a source that has stopped updating.
            for [more, less] in [current.each_ref(), stale.each_ref(), [&current[1], &stale[1]]] {
                let gained: Vec<_> = less.difference(more).collect();
                assert!(
                    gained.is_empty(),
                    "seed {seed}, step {step}: {change:?} grants {gained:?}"
                );
            }
            effective_removals += usize::from(step < 24 && current[0] != current[1]);
        }
    }
    assert!(effective_removals > 100, "{effective_removals}");
}
