//! Repeatedly kills a process with `kill -9`, and checks that nothing acknowledged is lost.
//!
//! Unsynced records wait in the process's own memory (see `segments`), so a kill loses them.

use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage;

use super::{append, apply, blank, last_index, open, vote};
use crate::wire::stored::log_id;

/// The environment variable that passes the data directory to the child.
const CHILD: &str = "PEAT_STORE_TEST_CRASH_DIRECTORY";
const KILLS: u64 = 12;

#[tokio::test]
async fn kill_nine_never_loses_an_acknowledged_entry_or_vote() {
    if let Ok(data) = std::env::var(CHILD) {
        return write_until_killed(std::path::Path::new(&data)).await;
    }
    let directory = tempfile::tempdir().unwrap();
    let seed = getrandom::u64().unwrap();
    eprintln!("seed {seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    let mut entry = 0;
    let mut term = 0;
    for round in 0..KILLS {
        let mut child = Command::new(std::env::current_exe().unwrap())
            .args([
                "--exact",
                "store::tests::crash::kill_nine_never_loses_an_acknowledged_entry_or_vote",
            ])
            .arg("--nocapture")
            .env(CHILD, directory.path())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let stdout = child.stdout.take().unwrap();
        let (voted, votes) = std::sync::mpsc::sync_channel(1);
        let reader = std::thread::spawn(move || {
            let mut acknowledged = Vec::new();
            // The kill may truncate the last line, so only lines that end with a period count below.
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                if line.starts_with("vote ") {
                    voted.try_send(()).ok();
                }
                acknowledged.push(line);
            }
            acknowledged
        });
        if round == KILLS - 1 {
            // On a slow disk, every earlier child may have been killed before its first vote.
            votes.recv_timeout(crate::support::WAIT_TIMEOUT).expect("the child saves a vote");
        }
        std::thread::sleep(Duration::from_millis(random.u64(150..450)));
        child.kill().unwrap();
        child.wait().unwrap();
        for line in reader.join().unwrap() {
            let mut words = line.split(' ');
            let kind = words.next();
            let number = words.next();
            let Some(number) = number.and_then(|number| number.parse::<u64>().ok()) else {
                continue;
            };
            match kind {
                Some("entry") if words.next() == Some(".") => entry = number,
                Some("vote") if words.next() == Some(".") => term = number,
                _ => {}
            }
        }
        let store = open(directory.path());
        let mut log = store.log();
        let mut reader = log.get_log_reader().await;
        let last = last_index(&mut log).await.unwrap_or(0);
        assert!(last >= entry, "round {round}: entry {entry} was acknowledged, found {last}");
        let kept = reader.read_vote().await.unwrap().map_or(0, |vote| vote.leader_id.term);
        assert!(kept >= term, "round {round}: vote {term} was acknowledged, found {kept}");
        // The state may have lost its last entries, so the log must still hold them.
        let applied = store.view().applied_index();
        let purged = log.get_log_state().await.unwrap().last_purged_log_id.map_or(0, |id| id.index);
        assert!(purged <= applied, "round {round}: purged {purged} beyond applied {applied}");
        let entries = reader.try_get_log_entries(..).await.unwrap();
        assert_eq!(entries.len() as u64, last - purged, "round {round}: the log has a gap");
        assert!(entries.iter().zip(purged + 1..).all(|(entry, index)| *entry == blank(index)));
    }
    assert!(entry > 0 && term > 0, "the children wrote nothing: {entry} entries, vote {term}");
}

async fn write_until_killed(data: &std::path::Path) {
    let store = open(data);
    let mut log = store.log();
    let mut machine = store.machine();
    let mut next = last_index(&mut log).await.unwrap_or(0) + 1;
    let mut reader = log.get_log_reader().await;
    let mut term = reader.read_vote().await.unwrap().map_or(0, |vote| vote.leader_id.term);
    let unapplied =
        reader.try_get_log_entries(store.view().applied_index() + 1..next).await.unwrap();
    apply(&mut machine, unapplied).await;
    let mut random = fastrand::Rng::with_seed(next);
    // The lock is taken per line: the harness writes to the same pipe.
    let report = |text: String| std::io::stdout().lock().write_all(text.as_bytes()).unwrap();
    report("\n".to_owned());
    loop {
        let count = random.u64(1..=20);
        append(&mut log, (next..next + count).map(blank)).await;
        next += count;
        report(format!("entry {} .\n", next - 1));
        let start = store.view().applied_index() + 1;
        apply(&mut machine, (start..next).map(blank)).await;
        match random.u64(..10) {
            0 => {
                term += 1;
                log.save_vote(&vote(term, 1)).await.unwrap();
                report(format!("vote {term} .\n"));
            }
            1 if next > 100 => log.purge(log_id(1, next - 50)).await.unwrap(),
            2 => log.save_committed(Some(log_id(1, next - 1))).await.unwrap(),
            _ => {}
        }
    }
}
