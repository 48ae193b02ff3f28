//! `prepare` with an operator's CA or certificates. OpenSSL creates them, and checks the results.

use super::Workstation;

/// `sign NAME ISSUER EXTENSIONS [DAYS]` certifies NAME.key, which it generates if it doesn't exist.
const FUNCTIONS: &str = r#"
CA='basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign'
key() { test -e $1.key || openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $1.key; }
sign() {
    key $1
    printf "$3\n" > $1.ext
    if [ $1 = $2 ]; then issuer="-signkey $1.key"; else issuer="-CA $2.pem -CAkey $2.key"; fi
    openssl req -new -utf8 -multivalue-rdn -key $1.key -subj "/DC=com/DC=example/O=Behörde+OU=PKI/CN=$1" |
        openssl x509 -req $issuer -extfile $1.ext -days ${4:-100} -out $1.pem
}
"#;

fn openssl(home: &Workstation, script: &str) -> String {
    home.shell(&format!("{FUNCTIONS}{script}"))
}

/// Checks both of a node's certificates against `root.pem` alone.
fn check(home: &Workstation, directory: &str, host: &str) {
    let node = format!("{directory}/nodes/{host}");
    home.check_node(&node);
    let verify = format!("openssl verify -CAfile root.pem -verify_hostname {host}");
    home.shell(&format!(
        "{verify} -purpose sslclient -untrusted {node}/peer.pem {node}/peer.pem
         {verify} -purpose sslserver -untrusted {node}/api.pem {node}/api.pem"
    ));
}

#[test]
fn a_ca_issues_certificates_with_every_supported_key_and_encoding() {
    for algorithm in [
        "RSA",
        "EC -pkeyopt ec_paramgen_curve:P-256",
        "EC -pkeyopt ec_paramgen_curve:P-384",
        "ED25519",
    ] {
        let home = Workstation::new();
        openssl(
            &home,
            &format!(
                "openssl genpkey -algorithm {algorithm} -out root.key; sign root root $CA
                 openssl x509 -in root.pem -outform DER -out root.cer
                 openssl pkey -in root.key -outform DER -out root.der
                 openssl pkey -in root.key -traditional -out root.old || cp root.key root.old"
            ),
        );
        for (ca, key) in [("pem", "key"), ("pem", "old"), ("cer", "der")] {
            home.prepare(&format!("--dir {key} a --ca root.{ca} --ca-key root.{key} --for-peers"));
            check(&home, key, "a");
            assert_eq!(home.shell(&format!("find {key} -name '*-ca.key'")), "");
        }
    }
}

#[test]
fn an_intermediate_ca_issues_and_renews_certificates_that_expire_with_their_chain() {
    let home = Workstation::new();
    openssl(
        &home,
        "sign root root $CA 50; sign sub root $CA; cat root.pem sub.pem > chain.pem; sign other other $CA",
    );
    home.prepare("--dir box a --ca chain.pem --ca-key sub.key --for-peers");
    check(&home, "box", "a");
    let expiry = |file: &str| home.shell(&format!("openssl x509 -enddate -noout -in {file}"));
    assert_eq!(expiry("box/nodes/a/peer.pem"), expiry("root.pem"));

    home.rejects("--from box --dir grown b c", 2, "no certificate names b");
    home.rejects(
        "--from box --dir grown b c --ca other.pem --ca-key other.key",
        4,
        "rotate the CA",
    );
    let output = home.prepare("--from box --dir grown b c --ca-key sub.key --valid-for 7d");
    assert!(output.stderr.contains("expires on"), "{output:?}");
    check(&home, "grown", "c");
    home.shell("! openssl x509 -checkend 700000 -in grown/nodes/a/api.pem");

    // Without the CA's key, the nodes keep their certificates.
    home.prepare("--from grown --dir kept --mesh-name mesh");
    assert_eq!(home.read("kept/nodes/b/peer.pem"), home.read("grown/nodes/b/peer.pem"));
    home.rejects("--from grown --dir named --api-name lb", 4, "no subject alternative name for lb");
}

#[test]
fn an_unusable_ca_is_rejected_with_the_reason() {
    let home = Workstation::new();
    openssl(
        &home,
        "sign root root $CA; sign leaf root basicConstraints=CA:FALSE; sign old old $CA -1
         sign sub old $CA; cat old.pem sub.pem > chain.pem
         sign crl crl 'basicConstraints=CA:TRUE\\nkeyUsage=cRLSign'
         sign narrow narrow $CA'\\nnameConstraints=permitted;DNS:example.org'
         openssl pkey -in root.key -aes256 -passout pass:secret -out locked.key
         openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-521 -out large.key; sign large large $CA",
    );
    for (ca, key, reason) in [
        ("root.pem", "leaf", "doesn't belong to"),
        ("root.pem", "locked", "passphrase"),
        ("root.key", "root", "no certificate in PEM form"),
        ("leaf.pem", "leaf", "isn't a CA"),
        ("crl.pem", "crl", "isn't a CA"),
        ("old.pem", "old", "has expired"),
        ("chain.pem", "sub", "has expired"),
        ("large.pem", "large", "isn't supported"),
        ("narrow.pem", "narrow", "name constraint violation"),
    ] {
        home.rejects(&format!("--dir site a.example.com --ca {ca} --ca-key {key}.key"), 4, reason);
    }
    home.rejects("--dir site a --ca root.pem", 2, "--ca needs --ca-key");
    home.rejects("--dir site a --ca-key root.key", 2, "--ca FILE");
}

#[test]
fn existing_certificates_are_matched_to_their_nodes_and_validated() {
    let home = Workstation::new();
    openssl(
        &home,
        r"sign root root $CA; sign sub root $CA; sign other other $CA
          sign a sub subjectAltName=DNS:A.example.com; cp a.pem bare.pem; cp a.key bare.key
          cat root.pem sub.pem bare.pem > a.pem
          openssl genpkey -algorithm RSA | openssl pkey -traditional -out wild.key
          sign wild root 'subjectAltName=DNS:*.example.net\nextendedKeyUsage=serverAuth,clientAuth'
          name=subjectAltName=DNS:a.example.com
          sign server root $name'\nextendedKeyUsage=serverAuth'
          sign client root $name'\nextendedKeyUsage=clientAuth'
          sign cipher root $name'\nkeyUsage=keyAgreement'
          sign expired root $name -1; sign foreign other $name",
    );
    let pair = |name: &str| format!("--cert {name}.pem --key {name}.key");
    let hosts = "a.example.com b.example.net c.example.net";
    home.prepare(&format!(
        "--dir site {hosts} --ca root.pem --for-peers {} {}",
        pair("wild"),
        pair("a")
    ));
    for host in hosts.split(' ') {
        check(&home, "site", host);
    }

    let one = "--dir box a.example.com --ca root.pem";
    for (name, reason) in [
        ("bare", "intermediate certificates are missing"),
        ("foreign", "no trusted CA"),
        ("expired", "has expired"),
        ("wild", "none of its subject alternative names"),
        ("client", "serverAuth"),
        ("cipher", "digitalSignature"),
        ("server", "clientAuth; nodes need it to connect to each other. Pass --api-only"),
    ] {
        home.rejects(&format!("{one} --for-peers {}", pair(name)), 4, reason);
    }
    home.rejects(&format!("{one} --cert a.pem --key server.key"), 4, "doesn't belong to");
    home.rejects(&format!("{one} --cert a.pem"), 2, "one --key for each --cert");
    home.rejects(&format!("{one} b {}", pair("a")), 2, "no certificate names b");
    home.rejects(&format!("{one} --api-name lb {}", pair("a")), 4, "name for lb");

    home.prepare(&format!("{one} {}", pair("server")));
    home.check_node("box/nodes/a.example.com");
    assert_eq!(home.read("box/nodes/a.example.com/api.pem"), home.read("server.pem"));
    assert_ne!(home.read("box/peer-ca.pem"), home.read("root.pem"));
}

#[test]
fn a_companys_ca_certifies_peers_only_if_asked_to_or_if_it_already_does() {
    let home = Workstation::new();
    openssl(&home, "sign root root $CA; openssl rand -hex 32 > token");
    for (name, options, is_for_peers) in [
        ("new", "", false),
        ("asked", "--for-peers", true),
        ("adopted", "--cluster-token-file token", true),
    ] {
        home.prepare(&format!("--dir {name} a b c --ca root.pem --ca-key root.key {options}"));
        home.prepare(&format!("--from {name} --dir {name}-renewed --ca-key root.key"));
        for directory in [name.to_owned(), format!("{name}-renewed")] {
            let trusts =
                |file: &str| home.read(&format!("{directory}/{file}")) == home.read("root.pem");
            assert!(trusts("api-ca.pem"));
            assert_eq!(trusts("peer-ca.pem"), is_for_peers, "{directory}");
        }
    }
}

#[test]
fn a_renewal_never_replaces_the_operators_certificate_with_a_generated_one() {
    let home = Workstation::new();
    openssl(&home, "sign root root $CA; sign a root subjectAltName=DNS:a");
    home.prepare("--dir first a");
    home.prepare("--from first --dir second --ca root.pem --cert a.pem --key a.key --api-only");
    home.prepare("--from second --dir third");
    assert_eq!(home.read("third/nodes/a/api.pem"), home.read("a.pem"));
    assert_ne!(home.read("third/nodes/a/peer.pem"), home.read("second/nodes/a/peer.pem"));
    assert_eq!(home.read("third/peer-ca.pem"), home.read("first/peer-ca.pem"));
}

#[test]
fn a_container_or_an_unsupported_signature_is_named() {
    let home = Workstation::new();
    openssl(
        &home,
        "sign root root $CA; sign a root subjectAltName=DNS:a
         openssl crl2pkcs7 -nocrl -certfile root.pem -out chain.p7b
         sed s/PKCS7/CERTIFICATE/ chain.p7b > chain.cer
         openssl pkcs7 -in chain.p7b -outform DER -out chain.der
         openssl pkcs12 -export -in a.pem -inkey a.key -passout pass: -out a.pfx
         openssl req -new -key a.key -subj /CN=a | openssl x509 -req -extfile a.ext -CA root.pem -CAkey root.key -sha224 -out weak.pem
         sed 2d a.pem > cut.pem",
    );
    for (ca, certificate, key, reason) in [
        ("chain.p7b", "a.pem", "a.key", "PKCS #7"),
        ("chain.cer", "a.pem", "a.key", "PKCS #7"),
        ("chain.der", "a.pem", "a.key", "PKCS #7"),
        ("root.pem", "a.pfx", "a.key", "PKCS #12"),
        ("root.pem", "a.pem", "a.pfx", "PKCS #12"),
        ("root.pem", "weak.pem", "a.key", "signed with ecdsa-with-SHA224"),
        ("root.pem", "cut.pem", "a.key", "isn't valid X.509"),
    ] {
        let options = format!("--dir box a --ca {ca} --cert {certificate} --key {key}");
        home.rejects(&options, 4, reason);
    }
}

/// The library's default curve has changed between two of its patch releases.
#[test]
fn generated_keys_are_p256() {
    let home = Workstation::new();
    home.prepare("--dir box a");
    let files = "$(grep -rl 'BEGIN CERTIFICATE' box)";
    let curves = format!(
        "for file in {files}; do openssl x509 -noout -text -in $file; done | grep -o 'CURVE.*' | sort -u"
    );
    assert_eq!(home.shell(&curves), "CURVE: P-256\n");
}

#[test]
fn a_renewal_remembers_that_a_ca_is_only_for_the_api() {
    let home = Workstation::new();
    openssl(&home, "sign root root $CA; sign web web $CA");
    home.prepare("--dir first a --ca root.pem --ca-key root.key --for-peers");
    home.prepare("--from first --dir second --ca web.pem --ca-key web.key --api-only");
    home.prepare("--from second --dir third --ca-key web.key");
    home.shell("openssl verify -CAfile web.pem third/nodes/a/api.pem");
    assert_eq!(home.read("third/nodes/a/peer.pem"), home.read("first/nodes/a/peer.pem"));
}

#[test]
fn the_apis_certificates_meet_apples_limit_unless_a_lifetime_is_chosen() {
    let home = Workstation::new();
    let days = |file: &str| -> f64 {
        let time = |end: &str| {
            let date = format!("openssl x509 -noout -{end}date -in {file} | cut -d= -f2");
            home.shell(&format!("date +%s -d \"$({date})\"")).trim().parse::<f64>().unwrap()
        };
        (time("end") - time("start")) / 86_400.0
    };
    assert!(!home.prepare("--dir box a").stderr.contains("825"));
    assert!((824.0..=825.0).contains(&days("box/nodes/a/api.pem")));
    assert!(days("box/nodes/a/peer.pem") > 3649.0);
    assert!(home.prepare("--from box --dir long --valid-for 1000d").stderr.contains("825 days"));
    assert!(days("long/nodes/a/api.pem") > 999.0);
}
