//! A CA implemented with OpenSSL, with its OCSP responder and CRL on a loopback port.
//!
//! `openssl ocsp -port` listens on all addresses, so each request is passed to `openssl ocsp` in a file instead.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::WorkDir;

pub(crate) const POLICY: &str = "2.16.840.1.101.2.1.11.42";
pub(crate) const SMART_CARD_LOGON: &str = "1.3.6.1.4.1.311.20.2.2";
/// Makes the responder sign with the root's own key.
pub(crate) const BY_ROOT: &str = "-reqin question -rsigner root.crt -rkey root.key";
const NEW_KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
const CONFIGURATION: &str = "[ca]\ndefault_ca=main\n[main]\ndatabase=index\nserial=serial\ncrlnumber=number\nnew_certs_dir=.
certificate=root.crt\nprivate_key=root.key\ndefault_md=sha256\ndefault_days=30\ndefault_crl_days=1\npolicy=names\nunique_subject=no
[names]\norganizationalUnitName=optional\ncommonName=supplied
[only_authorities]\nissuingDistributionPoint=critical,onlyCA:TRUE\n";

pub(crate) struct TestCa {
    pub(crate) files: WorkDir,
    /// Serves OCSP responses on POST and the CRL on GET. Both are valid for a day.
    pub(crate) url: String,
    responder: Mutex<Option<&'static str>>,
    requests: AtomicUsize,
}

impl TestCa {
    /// Creates `root.crt`, and serves requests until the test's runtime shuts down.
    pub(crate) async fn start() -> Option<Arc<Self>> {
        let files = WorkDir::with(&["openssl"])?;
        for (file, content) in
            [("ca.cnf", CONFIGURATION), ("index", ""), ("serial", "8000"), ("number", "01")]
        {
            files.write(file, content);
        }
        files.run(&format!(
            "openssl req -x509 {NEW_KEY} -keyout root.key -out root.crt -days 60 -subj /CN=Root"
        ));
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/", listener.local_addr().expect("a bound address"));
        let authority = Arc::new(Self {
            files,
            url,
            responder: Mutex::new(Some(BY_ROOT)),
            requests: AtomicUsize::new(0),
        });
        let serving = authority.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                serving.handle(BufReader::new(stream)).await.ok();
            }
        });
        Some(authority)
    }

    /// Returns the extensions for a smart card of `NAME@example.com`, including the responder URL.
    pub(crate) fn card(&self, name: &str) -> String {
        format!(
            "keyUsage=critical,digitalSignature\nextendedKeyUsage=clientAuth,{SMART_CARD_LOGON}\ncertificatePolicies={POLICY}
subjectAltName=email:{name}@example.com,otherName:1.3.6.1.4.1.311.20.2.3;UTF8:1234567890@mil
authorityInfoAccess=OCSP;URI:{}\n",
            self.url
        )
    }

    /// Writes `NAME.key` and `NAME.crt` for the unit `pilots`, and returns the certificate.
    pub(crate) fn issue(&self, name: &str, issuer: &str, extensions: &str) -> String {
        self.files.write("extensions", extensions);
        self.files.run(&format!("openssl req {NEW_KEY} -keyout {name}.key -out request -subj /OU=pilots/CN={name}.1234567890"));
        self.files.run(&format!(
            "openssl ca -batch -notext -config ca.cnf -cert {issuer}.crt -keyfile {issuer}.key \
             -extfile extensions -in request -out {name}.crt"
        ));
        self.files.read(&format!("{name}.crt"))
    }

    pub(crate) fn issue_card(&self, name: &str) -> String {
        self.issue(name, "root", &self.card(name))
    }

    pub(crate) fn revoke(&self, name: &str) {
        self.files.run(&format!("openssl ca -config ca.cnf -revoke {name}.crt"));
    }

    pub(crate) fn sign(&self, name: &str, statement: &str) -> Vec<u8> {
        self.files.write("statement", statement);
        self.files.run(&format!("openssl dgst -sha256 -sign {name}.key statement"))
    }

    /// Returns the root's revocation list as PEM.
    pub(crate) fn list(&self, options: &str) -> String {
        self.files.run(&format!("openssl ca -config ca.cnf -gencrl -out list {options}"));
        self.files.read("list")
    }

    /// Sets the responder's options. With `None`, the server closes every connection without responding.
    pub(crate) fn respond(&self, options: Option<&'static str>) {
        *self.responder.lock().expect("no holder panics") = options;
    }

    pub(crate) fn requests(&self) -> usize {
        self.requests.load(Ordering::SeqCst)
    }

    async fn handle(&self, mut stream: BufReader<TcpStream>) -> io::Result<()> {
        self.requests.fetch_add(1, Ordering::SeqCst);
        let Some(options) = *self.responder.lock().expect("no holder panics") else {
            return Ok(());
        };
        let mut head = String::new();
        while stream.read_line(&mut head).await? > "\r\n".len() {}
        let body = match head
            .lines()
            .find_map(|line| line.strip_prefix("content-length: ")?.parse().ok())
        {
            Some(length) => {
                let mut request_body = vec![0; length];
                stream.read_exact(&mut request_body).await?;
                self.files.write("question", request_body);
                self.files.run(&format!("openssl ocsp -index index -CA root.crt -ndays 1 -noverify -respout answer {options}"));
                std::fs::read(self.files.path("answer"))?
            }
            None => {
                self.list("");
                self.files.run("openssl crl -in list -outform DER")
            }
        };
        let head = format!(
            "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(&[head.as_bytes(), &body].concat()).await
    }
}
