//! Compares path and CRL validation with `openssl verify` on random chains. `PEAT_TEST_SEED` reproduces a run.
//!
//! The comparison excludes the deliberate differences that `docs/reference/identity.md` lists.

mod der;
mod generator;

use std::process::Command;

use peat_gateway_identity::Error;
use peat_gateway_identity::certificate::{Checker, NameFrom, Revocation, Settings, read_chain};

use self::generator::{ANY_POLICY, Chain, Focus, Generator, NOW_S, POLICIES};
use crate::support::WorkDir;

/// Number of chains per test, all of which one OpenSSL process verifies.
const CHAINS: usize = 400;

#[tokio::test]
async fn signatures_validity_and_usage_get_the_same_verdicts_as_from_openssl() {
    compare(Focus::Structure).await;
}

#[tokio::test]
async fn name_constraints_get_the_same_verdicts_as_from_openssl() {
    compare(Focus::Names).await;
}

#[tokio::test]
async fn policy_constraints_get_the_same_verdicts_as_from_openssl() {
    compare(Focus::Policies).await;
}

#[tokio::test]
async fn required_policies_get_the_same_verdicts_as_from_openssl() {
    compare(Focus::RequiredPolicy).await;
}

#[tokio::test]
async fn crls_get_the_same_verdicts_as_from_openssl() {
    compare(Focus::Revocation).await;
}

async fn compare(focus: Focus) {
    let Some(files) = WorkDir::with(&["openssl"]) else { return };
    let seed = std::env::var("PEAT_TEST_SEED").ok().and_then(|text| text.parse().ok());
    let seed = seed.unwrap_or_else(|| fastrand::u64(..));
    eprintln!("{focus:?}: PEAT_TEST_SEED={seed}");
    // The outbound policy denies this URL, so both sides see only the generated CRLs.
    let server = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let crl_url = format!("http://{}/denied", server.local_addr().expect("an address"));
    let mut generator = Generator::new(seed, focus, crl_url);
    let chains: Vec<_> = (0..CHAINS).map(|_| generator.chain()).collect();
    let verdicts = openssl_verdicts(&files, focus, &chains);
    let mut differing = Vec::new();
    for (chain, expected) in chains.iter().zip(&verdicts) {
        let own = own_verdict(focus, chain).await;
        // OpenSSL 3.0 takes a delta CRL for a complete one, which hides all earlier revocations.
        if own.is_ok() != (expected.is_ok() && !chain.has_delta_crl) {
            eprintln!("gateway: {own:?}, OpenSSL: {expected:?}");
            differing.push(chain);
        }
    }
    if let Some(Chain { root, intermediates, leaf, crls, .. }) = differing.first() {
        panic!(
            "{} verdicts differ, first for:\n{root}{intermediates}{leaf}{crls}",
            differing.len()
        );
    }
    let valid = verdicts.iter().flatten().count();
    assert!(valid.min(CHAINS - valid) > CHAINS / 20, "{valid} of {CHAINS} chains are valid");
}

async fn own_verdict(focus: Focus, chain: &Chain) -> Result<(), Error> {
    let settings = Settings {
        authorities_pem: chain.root.clone(),
        intermediates_pem: chain.intermediates.clone(),
        crls_pem: chain.crls.clone(),
        policies: Vec::from_iter((focus == Focus::RequiredPolicy).then(|| POLICIES[0].to_owned())),
        revocation: if focus == Focus::Revocation { Revocation::Required } else { Revocation::Off },
        name_from: NameFrom::Subject,
        ..Settings::default()
    };
    let checker = Checker::new(&settings, crate::fetcher())?;
    checker.verify(&read_chain(&chain.leaf)?, NOW_S * 1000).await.map(drop)
}

fn openssl_verdicts(files: &WorkDir, focus: Focus, chains: &[Chain]) -> Vec<Result<(), String>> {
    let all = |part: fn(&Chain) -> &str| chains.iter().map(part).collect::<String>();
    files.write("trusted", all(|chain| &chain.root) + &all(|chain| &chain.crls));
    files.write("intermediates", all(|chain| &chain.intermediates));
    let mut openssl = Command::new("openssl");
    openssl.args(
        "verify -CAfile trusted -no-CApath -untrusted intermediates -purpose sslclient".split(' '),
    );
    openssl.args(["-attime", &NOW_S.to_string()]).args(match focus {
        Focus::RequiredPolicy => vec!["-explicit_policy", "-policy", POLICIES[0]],
        Focus::Revocation => vec!["-crl_check_all"],
        _ => vec!["-policy", ANY_POLICY],
    });
    for (number, chain) in chains.iter().enumerate() {
        files.write(&format!("leaf{number}"), &chain.leaf);
        openssl.arg(format!("leaf{number}"));
    }
    let output = openssl.current_dir(files.path("")).output().expect("openssl starts");
    let [accepted, errors] =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    let mut rest = &*errors;
    let verdict = |number| {
        if accepted.contains(&format!("leaf{number}: OK")) {
            return Ok(());
        }
        let found = rest.split_once(&format!("error leaf{number}: verification failed"));
        let (reasons, after) =
            found.unwrap_or_else(|| panic!("no verdict for leaf{number}: {rest}"));
        rest = after;
        Err(reasons.lines().filter(|line| line.starts_with("error")).collect::<Vec<_>>().join("; "))
    };
    (0..chains.len()).map(verdict).collect()
}
