//! `login` and `logout`: manage the user session that other commands use.

mod browser;

use std::io::Write as _;
use std::time::{Duration, Instant};

use crate::console::plain_http::check_transport;
use clap::Args;
use peat_gateway_api_types::identity::oidc::parse_secure_url;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::query::{NoticeQuery, SignInMethodsQuery};
use peat_gateway_api_types::{
    ProviderKind, RedeemBody, Redeemed, SignInNotice, SignOutBody, SignedOutView,
};
use peat_gateway_client::{Client, Error, requests};
use peat_gateway_config::{Environment, Process};
use serde_json::json;

use super::output::Column;
use super::saved_contexts::Contexts;
use super::stored_sessions::StoredSessions;
use super::{Connection, Exit, Failure, confirm, exit_of, security};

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
    /// Accept the gateway's sign-in notice without a prompt; it is still printed
    #[arg(long)]
    accept_notice: bool,
}

/// Arguments of `logout`.
#[derive(Args, Debug)]
pub struct LogoutArguments {
    #[command(flatten)]
    connection: Connection,
    /// Revoke all your sessions, including browser sessions
    #[arg(long)]
    everywhere: bool,
    /// Print the provider's sign-out URL instead of starting a browser
    #[arg(long)]
    no_browser: bool,
}

/// Signs in, and stores the session.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    check_transport(&context.client, &Process)?;
    let client = context.client.clone().with_token(None);
    // Fail before the user signs in if there is nowhere to store the session.
    StoredSessions::read(&Process).file()?;
    let provider = match (arguments.org, arguments.provider) {
        (Some(org), Some(id)) if !id.contains(':') => format!("{org}:{id}"),
        (_, Some(name)) => name,
        (org, None) => only_provider(&client, org.as_deref()).await?,
    };
    let page = security::sign_in_page(&client).await?;
    let banner = page.banner.map(|banner| banner.text);
    if let Some(banner) = &banner {
        print_instruction(banner);
    }
    let mut acceptance = NoticeQuery::default();
    if let Some(notice) = page.notice {
        require_acceptance(&notice, arguments.accept_notice)?;
        acceptance.accept_notice = Some(notice.id);
    }
    let redeemed = if arguments.device_code {
        with_device_code(&client, &provider, &acceptance).await?
    } else {
        browser::sign_in(&client, &provider, &acceptance, banner, !arguments.no_browser).await?
    };
    let Redeemed::SignedIn { token, name, expires_at } = redeemed else {
        return Err(Failure::new(Exit::Failed, "the gateway's response has no session"));
    };
    StoredSessions::read(&Process).insert(client.urls(), &token)?;
    if let Some(name) = Process.variables().keys().find(|name| name.starts_with("PEAT_ADMIN_TOKEN"))
    {
        print_instruction(&format!("Commands use this session only while {name} is not set."));
    }
    if context.has_saved_token && !remove_admin_token(&client).await? {
        print_instruction(
            "Commands use the context's token instead of this session; create a context without one.",
        );
    }
    context.print_record(
        COLUMNS,
        &json!({"name": name, "provider": provider, "expires_at": expires_at}),
    )
}

/// Removes the admin token from this cluster's contexts, where it would take precedence over the session. Every node has
/// a copy, unlike an API token. Returns whether no context of the cluster has a token anymore.
async fn remove_admin_token(client: &Client) -> Result<bool, Failure> {
    let urls = Vec::from_iter(client.urls().iter().map(ToString::to_string));
    let mut all = Contexts::read(&Process)?;
    let mut has_token = false;
    let mut removed_from = Vec::new();
    for (name, saved) in all.contexts.iter_mut().filter(|(_, saved)| saved.covers(&urls)) {
        let Some(token) = &saved.token else { continue };
        let session = client.clone().with_token(Some(token)).call(requests::get_session()).await;
        if session.is_ok_and(|session| session.holder.method == "admin_token") {
            saved.token = None;
            removed_from.push(name.clone());
        } else {
            has_token = true;
        }
    }
    if !removed_from.is_empty() {
        all.write(&Process)?;
    }
    for name in removed_from {
        print_instruction(&format!(
            "The context {name} now uses your session instead of the admin token. In an emergency, pass --token-file."
        ));
    }
    Ok(!has_token)
}

/// Revokes the stored session. If the gateway is unreachable, the session is kept so that it can be revoked later.
pub(super) async fn logout(arguments: LogoutArguments) -> Result<(), Failure> {
    let client = arguments.connection.connect(&Process)?.client;
    let Some(token) = StoredSessions::read(&Process).token(client.urls()) else {
        return Err(Failure::new(
            Exit::NotFound,
            "no session is stored for this URL; pass the --url that you used for `login`",
        ));
    };
    let client = client.with_token(Some(token.expose()));
    let body = SignOutBody { everywhere: Some(arguments.everywhere) };
    let signed_out = match client.call(requests::sign_out(&body)).await {
        Ok(view) => view,
        // An expired or revoked session only needs to be deleted locally, but it can't revoke other sessions.
        Err(Error::Problem { status: 401, .. }) if !arguments.everywhere => {
            SignedOutView::default()
        }
        Err(error) => return Err(error.into()),
    };
    StoredSessions::read(&Process).remove(&token)?;
    if let Some(why) = signed_out.provider_logout_error {
        print_instruction(&format!("You are still signed in at the identity provider: {why}"));
    }
    if let Some(url) = signed_out.provider_logout_url {
        let url = parse_secure_url(&url)
            .map_err(|why| Failure::new(Exit::Failed, format!("the provider's URL {why}")))?;
        print_instruction(&format!("Sign out of the identity provider at {url}"));
        if !arguments.no_browser && browser::open(url.as_str()).is_err() {
            print_instruction("Could not start a browser. Open that URL where you signed in.");
        }
    }
    Ok(())
}

/// Prints the notice, and fails unless the user accepts it.
fn require_acceptance(notice: &SignInNotice, is_accepted: bool) -> Result<(), Failure> {
    writeln!(std::io::stderr(), "{}\n", security::printable_lines(&notice.text))?;
    if is_accepted || confirm::offer("Do you accept this notice?")? {
        return Ok(());
    }
    Err(Failure::new(
        Exit::Forbidden,
        "not signed in, because the notice wasn't accepted; accept it at the prompt, or with --accept-notice",
    ))
}

/// Returns the organization's only provider, or the platform's if the organization has none.
async fn only_provider(client: &Client, org: Option<&str>) -> Result<String, Failure> {
    let query = SignInMethodsQuery { org_id: org.map(str::to_owned) };
    let methods = client.call(requests::list_sign_in_methods().query(&query)).await?;
    let (own, platform): (Vec<_>, Vec<_>) = (methods.providers.iter())
        .filter(|method| method.kind != ProviderKind::Certificate)
        .map(|method| method.provider.as_str())
        .partition(|name| name.contains(':'));
    let names = if own.is_empty() { platform } else { own };
    match names.as_slice() {
        [only] => Ok((*only).to_owned()),
        [] => {
            // The gateway doesn't tell an anonymous caller which organizations exist.
            let remedy = match org {
                Some(org) => format!("there is no organization '{org}', or it has none"),
                None => "specify your organization with --org, or contact an administrator".into(),
            };
            Err(Failure::new(Exit::NotFound, format!("no identity provider found; {remedy}")))
        }
        several => Err(Failure::new(
            Exit::Usage,
            format!(
                "specify one of these with --provider: {}",
                replace_invisible(&several.join(", "))
            ),
        )),
    }
}

async fn with_device_code(
    client: &Client,
    provider: &str,
    acceptance: &NoticeQuery,
) -> Result<Redeemed, Failure> {
    let code = client.call(requests::begin_sign_in_by_code(provider).query(acceptance)).await?;
    print_instruction(&format!(
        "Open {} and enter the code {}",
        code.verification_uri, code.user_code
    ));
    let body = RedeemBody { device_code: Some(code.device_code), ..Default::default() };
    let started = Instant::now();
    let mut interval = Duration::from_secs(code.interval.max(1));
    while started.elapsed().as_secs() < code.expires_in {
        tokio::time::sleep(interval).await;
        match client.call(requests::redeem_sign_in(provider, &body).query(acceptance)).await {
            Ok(Redeemed::Pending) => {}
            Ok(Redeemed::SlowDown) => interval += SLOW_DOWN,
            Err(error) if exit_of(&error) == Exit::Unavailable => {
                print_instruction(&format!("Still waiting: {error}"))
            }
            result => return Ok(result?),
        }
    }
    Err(Failure::new(Exit::Forbidden, "the code expired before it was approved; try again"))
}

/// Prints an instruction for the user. Parts of it come from the provider, so control characters are replaced.
fn print_instruction(line: &str) {
    drop(writeln!(std::io::stderr(), "{}", replace_invisible(line)));
}
