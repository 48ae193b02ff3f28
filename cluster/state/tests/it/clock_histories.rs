//! Random lives of a cluster that is switched off, and then boots with a wrong clock.
//!
//! The invariant: a credential that has expired is revived only by a reset, and only if a forward jump alone expired it.

use peat_gateway_state::command::{
    ChangeAccess, ChangeClock, ChangeLifecycle, ClockJump, CommitCursors, CreateApiToken,
    CreateToken, OpenSession, PutProvider, SignedCertificate,
};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::query::{clock_gaps, next_expiry};
use peat_gateway_state::record::{
    ApiToken, Approval, Directory, EnrollmentToken, Grant, GuardedAction, Holder, Role, Session,
};
use peat_gateway_state::space::Space;
use peat_gateway_state::{Command, keys, query};

use crate::support::enroll::{by_token, create_token, issue, new_token, node, signed};
use crate::support::make::{app, hash, org};
use crate::support::{Cluster, replay};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;
const DAY_MS: u64 = 24 * HOUR_MS;
const SEEDS: u64 = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    ApiToken,
    ScimToken,
    Session,
    Approval,
    EnrollmentToken,
    Certificate,
}

const KINDS: [Kind; 6] = [
    Kind::ApiToken,
    Kind::ScimToken,
    Kind::Session,
    Kind::Approval,
    Kind::EnrollmentToken,
    Kind::Certificate,
];

#[derive(Clone, Debug)]
struct Credential {
    kind: Kind,
    name: String,
    /// When it expires, by the clock that issued it.
    until: u64,
}

struct Site {
    cluster: Cluster,
    random: fastrand::Rng,
    issued: u8,
    /// The time for which the cluster has been running.
    uptime_ms: u64,
}

fn id(name: &str) -> ScopedId {
    ScopedId { org: Some(org("acme")), id: name.to_owned() }
}

fn change(change: ChangeClock) -> Command {
    Command::ChangeClock(change)
}

impl Site {
    /// Returns a site that has been running, and switched off, with a right clock.
    #[expect(clippy::print_stdout, reason = "the output of a failed test needs its seed")]
    fn with_a_past(seed: u64, version: u16) -> (Self, Vec<Credential>) {
        println!("seed {seed}");
        let mut cluster = Cluster::empty();
        cluster.now = 20_000 * DAY_MS;
        cluster.initialize_at(version);
        cluster.claim();
        cluster.done(crate::support::make::create_organization("acme"));
        cluster.done(crate::support::make::create_formation("acme", "alpha", "00000001"));
        cluster.done(create_token("acme", "alpha", "DEVICES", None));
        let random = fastrand::Rng::with_seed(seed);
        let mut site = Self { cluster, random, issued: 0, uptime_ms: 0 };
        let mut credentials = Vec::new();
        for _ in 0..site.random.u8(1..3) {
            site.cluster.now += site.random.u64(HOUR_MS..3 * DAY_MS);
            credentials.extend(site.run());
        }
        (site, credentials)
    }

    /// Runs for at least an hour, and issues each kind of credential at the start and at the end.
    fn run(&mut self) -> Vec<Credential> {
        let mut credentials = Vec::from(KINDS.map(|kind| self.issue(kind)));
        for _ in 0..self.random.u8(12..24) {
            self.cluster.now += 5 * MINUTE_MS;
            self.uptime_ms += 5 * MINUTE_MS;
            self.write();
        }
        credentials.extend(KINDS.map(|kind| self.issue(kind)));
        credentials
    }

    fn write(&mut self) {
        let nothing = CommitCursors { fence: self.cluster.fence(), advances: Vec::new() };
        self.cluster.done(Command::CommitCursors(nothing));
    }

    fn issue(&mut self, kind: Kind) -> Credential {
        self.issued += 1;
        let mut name = format!("c{}", self.issued);
        let lifetimes = [MINUTE_MS, 50 * MINUTE_MS, 3 * HOUR_MS, 2 * DAY_MS, 90 * DAY_MS];
        let valid_for_ms = self.random.choice(lifetimes).expect("a lifetime");
        let now = self.cluster.now;
        let secret_hash = hash(&name);
        let command = match kind {
            Kind::ApiToken => ChangeAccess::CreateApiToken(CreateApiToken {
                id: name.clone(),
                name: name.clone(),
                grant: Grant { role: Role::OrgViewer, org_id: Some(org("acme")), app_id: None },
                networks: Vec::new(),
                secret_hash,
                valid_for_ms,
            })
            .into(),
            Kind::ScimToken => {
                let provider = PutProvider {
                    name: id(&name),
                    replaces_revision: None,
                    enabled: true,
                    settings: "{}".to_owned(),
                    secret: None,
                    ends_sessions: false,
                };
                self.cluster.done(ChangeAccess::PutProvider(provider).into());
                ChangeLifecycle::EnableScim { provider: id(&name), secret_hash, valid_for_ms }
                    .into()
            }
            Kind::Session => {
                name.insert_str(0, &Session::id_prefix("admin"));
                ChangeAccess::OpenSession(OpenSession {
                    id: id(&name),
                    secret_hash,
                    holder: Holder::AdminToken(secret_hash),
                    proof: None,
                    basis: None,
                    secret: None,
                })
                .into()
            }
            Kind::Approval => {
                let act = GuardedAction::DeleteOrganization;
                ChangeAccess::RequestApproval { id: id(&name), act, reason: "why".into() }.into()
            }
            Kind::EnrollmentToken => Command::CreateToken(CreateToken {
                expires_at: Some(now + valid_for_ms),
                ..new_token("acme", "alpha", &name)
            }),
            Kind::Certificate => {
                let certificate = SignedCertificate {
                    issued_at: now,
                    expires_at: now + valid_for_ms,
                    ..signed(&name, self.issued)
                };
                issue("acme", "alpha", certificate, by_token("DEVICES"))
            }
        };
        self.cluster.done(command);
        let until = self.stored_expiry(kind, &name).expect("the credential is stored");
        Credential { kind, name, until }
    }

    fn stored_expiry(&self, kind: Kind, name: &str) -> Option<u64> {
        let rows = &self.cluster.rows;
        let id = id(name);
        match kind {
            Kind::ApiToken => {
                Some(query::scoped::<ApiToken>(rows, &id).expect("readable")?.secret.until)
            }
            Kind::ScimToken => {
                Some(query::scoped::<Directory>(rows, &id).expect("readable")?.secret.until)
            }
            Kind::Session => {
                Some(query::scoped::<Session>(rows, &id).expect("readable")?.idle_until())
            }
            Kind::Approval => {
                Some(query::scoped::<Approval>(rows, &id).expect("readable")?.expires_at())
            }
            Kind::EnrollmentToken => {
                let mut until = None;
                let mut visit = |_: &[u8], token: EnrollmentToken| {
                    until = until
                        .or_else(|| token.expires_at.filter(|_| token.token_id.as_str() == name));
                    true
                };
                let all = keys::full_range();
                query::scan_records(rows, Space::EnrollmentToken, &all, false, &mut visit)
                    .expect("readable");
                until
            }
            Kind::Certificate => {
                let found = query::certificate(rows, &org("acme"), &app("alpha"), &node(name));
                Some(found.expect("readable")?.expires_at)
            }
        }
    }

    fn clock(&self) -> u64 {
        query::clock(&self.cluster.rows).expect("readable").now
    }

    fn is_valid(&self, credential: &Credential) -> bool {
        let until = self.stored_expiry(credential.kind, &credential.name);
        until.is_some_and(|until| until > self.clock())
    }

    /// Checks that the quota counts exactly the valid certificates, and that every node gets the same state.
    fn check_consistency(mut self, credentials: &[Credential]) {
        self.cluster.now = self.clock() + 1;
        // Issuing one brings the counters up to date.
        self.cluster.done(issue("acme", "alpha", signed("last", 250), by_token("DEVICES")));
        let certificates = credentials.iter().filter(|one| one.kind == Kind::Certificate);
        let valid = certificates.filter(|one| self.is_valid(one)).count() + 1;
        let counters = query::enrollment_counters(&self.cluster.rows, &org("acme"), &app("alpha"));
        assert_eq!(counters.expect("readable").certificates as usize, valid);
        assert_eq!(replay(&self.cluster.log, &[7]).1, self.cluster.hash);
    }
}

fn site(seed: u64) -> (Site, Vec<Credential>) {
    Site::with_a_past(seed, peat_gateway_state::VERSION)
}

#[test]
fn a_clock_that_is_behind_revives_nothing_even_with_a_reset() {
    for seed in 0..SEEDS {
        let (mut site, credentials) = site(seed);
        let stopped_at = site.clock();
        site.cluster.now -= site.random.choice([55 * MINUTE_MS, 1_500 * DAY_MS]).unwrap();
        assert_eq!(site.cluster.rejected(change(ChangeClock::Reset)), "clock_conflict");
        assert_eq!(site.clock(), stopped_at);
        site.cluster.done(change(ChangeClock::ForceReset));
        assert_eq!(site.clock(), site.cluster.now);
        for credential in &credentials {
            let is_short_lived = matches!(credential.kind, Kind::Session | Kind::Approval);
            if credential.until <= stopped_at {
                assert!(!site.is_valid(credential), "{credential:?}");
            } else {
                assert!(site.is_valid(credential) || is_short_lived, "{credential:?}");
            }
        }
        site.check_consistency(&credentials);
    }
}

#[test]
fn a_reset_revives_exactly_what_only_a_forward_jump_has_expired() {
    for seed in 0..SEEDS {
        let (mut site, before) = site(seed);
        let from = site.clock();
        let lead_ms = site.random.choice([6 * HOUR_MS, 20 * DAY_MS, 365 * DAY_MS]).unwrap();
        site.cluster.now += MINUTE_MS + lead_ms;
        // A jump of up to 30 days can pass for a shutdown.
        if lead_ms > 30 * DAY_MS || site.random.bool() {
            let jump = ClockJump { from, to: site.cluster.now };
            let stamp = std::mem::take(&mut site.cluster.now);
            site.cluster.done(change(ChangeClock::RecordJump(jump)));
            site.cluster.now = stamp;
        }
        let meantime = site.run();
        let wrong = site.clock();
        let is_stored = |one: &&Credential| site.stored_expiry(one.kind, &one.name).is_some();
        let kept = Vec::from_iter(before.iter().filter(is_stored));

        site.cluster.now -= lead_ms;
        site.cluster.done(change(ChangeClock::Reset));
        assert_eq!(site.clock(), wrong - lead_ms);
        for credential in kept {
            assert_eq!(
                site.is_valid(credential),
                credential.until > site.clock(),
                "{credential:?}"
            );
        }
        for credential in meantime.iter().filter(|one| one.until <= wrong) {
            assert!(!site.is_valid(credential), "{credential:?}");
        }
        let gaps = clock_gaps(&site.cluster.rows).unwrap();
        assert!(gaps.outages.iter().all(|(_, end)| *end <= site.clock()), "{gaps:?}");
        site.check_consistency(&[before, meantime].concat());
    }
}

#[test]
fn the_next_expiry_of_every_kind_of_credential_is_found() {
    for seed in 0..SEEDS {
        let (site, credentials) = site(seed);
        let mut expected = Vec::from_iter(credentials.iter().map(|one| one.until));
        expected.retain(|until| *until > site.clock());
        expected.sort_unstable();
        expected.dedup();
        let next = |after: &u64| next_expiry(&site.cluster.rows, *after).unwrap();
        assert_eq!(Vec::from_iter(std::iter::successors(next(&site.clock()), next)), expected);
    }
}

#[test]
fn the_gaps_are_exactly_the_time_spent_switched_off() {
    for seed in 0..SEEDS {
        let (site, _) = site(seed);
        let gaps = clock_gaps(&site.cluster.rows).unwrap();
        assert_eq!(gaps.after(20_000 * DAY_MS, site.uptime_ms), site.clock());
    }
}

#[test]
fn version_10_records_no_gaps_and_resets_as_its_release_does() {
    let (mut site, credentials) = Site::with_a_past(0, 10);
    assert_eq!(clock_gaps(&site.cluster.rows).unwrap().outages, []);
    let stopped_at = site.clock();
    site.cluster.now -= 1_500 * DAY_MS;
    assert_eq!(site.cluster.rejected(change(ChangeClock::ForceReset)), "version_not_enabled");
    site.cluster.done(change(ChangeClock::Reset));
    assert!(credentials.iter().any(|one| one.until <= stopped_at && site.is_valid(one)));
}
