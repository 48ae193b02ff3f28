//! `login` and `logout`: manage the user session that other commands use.

mod browser;
mod stored;

use std::io::Write as _;
use std::time::{Duration, Instant};

use clap::Args;
use peat_gateway_identity::DeviceCode;
use reqwest::Method;
use serde_json::{Value, json};

use peat_gateway_api_types::invisible_chars::with_marks;
use peat_gateway_config::{Environment, Process};
pub(super) use stored::StoredSessions;

use super::output::{self, Column};
use super::{Call, CallError, Client, Connection, Exit, Failure};

/// Added to the polling interval when the provider returns `slow_down` (RFC 8628 §3.5).
const SLOW_DOWN: Duration = Duration::from_secs(5);

const COLUMNS: &[Column] =
    &[("NAME", "/name"), ("PROVIDER", "/provider"), ("EXPIRES", "/expires_at")];

/// Arguments of `login`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization whose provider to sign in with; defaults to the platform
    #[arg(long)]
    org: Option<String>,
    /// Provider ID, if there are several
    #[arg(long, value_name = "ID")]
    provider: Option<String>,
    /// Show a code to enter in a browser on any machine
    #[arg(long)]
    device_code: bool,
    /// Print the URL to open on this machine instead of starting a browser
    #[arg(long, conflicts_with = "device_code")]
    no_browser: bool,
}

/// Arguments of `logout`.
#[derive(Args, Debug)]
pub struct LogoutArguments {
    #[command(flatten)]
    connection: Connection,
    /// Revoke all your sessions, including browser sessions
    #[arg(long)]
    everywhere: bool,
}

/// Signs in, and stores the session.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let client = session.client.clone().with_token(None);
    // Fail before the user signs in if there is nowhere to store the session.
    StoredSessions::read(&Process).file()?;
    let provider = match (arguments.org, arguments.provider) {
        (Some(org), Some(id)) if !id.contains(':') => format!("{org}:{id}"),
        (_, Some(name)) => name,
        (org, None) => only_provider(&client, org.as_deref()).await?,
    };
    let opened = match arguments.device_code {
        true => with_device_code(&client, &provider).await?,
        false => browser::sign_in(&client, &provider, !arguments.no_browser).await?,
    };
    StoredSessions::read(&Process).insert(client.urls(), text(&opened, "token"))?;
    if let Some(name) = Process.variables().keys().find(|name| name.starts_with("PEAT_ADMIN_TOKEN"))
    {
        print_instruction(&format!("Commands use this session only while {name} is not set."));
    }
    let shown =
        json!({"name": opened["name"], "provider": provider, "expires_at": opened["expires_at"]});
    Ok(output::write(&session.record(COLUMNS, &shown))?)
}

/// Revokes the stored session. If the gateway is unreachable, the session is kept so that it can be revoked later.
pub(super) async fn logout(arguments: LogoutArguments) -> Result<(), Failure> {
    let client = arguments.connection.open(&Process)?.client;
    let Some(token) = StoredSessions::read(&Process).token(client.urls()) else {
        return Err(Failure::new(
            Exit::NotFound,
            "no session is stored for this URL; pass the --url that you used for `login`",
        ));
    };
    let call =
        Call::new(Method::DELETE, &["session"]).body(json!({"everywhere": arguments.everywhere}));
    match client.with_token(Some(token.clone())).call(call).await {
        Ok(_) => {}
        // An expired or revoked session only needs to be deleted locally, but it can't revoke other sessions.
        Err(CallError::Problem { status: 401, .. }) if !arguments.everywhere => {}
        Err(error) => return Err(error.into()),
    }
    Ok(StoredSessions::read(&Process).remove(&token)?)
}

/// Returns the organization's only provider, or the platform's if the organization has none.
async fn only_provider(client: &Client, org: Option<&str>) -> Result<String, Failure> {
    let call =
        org.iter().fold(Call::get(&["session", "methods"]), |call, org| call.query("org_id", org));
    let methods = client.call(call).await?.body;
    let (own, platform): (Vec<_>, Vec<_>) = (methods["providers"].as_array().into_iter().flatten())
        .filter(|provider| provider["kind"] != "certificate")
        .map(|provider| text(provider, "provider"))
        .partition(|name| name.contains(':'));
    let names = if own.is_empty() { platform } else { own };
    match names.as_slice() {
        [only] => Ok((*only).to_owned()),
        [] => Err(Failure::new(
            Exit::NotFound,
            "no identity provider found; specify your organization with --org, or contact an administrator",
        )),
        several => Err(Failure::new(
            Exit::Usage,
            format!("specify one of these with --provider: {}", with_marks(&several.join(", "))),
        )),
    }
}

async fn with_device_code(client: &Client, provider: &str) -> Result<Value, Failure> {
    let code: DeviceCode =
        serde_json::from_value(post(client, "device", provider, json!({})).await?)
            .map_err(|_| Failure::new(Exit::Failed, "the gateway's response has no device code"))?;
    print_instruction(&format!(
        "Open {} and enter the code {}",
        code.verification_uri, code.user_code
    ));
    let (began, mut pause) = (Instant::now(), Duration::from_secs(code.interval.max(1)));
    while began.elapsed().as_secs() < code.expires_in {
        tokio::time::sleep(pause).await;
        match post(client, "token", provider, json!({"device_code": code.device_code})).await {
            Ok(answer) if answer["status"] == "pending" => {}
            Ok(answer) if answer["status"] == "slow_down" => pause += SLOW_DOWN,
            Err(error) if error.exit() == Exit::Unavailable => {
                print_instruction(&format!("Still waiting: {error}"))
            }
            ended => return Ok(ended?),
        }
    }
    Err(Failure::new(Exit::Forbidden, "the code expired before it was approved; try again"))
}

async fn post(
    client: &Client,
    step: &str,
    provider: &str,
    body: Value,
) -> Result<Value, CallError> {
    let call = Call::new(Method::POST, &["session", step, provider]).body(body);
    Ok(client.call(call).await?.body)
}

fn text<'a>(answer: &'a Value, field: &str) -> &'a str {
    answer[field].as_str().unwrap_or_default()
}

/// Prints an instruction for the user. Parts of it come from the provider, so control characters are replaced.
fn print_instruction(line: &str) {
    drop(writeln!(std::io::stderr(), "{}", with_marks(line)));
}
