//! `login` and `logout`: a person's session for the other commands.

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

/// What a provider's `slow_down` adds to the pause between polls. (RFC 8628 §3.5)
const SLOW_DOWN: Duration = Duration::from_secs(5);

const COLUMNS: &[Column] =
    &[("NAME", "/name"), ("PROVIDER", "/provider"), ("EXPIRES", "/expires_at")];

/// Arguments of `login`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// The organisation whose provider knows you; without it, the platform's
    #[arg(long)]
    org: Option<String>,
    /// The provider's id, where there are several
    #[arg(long, value_name = "ID")]
    provider: Option<String>,
    /// Show a code to type into a browser on any machine
    #[arg(long)]
    device_code: bool,
    /// Print the address to open on this machine, and start no browser
    #[arg(long, conflicts_with = "device_code")]
    no_browser: bool,
}

/// Arguments of `logout`.
#[derive(Args, Debug)]
pub struct LogoutArguments {
    #[command(flatten)]
    connection: Connection,
    /// End all your sessions, in browsers too
    #[arg(long)]
    everywhere: bool,
}

/// Signs in, and stores the session.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let client = session.client.clone().with_token(None);
    // Fails before the person has taken the trouble.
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
    StoredSessions::read(&Process).keep(client.urls(), text(&opened, "token"))?;
    if let Some(name) = Process.variables().keys().find(|name| name.starts_with("PEAT_ADMIN_TOKEN"))
    {
        say(&format!("Commands use this session only while {name} is not set."));
    }
    let shown =
        json!({"name": opened["name"], "provider": provider, "expires_at": opened["expires_at"]});
    Ok(output::write(&session.record(COLUMNS, &shown))?)
}

/// Ends the stored session. The session stays stored where the gateway can't be reached, so that it can be ended later.
pub(super) async fn logout(arguments: LogoutArguments) -> Result<(), Failure> {
    let client = arguments.connection.open(&Process)?.client;
    let Some(token) = StoredSessions::read(&Process).token(client.urls()) else {
        return Err(Failure::new(
            Exit::NotFound,
            "no session is stored for this URL; give the --url of `login`",
        ));
    };
    let call =
        Call::new(Method::DELETE, &["session"]).body(json!({"everywhere": arguments.everywhere}));
    match client.with_token(Some(token.clone())).call(call).await {
        Ok(_) => {}
        // A session that has ended already needs only to be forgotten, but can't end the others.
        Err(CallError::Problem { status: 401, .. }) if !arguments.everywhere => {}
        Err(error) => return Err(error.into()),
    }
    Ok(StoredSessions::read(&Process).forget(&token)?)
}

/// Returns the organisation's one provider, or the platform's where the organisation has none.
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
            "found no provider to sign in with: name your organisation with --org, or ask an administrator",
        )),
        several => Err(Failure::new(
            Exit::Usage,
            format!("say which --provider: {}", with_marks(&several.join(", "))),
        )),
    }
}

async fn with_device_code(client: &Client, provider: &str) -> Result<Value, Failure> {
    let code: DeviceCode = serde_json::from_value(
        post(client, "device", provider, json!({})).await?,
    )
    .map_err(|_| Failure::new(Exit::Failed, "the gateway answered without a device code"))?;
    say(&format!("Open {} and enter the code {}", code.verification_uri, code.user_code));
    let (began, mut pause) = (Instant::now(), Duration::from_secs(code.interval.max(1)));
    while began.elapsed().as_secs() < code.expires_in {
        tokio::time::sleep(pause).await;
        match post(client, "token", provider, json!({"device_code": code.device_code})).await {
            Ok(answer) if answer["status"] == "pending" => {}
            Ok(answer) if answer["status"] == "slow_down" => pause += SLOW_DOWN,
            Err(error) if error.exit() == Exit::Unavailable => {
                say(&format!("Still waiting: {error}"))
            }
            ended => return Ok(ended?),
        }
    }
    Err(Failure::new(Exit::Forbidden, "the code expired before anybody approved it; try again"))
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

/// Tells the person what to do. Parts of the line come from the provider, and must not steer the terminal.
fn say(line: &str) {
    drop(writeln!(std::io::stderr(), "{}", with_marks(line)));
}
