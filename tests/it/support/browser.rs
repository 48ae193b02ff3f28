//! A minimal browser for sign-in flows: cookies, redirects and forms. All servers are on one host and share
//! the cookies.

use std::collections::BTreeMap;

use reqwest::{Client, ClientBuilder, Url};

use super::api::ApiResponse;

/// Maximum number of redirects and form submissions per visit.
const STEPS_MAX: usize = 20;

/// A user's browser.
#[derive(Clone)]
pub struct Browser {
    client: Client,
    /// The cookies' values by name.
    pub cookies: BTreeMap<String, String>,
}

/// A request that the browser is about to send.
#[derive(Clone, Debug)]
pub struct Step {
    /// The request URL.
    pub url: Url,
    /// The encoded form of a POST; `None` for a GET.
    pub form: Option<String>,
}

impl Step {
    /// Creates a GET request, like a click on a link.
    pub fn get(url: &str) -> Self {
        Self { url: url.parse().expect("a URL"), form: None }
    }
}

impl Browser {
    /// Opens a browser without cookies.
    pub fn new() -> Self {
        Self::with(Client::builder())
    }

    /// Opens a browser with custom TLS settings.
    pub fn with(client: ClientBuilder) -> Self {
        let client = client.no_proxy().redirect(reqwest::redirect::Policy::none());
        Self { client: client.build().expect("a client"), cookies: BTreeMap::new() }
    }

    /// Sends one request, and stores the response's cookies.
    pub async fn send(&mut self, step: &Step) -> ApiResponse {
        let request = match step.form.clone() {
            None => self.client.get(step.url.clone()),
            Some(form) => self
                .client
                .post(step.url.clone())
                .header("content-type", "application/x-www-form-urlencoded")
                .body(form),
        };
        let cookies: Vec<_> =
            self.cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let request =
            request.header("cookie", cookies.join("; ")).header("accept", "text/html,*/*");
        let response = request.send().await.expect("a response");
        for cookie in response.headers().get_all("set-cookie") {
            let pair = cookie.to_str().expect("text").split(';').next();
            match pair.and_then(|pair| pair.split_once('=')).expect("a name and a value") {
                (name, "") => self.cookies.remove(name),
                (name, value) => self.cookies.insert(name.to_owned(), value.to_owned()),
            };
        }
        let status = response.status().as_u16();
        let headers = response.headers().clone();
        ApiResponse { status, headers, body: response.text().await.expect("a body") }
    }

    /// Follows redirects and submits forms with the `typed` fields. Returns the last response before the gateway's UI.
    pub async fn visit(&mut self, url: &str, typed: &[(&str, &str)]) -> ApiResponse {
        self.walk(url, typed, "/_/").await.0
    }

    /// Like [`Browser::visit`], but stops before the callback request to the gateway and returns it unsent.
    pub async fn until_callback(&mut self, url: &str, typed: &[(&str, &str)]) -> Step {
        let (response, next) = self.walk(url, typed, "/session/callback/").await;
        next.unwrap_or_else(|| panic!("the sign-in ended early: {response:?}"))
    }

    async fn walk(
        &mut self,
        url: &str,
        typed: &[(&str, &str)],
        stop: &str,
    ) -> (ApiResponse, Option<Step>) {
        let mut step = Step::get(url);
        for _ in 0..STEPS_MAX {
            let response = self.send(&step).await;
            match following(&step, &response, typed) {
                Some(next) if !next.url.path().contains(stop) => step = next,
                next => return (response, next),
            }
        }
        panic!("too many redirects at {step:?}")
    }
}

fn following(step: &Step, response: &ApiResponse, typed: &[(&str, &str)]) -> Option<Step> {
    if let Some(location) = response.header("location") {
        let form = step.form.clone().filter(|_| response.status == 307);
        return Some(Step { url: step.url.join(location).ok()?, form });
    }
    let url = step.url.join(&attribute(tags(&response.body, "form").next()?, "action")?).ok()?;
    let fields = tags(&response.body, "input").filter_map(|input| {
        let name = attribute(input, "name")?;
        let typed =
            typed.iter().find(|(field, _)| *field == name).map(|(_, text)| (*text).to_owned());
        Some((name, typed.or_else(|| attribute(input, "value"))?))
    });
    let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
    Some(Step { url, form: Some(form) })
}

fn tags<'p>(page: &'p str, name: &'p str) -> impl Iterator<Item = &'p str> {
    page.split('<').filter(move |tag| {
        tag.split_whitespace().next().is_some_and(|found| found.eq_ignore_ascii_case(name))
    })
}

fn attribute(tag: &str, name: &str) -> Option<String> {
    let start = tag.to_ascii_lowercase().find(&format!(" {name}=\""))?;
    Some(tag.get(start..)?.split('"').nth(1)?.replace("&amp;", "&"))
}
