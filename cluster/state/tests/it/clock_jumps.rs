//! A jump of the clock removes nothing, and undoing it revives no credential that had ended before.

use peat_gateway_state::command::{
    ChangeClock, ClockJump, CreateToken, SetAuditRetention, TrimAudit,
};
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::clock_jump;
use peat_gateway_state::{Command, Outcome, query};

use crate::support::enroll::{by_token, issue, new_token, revoke_token, signed};
use crate::support::make::org;
use crate::support::{Cluster, replay};

const HOUR_MS: u64 = 3_600_000;
const YEAR_MS: u64 = 365 * 24 * HOUR_MS;

fn change(change: ChangeClock) -> Command {
    Command::ChangeClock(change)
}

/// Does what the leader does when its clock has jumped.
fn jump(cluster: &mut Cluster) {
    let from = cluster.now;
    let to = cluster.now + YEAR_MS;
    cluster.done(change(ChangeClock::RecordJump(ClockJump { from, to })));
    cluster.now = to;
}

fn enrolls(cluster: &mut Cluster, token: &str, number: u8) -> bool {
    let certificate = signed(&format!("n{number}"), number);
    match cluster.send(issue("acme", "alpha", certificate, by_token(token))).outcome {
        Outcome::Rejected(rejection) => assert_eq!(rejection.code, code::TOKEN_REFUSED),
        _ => return true,
    }
    false
}

#[test]
fn a_reset_revives_only_the_tokens_that_the_jump_alone_has_ended() {
    // The corrected clock may be right, or now too far behind.
    for behind_ms in [0, HOUR_MS] {
        let mut cluster = Cluster::with_acme();
        let start = cluster.now;
        let tokens = ["VALID", "EXPIRED", "USED", "USEDLATER", "REVOKED", "REVOKEDLATER"];
        for id in tokens {
            let expires_at = Some(start + if id == "EXPIRED" { HOUR_MS / 2 } else { 2 * HOUR_MS });
            let expires_at = expires_at.filter(|_| id != "USEDLATER");
            let token = new_token("acme", "alpha", id);
            cluster.done(Command::CreateToken(CreateToken {
                expires_at,
                max_uses: Some(1),
                ..token
            }));
        }
        assert!(enrolls(&mut cluster, "USED", 1));
        cluster.done(revoke_token("acme", "REVOKED"));
        cluster.now += HOUR_MS;
        jump(&mut cluster);
        assert!(!enrolls(&mut cluster, "VALID", 2), "credentials still expire");
        assert!(enrolls(&mut cluster, "USEDLATER", 3));
        cluster.done(revoke_token("acme", "REVOKEDLATER"));

        cluster.now = start + HOUR_MS - behind_ms;
        assert_eq!(cluster.rejected(change(ChangeClock::Confirm)), "clock_conflict");
        cluster.done(change(ChangeClock::Reset));
        assert_eq!(query::clock(&cluster.rows).unwrap().now, start + HOUR_MS);
        for (id, number) in tokens.into_iter().zip(10..) {
            assert_eq!(enrolls(&mut cluster, id, number), id == "VALID", "{id}");
        }
        assert_eq!(replay(&cluster.log, &[4]), (cluster.rows, cluster.hash));
    }
}

#[test]
fn nothing_is_trimmed_by_its_age_until_the_jump_is_confirmed() {
    let mut cluster = Cluster::with_acme();
    let retention = SetAuditRetention::new(Some(org("acme")), Some(HOUR_MS));
    cluster.done(Command::SetAuditRetention(retention));
    let trim = |cluster: &mut Cluster| {
        cluster.done(Command::TrimAudit(TrimAudit::new(cluster.fence(), Some(org("acme")))));
        query::audit_floor(&cluster.rows, Some(&org("acme"))).unwrap().number
    };
    jump(&mut cluster);
    assert_eq!(trim(&mut cluster), 0);
    assert_eq!(cluster.rejected(change(ChangeClock::Reset)), "clock_conflict");
    cluster.done(change(ChangeClock::Confirm));
    assert_eq!(clock_jump(&cluster.rows).unwrap(), None);
    assert!(trim(&mut cluster) > 0);
}
