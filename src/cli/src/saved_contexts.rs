//! The file that holds the named contexts. Only its owner may read it, because it contains tokens.

use std::collections::BTreeMap;
use std::fs::DirBuilder;
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::PathBuf;

use peat_gateway_client::Error;
use peat_gateway_config::Environment;
use peat_gateway_host::private_file;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::input::json_problem;
use crate::{Exit, Failure};

const FILE: &str = "contexts.json";
/// The permission bits of the group and of other users.
const SHARED_MODE: u32 = 0o077;

/// The content of the file. Doesn't implement `Debug`, because it contains tokens.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Contexts {
    /// The context that applies unless another is specified.
    pub(crate) current: Option<String>,
    pub(crate) contexts: BTreeMap<String, SavedContext>,
}

/// How to reach one cluster.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SavedContext {
    pub(crate) urls: Vec<String>,
    pub(crate) ca: Option<PathBuf>,
    pub(crate) token: Option<String>,
    pub(crate) org: Option<String>,
}

impl SavedContext {
    /// Returns whether all of these URLs are the context's own, so that its token may be sent to them.
    pub(crate) fn covers(&self, urls: &[String]) -> bool {
        let own: Vec<Url> = self.urls.iter().filter_map(|url| url.parse().ok()).collect();
        urls.iter().all(|url| url.parse().is_ok_and(|url| own.contains(&url)))
    }
}

impl Contexts {
    /// Reads the file. Without one, there are no contexts.
    pub(crate) fn read(environment: &dyn Environment) -> Result<Self, Error> {
        let Some((metadata, file)) =
            file(environment).and_then(|file| Some((file.metadata().ok()?, file)))
        else {
            return Ok(Self::default());
        };
        let unusable = |why: &str| {
            Error::Usage(format!("could not use the contexts in {}: {why}", file.display()))
        };
        let text = environment
            .read_file(&file)
            .map(Zeroizing::new)
            .map_err(|error| unusable(&error.to_string()))?;
        let read: Self =
            serde_json::from_str(&text).map_err(|error| unusable(&json_problem(&error)))?;
        let has_tokens = read.contexts.values().any(|context| context.token.is_some());
        if has_tokens && metadata.permissions().mode() & SHARED_MODE != 0 {
            return Err(unusable("other users have access to its tokens; run `chmod 600` on it"));
        }
        Ok(read)
    }

    /// Returns the context with this name.
    pub(crate) fn get(&self, name: &str) -> Result<&SavedContext, String> {
        self.contexts
            .get(name)
            .ok_or_else(|| format!("no context is named {name:?}; see `peat-gateway context list`"))
    }

    /// Replaces the file atomically.
    pub(crate) fn write(&self, environment: &dyn Environment) -> Result<(), Failure> {
        let directory = directory(environment)?;
        let file = directory.join(FILE);
        let write = || {
            let content = Zeroizing::new(serde_json::to_vec_pretty(self)?);
            DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
            private_file::replace(&file, &content)
        };
        write().map_err(|error| {
            Failure::new(Exit::Failed, format!("could not write {}: {error}", file.display()))
        })
    }
}

fn file(environment: &dyn Environment) -> Option<PathBuf> {
    Some(directory(environment).ok()?.join(FILE))
}

/// Returns the directory of the file, which may not exist yet.
pub(crate) fn directory(environment: &dyn Environment) -> Result<PathBuf, Failure> {
    let variables = environment.variables();
    let directory =
        |name: &str| variables.get(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let base = directory("XDG_CONFIG_HOME").or_else(|| Some(directory("HOME")?.join(".config")));
    let missing = "no directory to store contexts in; set HOME or XDG_CONFIG_HOME";
    Ok(base.ok_or_else(|| Failure::new(Exit::Failed, missing))?.join("peat-gateway"))
}
