//! A CA with CRLs of any size, and a server for them that can misbehave.

use std::sync::{Arc, Mutex};

use rcgen::{
    BasicConstraints, CertificateParams, CrlDistributionPoint, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyPair, SanType, SigningKey,
};
use time::OffsetDateTime;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

const NAME: &str = "Cards";
const ECDSA_SHA256: &[u8] = b"\x30\x0a\x06\x08\x2a\x86\x48\xce\x3d\x04\x03\x02";

/// How the CRL server responds.
#[derive(Clone)]
pub(super) enum Serving {
    /// Closes each connection without a response.
    Down,
    Status(u16),
    Whole(Arc<[u8]>),
    /// Sends the first half. When the behavior changes, it closes the connection.
    Half(Arc<[u8]>),
}

pub(super) struct CardIssuer {
    pub(super) pem: String,
    pub(super) url: String,
    issuer: Issuer<'static, KeyPair>,
    serving: watch::Sender<Serving>,
    /// The offset from which each response with a CRL started.
    pub(super) offsets: Arc<Mutex<Vec<usize>>>,
}

impl CardIssuer {
    /// Creates a CA whose server is down, and serves until the test's runtime shuts down.
    pub(super) async fn start() -> Self {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, NAME);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).expect("a certificate").pem();
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let url = format!("http://{}/cards.crl", listener.local_addr().expect("an address"));
        let (serving, behavior) = watch::channel(Serving::Down);
        let offsets = Arc::<Mutex<Vec<usize>>>::default();
        let recorded = offsets.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(respond(BufReader::new(stream), behavior.clone(), recorded.clone()));
            }
        });
        Self { pem, url, issuer: Issuer::new(params, key), serving, offsets }
    }

    pub(super) fn serve(&self, serving: Serving) {
        self.serving.send_replace(serving);
    }

    /// Returns a card as URL-encoded PEM. It is revoked by a CRL with more than `number` entries.
    pub(super) fn card(&self, number: u32) -> String {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, format!("card {number}"));
        params.serial_number = Some(serial(number).to_vec().into());
        params
            .subject_alt_names
            .push(SanType::Rfc822Name("ann@example.com".try_into().expect("ASCII")));
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        params.crl_distribution_points.push(CrlDistributionPoint { uris: vec![self.url.clone()] });
        let card = params.signed_by(&KeyPair::generate().expect("a key"), &self.issuer);
        card.expect("a certificate").pem().replace('\n', "%0A")
    }

    /// Returns a DER CRL that revokes the cards `0..entries`, and is valid between these times, in seconds from now.
    pub(super) fn crl(&self, entries: u32, from_s: i64, until_s: i64) -> Arc<[u8]> {
        let at = |seconds| {
            let at = OffsetDateTime::now_utc() + time::Duration::seconds(seconds);
            let fields = [at.month().into(), at.day(), at.hour(), at.minute(), at.second()];
            let fields = fields.map(|field| format!("{field:02}")).concat();
            der(0x17, format!("{:02}{fields}Z", at.year() % 100).as_bytes())
        };
        let key_compromise = b"\x30\x0c\x30\x0a\x06\x03\x55\x1d\x15\x04\x03\x0a\x01\x01";
        let mut entry =
            der(0x30, &[&der(2, &serial(0)), &at(from_s), &key_compromise[..]].concat());
        let mut list = Vec::with_capacity(entry.len() * entries as usize);
        for number in 0..entries {
            entry[4..9].copy_from_slice(&serial(number));
            list.extend_from_slice(&entry);
        }
        let common_name = [b"\x06\x03\x55\x04\x03", &der(0x0c, NAME.as_bytes())[..]].concat();
        let name = der(0x30, &der(0x31, &der(0x30, &common_name)));
        let fields =
            [b"\x02\x01\x01", ECDSA_SHA256, &name, &at(from_s), &at(until_s), &der(0x30, &list)];
        let signed = der(0x30, &fields.concat());
        let signature = [vec![0], self.issuer.key().sign(&signed).expect("a signature")].concat();
        der(0x30, &[&signed, ECDSA_SHA256, &der(3, &signature)].concat()).into()
    }
}

/// Returns distinct serial numbers in no particular order.
fn serial(number: u32) -> [u8; 5] {
    let [a, b, c, d] = number.wrapping_mul(2_654_435_761).to_be_bytes();
    [1, a, b, c, d]
}

fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    let length = &length[content.len().leading_zeros() as usize / 8..];
    match u8::try_from(content.len()) {
        Ok(short @ 0..=0x7f) => [&[tag, short], content].concat(),
        _ => [&[tag, 0x80 + length.len() as u8], length, content].concat(),
    }
}

async fn respond(
    mut stream: BufReader<TcpStream>,
    mut behavior: watch::Receiver<Serving>,
    offsets: Arc<Mutex<Vec<usize>>>,
) -> std::io::Result<()> {
    let mut request = String::new();
    while stream.read_line(&mut request).await? > "\r\n".len() {}
    let serving = behavior.borrow_and_update().clone();
    let range =
        request.lines().find_map(|line| line.strip_prefix("range: bytes=")?.strip_suffix('-'));
    let offset = range.map_or(0, |offset| offset.parse().expect("a number"));
    let (status, body) = match &serving {
        Serving::Down => return Ok(()),
        Serving::Status(status) => (*status, &[][..]),
        Serving::Whole(body) | Serving::Half(body) => {
            offsets.lock().expect("no holder panics").push(offset);
            (if offset > 0 { 206 } else { 200 }, &body[offset..])
        }
    };
    let length = body.len();
    let head = format!(
        "HTTP/1.1 {status} \r\nconnection: close\r\netag: \"1\"\r\ncontent-length: {length}\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await?;
    if matches!(serving, Serving::Half(_)) {
        stream.write_all(&body[..length / 2]).await?;
        behavior.changed().await.ok();
        return Ok(());
    }
    stream.write_all(body).await
}
