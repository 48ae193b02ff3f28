//! Sessions that `login` stores for later commands, in a file that only its owner can read.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use peat_gateway_config::{Environment, Secret};
use peat_gateway_host::private_file;
use reqwest::Url;

/// Session tokens, keyed by the URLs that were passed to `login`.
pub(crate) struct StoredSessions {
    /// `None` if the environment specifies no home or state directory.
    file: Option<PathBuf>,
    tokens: BTreeMap<String, String>,
}

impl StoredSessions {
    /// Reads the file. A missing or corrupt file is treated as empty, and the next `login` replaces it.
    pub(crate) fn read(environment: &dyn Environment) -> Self {
        let variables = environment.variables();
        let directory =
            |name: &str| variables.get(name).map(PathBuf::from).filter(|path| path.is_absolute());
        let state =
            directory("XDG_STATE_HOME").or_else(|| Some(directory("HOME")?.join(".local/state")));
        let file = state.map(|state| state.join("peat-gateway/sessions.json"));
        let text = file.as_ref().and_then(|file| environment.read_file(file).ok());
        Self {
            file,
            tokens: text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default(),
        }
    }

    /// Returns the session only if it was created for all of these URLs, so its token never goes to another server.
    pub(crate) fn token(&self, urls: &[Url]) -> Option<Secret> {
        let token = self.tokens.get(urls.first()?.as_str())?;
        urls.iter()
            .all(|url| self.tokens.get(url.as_str()) == Some(token))
            .then(|| Secret::new(token))
    }

    pub(crate) fn insert(mut self, urls: &[Url], token: &str) -> io::Result<()> {
        self.tokens.extend(urls.iter().map(|url| (url.to_string(), token.to_owned())));
        self.write()
    }

    pub(crate) fn remove(mut self, token: &Secret) -> io::Result<()> {
        self.tokens.retain(|_, stored| stored != token.expose());
        self.write()
    }

    pub(crate) fn file(&self) -> io::Result<&Path> {
        let no_directory =
            || io::Error::other("no directory to store the session in; set HOME or XDG_STATE_HOME");
        self.file.as_deref().ok_or_else(no_directory)
    }

    fn write(&self) -> io::Result<()> {
        let file = self.file()?;
        let content = serde_json::to_vec_pretty(&self.tokens)?;
        file.parent()
            .map_or(Ok(()), std::fs::create_dir_all)
            .and_then(|()| private_file::replace(file, &content))
            .map_err(|error| {
                io::Error::other(format!("could not write {}: {error}", file.display()))
            })
    }
}
