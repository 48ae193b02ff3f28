//! Names that earlier releases exported.

use std::io;

use super::BackupControl;
use super::side_files::SideFiles;

#[doc(hidden)]
impl BackupControl {
    pub fn order(&self) {
        self.request()
    }
}

#[doc(hidden)]
impl SideFiles {
    pub fn list(&self) -> io::Result<Vec<(String, u64)>> {
        Ok(self.entries()?.into_iter().map(|file| (file.name, file.modified_at)).collect())
    }
}
