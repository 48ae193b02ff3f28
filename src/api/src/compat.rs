//! Items that earlier releases exported, kept so that code written against them still compiles.

use std::path::PathBuf;

use crate::ServerCertificate;

impl ServerCertificate {
    /// Like [`Self::from_files`], with the error as text.
    ///
    /// # Errors
    /// Same as [`Self::from_files`].
    #[doc(hidden)]
    pub fn load(cert: PathBuf, key: PathBuf, request_client_cert: bool) -> Result<Self, String> {
        Self::from_files(cert, key, request_client_cert).map_err(|error| error.to_string())
    }

    /// Like [`Self::reload_files`], with the error as text.
    ///
    /// # Errors
    /// Same as [`Self::reload_files`].
    #[doc(hidden)]
    pub fn reload(&self) -> Result<bool, String> {
        self.reload_files().map_err(|error| error.to_string())
    }
}
