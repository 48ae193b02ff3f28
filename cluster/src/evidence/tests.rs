use super::*;

fn cluster(number: u8) -> ShortClusterId {
    ShortClusterId::of([number; 16])
}

/// The invariant: whatever the source, a cluster is found exactly if it was seen, and is neither in the node's lineage nor
/// ignored. Only a node with data forgets a peer or a caller.
#[test]
fn a_cluster_is_found_exactly_if_it_was_seen_and_is_neither_related_nor_ignored() {
    for seed in 0..200 {
        let mut random = fastrand::Rng::with_seed(seed);
        let evidence = Evidence::default();
        let mut now = Instant::now();
        let mut last_seen = [None; 6];
        let mut has_backups = [false; 6];
        let mut is_ignored = [false; 6];
        let selected =
            |flags: [bool; 6]| (0..6).filter(move |n| flags[usize::from(*n)]).map(cluster);
        for _ in 0..40 {
            let number = random.u8(..6);
            let index = usize::from(number);
            match random.u8(..10) {
                0..3 => {
                    let peer = Source::Peer(format!("peer-{number}-{}:7400", random.u8(..3)));
                    let source = if random.bool() { peer } else { Source::Calls };
                    evidence.record(cluster(number), source, now);
                    last_seen[index] = Some(now);
                }
                3..6 => {
                    has_backups[index] ^= true;
                    evidence.set_backups(selected(has_backups).collect());
                }
                6 => {
                    is_ignored[index] = true;
                    evidence.set_ignored(selected(is_ignored).collect());
                }
                _ => now += Duration::from_secs(random.u64(..30)),
            }
            let related = random.u8(..3);
            let lineage: Vec<_> = (0..related).map(cluster).collect();
            for is_empty in [false, true] {
                let is_expected = |number: &u8| {
                    let index = usize::from(*number);
                    let is_seen =
                        last_seen[index].is_some_and(|at| is_empty || now - at < SEEN_RETENTION);
                    (is_seen || has_backups[index]) && !is_ignored[index]
                };
                let expected: BTreeSet<_> = (related..6).filter(is_expected).map(cluster).collect();
                let findings = evidence.findings(&lineage, is_empty, now);
                let found: BTreeSet<_> = findings.iter().map(|one| one.cluster).collect();
                assert_eq!(found, expected, "seed {seed}");
            }
        }
    }
}

#[test]
fn a_peer_that_has_joined_this_cluster_is_no_longer_evidence() {
    let evidence = Evidence::default();
    let now = Instant::now();
    let peer = || Source::Peer("peer:7400".to_owned());
    evidence.record(cluster(2), peer(), now);
    assert_eq!(evidence.findings(&[cluster(1)], false, now).len(), 1);
    evidence.record(cluster(1), peer(), now);
    assert_eq!(evidence.findings(&[cluster(1)], false, now), []);
}

#[test]
fn the_newest_callers_are_kept_within_the_limit() {
    let evidence = Evidence::default();
    let start = Instant::now();
    for number in 0..200 {
        evidence.record(cluster(number), Source::Calls, start + Duration::from_secs(number.into()));
    }
    let findings = evidence.findings(&[], true, start);
    assert_eq!(findings.len(), SEEN_MAX);
    assert_eq!(findings.last().map(|one| one.cluster), Some(cluster(199)));
}

#[test]
fn an_id_is_short_or_complete() {
    assert_eq!(ShortClusterId::parse("ABababab"), Some(cluster(0xab)));
    assert_eq!(ShortClusterId::parse(&"ab".repeat(16)), Some(cluster(0xab)));
    for invalid in ["", "all", "ababab", "ababababab", "ababababa"] {
        assert_eq!(ShortClusterId::parse(invalid), None, "{invalid}");
    }
    let both = BTreeSet::from([cluster(1), cluster(2)]);
    assert_eq!(ShortClusterId::parse_list(&ShortClusterId::list(&both)), both);
}
