//! Reads and changes the [`SecuritySettings`], and checks the acceptance of the sign-in notice.

use peat_gateway_api_types::invisible_chars::has_invisible;
use peat_gateway_api_types::query::NoticeQuery;
use peat_gateway_api_types::{Banner, SecuritySettings, SignInNotice, Strict, check_ranges};
use peat_gateway_cluster::{NodeStatus, is_fips_build};
use peat_gateway_net::allow_list::Entry;
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::{
    OUTBOUND_ALLOW, PUBLIC_URL, notice_id, requires_fips, security_settings,
};
use serde::Deserialize as _;
use serde_json::{Map, Value};
use url::Url;

use crate::access::{Operation, Resource, authorize};
use crate::cluster::settings::ReplicatedSettings;
use crate::cluster::status::MEMBERS_TIMEOUT;
use crate::{Call, Error, Kind, Reply, Snapshot};

/// Maximum length of the sign-in notice. A longer one is rejected.
const NOTICE_CHARACTERS_MAX: usize = 4000;
/// Maximum length of the banner's text. A longer one is rejected.
const BANNER_CHARACTERS_MAX: usize = 120;
/// Maximum number of entries in the outbound list. A longer list is rejected.
const OUTBOUND_ENTRIES_MAX: usize = 256;
/// Maximum length of the public URL, and of an entry of the outbound list. A longer one is rejected.
const ADDRESS_BYTES_MAX: usize = 400;

impl ReplicatedSettings {
    /// Returns the security settings.
    ///
    /// # Errors
    /// The errors common to all reads.
    pub async fn security(&self, call: &Call) -> Result<Reply<SecuritySettings>, Error> {
        authorize(&call.caller, Operation::ReadSettings, Resource::Platform)?;
        read(&self.store.read(call).await?)
    }

    /// Changes the security settings that `patch` names. Null resets one.
    ///
    /// # Errors
    /// `invalid_body`, `invalid_settings`, `version_not_enabled`.
    pub async fn update_security(
        &self,
        call: &Call,
        patch: Map<String, Value>,
    ) -> Result<Reply<SecuritySettings>, Error> {
        authorize(&call.caller, Operation::UpdateSettings, Resource::Platform)?;
        validate(&patch)?;
        if patch.get("require_fips") == Some(&Value::Bool(true)) {
            self.check_members_run_fips(call).await?;
        }
        let change =
            |(name, value): (String, Value)| (name, (!value.is_null()).then(|| value.to_string()));
        let command = self.keys.security_command(patch.into_iter().map(change).collect()).await?;
        let index = self.store.propose(call, command).await?.index;
        read(&self.store.read_since(index).await?)
    }

    /// Checks the members unless the requirement is already in force, so that applying the same settings again
    /// works while one is down.
    async fn check_members_run_fips(&self, call: &Call) -> Result<(), Error> {
        if requires_fips(self.store.read(call).await?.reader())? {
            return Ok(());
        }
        let members = self.cluster.members(MEMBERS_TIMEOUT).await;
        let others = members.iter().filter(|member| !is_fips_build(&member.build_version));
        let describe = |member: &NodeStatus| {
            let state = if member.reachable { "runs the standard build" } else { "is down" };
            format!("{} {state}", member.name)
        };
        let others = Vec::from_iter(others.map(describe));
        if others.is_empty() {
            return Ok(());
        }
        let detail = format!(
            "require_fips needs every member to run the FIPS build, but {}; convert or remove those members first",
            others.join(", and ")
        );
        Err(invalid("require_fips", detail))
    }

    /// Returns the classification banner, which anyone may see. Needs no quorum.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn banner(&self) -> Result<Option<Banner>, Error> {
        let settings = read(&self.store.read_local().await?)?.value;
        Ok(settings.banner_text.map(|text| Banner::new(text, settings.banner_color.as_deref())))
    }

    /// Returns the sign-in notice, which anyone may see. Needs no quorum, because administrators sign in without one.
    ///
    /// # Errors
    /// The state can't be read.
    pub async fn notice(&self) -> Result<Option<SignInNotice>, Error> {
        let settings = read(&self.store.read_local().await?)?.value;
        Ok(settings.sign_in_notice.map(|text| SignInNotice::new(notice_id(&text), text)))
    }

    /// Denies a sign-in unless it accepts the current notice, if there is one.
    ///
    /// # Errors
    /// `notice_not_accepted`.
    pub async fn require_acceptance(&self, query: &NoticeQuery) -> Result<(), Error> {
        let Some(notice) = self.notice().await? else { return Ok(()) };
        let detail = match &query.accept_notice {
            Some(id) if *id == notice.id => return Ok(()),
            Some(_) => "the sign-in notice has changed; start again, and accept the current one",
            None => {
                "you must accept the sign-in notice first; sign in on the sign-in page, or with `peat-gateway login` \
                 of the gateway's version"
            }
        };
        Err(Error::new(Kind::Forbidden, "notice_not_accepted", detail))
    }
}

fn read(snapshot: &Snapshot) -> Result<Reply<SecuritySettings>, Error> {
    let stored = security_settings(snapshot.reader())?;
    Ok(Reply { value: SecuritySettings::from_stored(&stored), index: snapshot.index() })
}

fn validate(patch: &Map<String, Value>) -> Result<(), Error> {
    Strict::<SecuritySettings>::deserialize(patch)
        .map_err(|error| Error::new(Kind::Unprocessable, "invalid_body", error.to_string()))?;
    check_ranges::<SecuritySettings>(patch)
        .map_err(|range| invalid(&range.field, range.to_string()))?;
    let text = |name: &str| patch.get(name).and_then(Value::as_str);
    if let Some(notice) = text("sign_in_notice") {
        check_text("sign_in_notice", &notice.replace(['\n', '\t'], " "), NOTICE_CHARACTERS_MAX)?;
    }
    if let Some(banner) = text("banner_text") {
        check_text("banner_text", banner, BANNER_CHARACTERS_MAX)?;
    }
    if text("banner_color").is_some_and(|color| Banner::parse_color(color).is_none()) {
        let detail = "banner_color must have the form #rrggbb, such as #007a33";
        return Err(invalid("banner_color", detail.to_owned()));
    }
    if text(PUBLIC_URL).is_some_and(|url| !is_public_url(url)) {
        let detail = "public_url must be an http or https URL in lowercase, without a query, a default port or /_/, such as \
                      https://gateway.example.com";
        return Err(invalid(PUBLIC_URL, detail.to_owned()));
    }
    patch.get(OUTBOUND_ALLOW).and_then(Value::as_array).map_or(Ok(()), |list| check_outbound(list))
}

/// Providers compare the URL as it is written.
fn is_public_url(text: &str) -> bool {
    let is_as_written = |url: Url| {
        peat_gateway_config::is_public_url(&url)
            && url.as_str().trim_end_matches('/') == text.trim_end_matches('/')
    };
    text.len() <= ADDRESS_BYTES_MAX && Url::parse(text).is_ok_and(is_as_written)
}

fn check_outbound(list: &[Value]) -> Result<(), Error> {
    if !(1..=OUTBOUND_ENTRIES_MAX).contains(&list.len()) {
        let detail = format!(
            "outbound_allow must have 1 to {OUTBOUND_ENTRIES_MAX} entries; set it to null to remove it"
        );
        return Err(invalid(OUTBOUND_ALLOW, detail));
    }
    for (at, entry) in list.iter().enumerate() {
        let text = entry.as_str().filter(|text| text.len() <= ADDRESS_BYTES_MAX);
        if let Err(wrong) = text.unwrap_or_default().parse::<Entry>() {
            // The entry isn't quoted, because it may be a URL with a password.
            let detail = format!("entry {} of outbound_allow is {wrong}", at + 1);
            return Err(invalid(OUTBOUND_ALLOW, detail));
        }
    }
    Ok(())
}

/// Rejects text that a terminal would interpret, or that would read differently from what is stored.
fn check_text(name: &str, text: &str, characters_max: usize) -> Result<(), Error> {
    let problem = if text.trim().is_empty() {
        "must not be blank; set it to null to remove it".to_owned()
    } else if text.chars().count() > characters_max {
        format!("must have at most {characters_max} characters")
    } else if has_invisible(text) {
        "must not contain control characters or invisible characters, such as a carriage return"
            .to_owned()
    } else {
        return Ok(());
    };
    Err(invalid(name, format!("{name} {problem}")))
}

fn invalid(name: &str, detail: String) -> Error {
    Error::field(code::INVALID_SETTINGS, &format!("/{name}"), detail)
}
