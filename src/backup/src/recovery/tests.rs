use std::fs;

use peat_gateway_config::{Config, Flags, Process};

use super::*;

fn kek(byte: u8) -> String {
    hex::encode([byte; 32])
}

/// Writes a node's files, and returns what the node has loaded.
fn start(etc: &Path, file: &RecoveryFile, keys: &str) -> Capture {
    fs::write(etc.join("recovery-key"), file.recovery_key().to_text()).unwrap();
    fs::write(etc.join("admin-token"), "the-admin-token-of-this-test").unwrap();
    let shown = etc.display();
    let settings = format!(
        "[gateway]\nadmin_token_file = '{shown}/admin-token'\n[backup]\nrecovery_key = '{shown}/recovery-key'\n[keys]\n{keys}"
    );
    fs::write(etc.join("config.toml"), settings).unwrap();
    let flags = Flags { config: Some(etc.join("config.toml")), ..Flags::default() };
    let config = Config::load(&flags, &Process).unwrap();
    check(&config).unwrap();
    Capture::of(&config).unwrap()
}

#[test]
fn one_file_opens_every_key_that_a_node_has_ever_used() {
    for seed in 0..10 {
        let mut random = fastrand::Rng::with_seed(seed);
        let root = tempfile::tempdir().unwrap();
        let file = RecoveryFile::generate().unwrap();
        let mut used = Vec::new();
        for index in 0..8 {
            let key = kek(random.u8(..4));
            let node = start(root.path(), &file, &format!("kek = '{key}'"));
            node.save(root.path(), index).unwrap();
            used.retain(|earlier| *earlier != key);
            used.insert(0, key);
        }
        let file = RecoveryFile::parse(&file.to_text()).unwrap();
        let found = find(root.path(), &file).unwrap().configurations;
        let keys = Vec::from_iter(found.iter().map(|saved| saved.keys[0].clone()));
        assert_eq!(keys, used, "seed {seed}");
        assert_eq!(found[0].files["gateway.admin_token_file"], "the-admin-token-of-this-test");
    }
}

#[test]
fn credentials_for_vault_are_never_saved() {
    let root = tempfile::tempdir().unwrap();
    let file = RecoveryFile::generate().unwrap();
    let node = start(root.path(), &file, "");
    let credential = root.path().join("credential");
    fs::write(&credential, "opens-vault").unwrap();
    let config = fs::read_to_string(root.path().join("config.toml")).unwrap();
    // Every secret of the section is covered, so that a new one can't be forgotten.
    let secrets = peat_gateway_config::settings()
        .filter(|setting| setting.kind == peat_gateway_config::Kind::Secret)
        .filter_map(|setting| setting.key.strip_prefix("keys."));
    for name in secrets.chain(["vault_jwt"]) {
        for line in
            [format!("{name} = 'opens-vault'"), format!("{name}_file = '{}'", credential.display())]
        {
            fs::write(root.path().join("config.toml"), format!("{config}{line}")).unwrap();
            node.save(root.path(), 1).unwrap();
            for saved in find(root.path(), &file).unwrap().configurations {
                assert!(!serde_json::to_string(&saved).unwrap().contains("opens-vault"), "{line}");
            }
        }
    }
}

#[test]
fn only_what_a_node_has_written_is_accepted() {
    let file = RecoveryFile::generate().unwrap();
    let key = RecoveryKey::parse(&file.recovery_key().to_text()).unwrap();
    let encrypted = key.encrypt(b"readable content").unwrap();
    assert!(!encrypted.windows(8).any(|window| window == b"readable"));
    assert_eq!(*file.decrypt(&encrypted).unwrap(), b"readable content");
    assert!(RecoveryFile::generate().unwrap().decrypt(&encrypted).is_none());
    for at in 0..encrypted.len() {
        let mut flipped = encrypted.clone();
        flipped[at] ^= 1;
        assert!(file.decrypt(&flipped).is_none() && file.decrypt(&encrypted[..at]).is_none());
    }

    // The public key isn't enough to write a configuration.
    let public_only = format!("{:.130}{}", key.to_text().as_str(), kek(0));
    let planted = RecoveryKey::parse(&public_only).unwrap().encrypt(b"{}").unwrap();
    let root = tempfile::tempdir().unwrap();
    fs::create_dir(root.path().join(FOLDER)).unwrap();
    fs::write(root.path().join(FOLDER).join(key.name_of(b"")), planted).unwrap();
    let found = find(root.path(), &file).unwrap();
    assert!(found.configurations.is_empty());
    assert_eq!(found.rejected, [key.name_of(b"")]);
}

#[test]
fn a_changed_recovery_file_is_rejected_or_has_the_same_key() {
    let file = RecoveryFile::generate().unwrap();
    let text = file.to_text();
    let key = file.recovery_key().to_text();
    assert!(RecoveryFile::parse(&text.replace('\n', "\r\n")).is_ok());
    assert_eq!(RecoveryFile::parse(&key).err(), Some(InvalidFile::NotRecoveryFile));
    assert_eq!(RecoveryKey::parse(&text).err(), Some(InvalidFile::NotRecoveryKey));
    let newer = text.replace("format = 1", "format = 2");
    assert_eq!(RecoveryFile::parse(&newer).err(), Some(InvalidFile::Newer));
    let mut random = fastrand::Rng::with_seed(115);
    for at in 0..text.len() {
        let mut changed = text.to_string();
        changed.replace_range(at..=at, &random.alphanumeric().to_string());
        for parsed in [&changed, text.split_at(at).0].map(RecoveryFile::parse).into_iter().flatten()
        {
            assert!(parsed.recovery_key().to_text() == key, "byte {at}");
        }
    }
}

#[test]
fn a_backup_in_a_bucket_leads_to_its_prefix() {
    for source in [
        "s3://bucket/site?region=a",
        "s3://bucket/site/peat-1.snapshot.enc?region=a",
        "s3://bucket/site?region=a/peat-1.snapshot.enc",
    ] {
        assert_eq!(destination_of(Path::new(source)), Path::new("s3://bucket/site?region=a"));
    }
}
