//! Reads configuration files, and merges them into the desired state.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use peat_gateway_host::limited_read;
use peat_gateway_host::saved_text::decode;
use serde_saphyr::Spanned;

use super::format::{Document, List, Organization};
use super::lenient::Lenient;
use super::normalize::normalize;
use super::resource::{Key, Kind, Resource, Scope, Spec};
use super::setting::Setting;
use super::settings::Settings;
use super::syntax_error::SyntaxError;

/// The version of the format that this build reads and writes.
pub(super) const VERSION: u32 = 1;
/// Maximum depth of directories. Exceeding it is an error, which ends a loop of symbolic links.
const DIRECTORY_DEPTH_MAX: usize = 16;
/// Maximum number of YAML nodes in one file, which fits the export of about 100,000 resources. A larger file is
/// rejected.
const NODES_MAX: usize = 5_000_000;
/// Maximum size of one file in bytes: twice the text that the parser allows in values. A larger file is rejected.
const FILE_BYTES_MAX: u64 = 128 << 20;

/// Why a file or a directory can't be used. The message includes the cause.
#[derive(Debug, thiserror::Error)]
enum FileError {
    #[error("could not read {}: {error}", path.display())]
    Unreadable { path: PathBuf, error: io::Error },
    #[error("{}: more than {DIRECTORY_DEPTH_MAX} directories deep", path.display())]
    TooDeep { path: PathBuf },
    #[error("{}:{error}", path.display())]
    Syntax { path: PathBuf, error: SyntaxError },
}

/// The position of a resource in the files.
#[derive(Clone, Debug)]
pub(super) struct Source {
    file: PathBuf,
    line: u64,
}

impl Source {
    /// Returns the base of relative paths, which is the working directory for stdin.
    pub(super) fn directory(&self) -> &Path {
        self.file.parent().unwrap_or(&self.file)
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file.display(), self.line)
    }
}

/// A resource in the files.
#[derive(Debug)]
pub(super) struct Declared {
    pub(super) resource: Resource,
    pub(super) source: Source,
}

impl Declared {
    /// Prefixes a problem with the resource's position and name.
    pub(super) fn problem(&self, why: impl fmt::Display) -> String {
        format!("{}: {}: {why}", self.source, self.resource)
    }
}

/// The contents of all files.
#[derive(Debug, Default)]
pub(super) struct Desired {
    /// In the order of the files.
    pub(super) resources: Vec<Declared>,
    /// The lists that the files contain. A stored resource is undeclared only if its list is among them.
    pub(super) covered: BTreeSet<Scope>,
    positions: BTreeMap<Key, usize>,
    problems: Vec<String>,
}

impl Desired {
    /// Reads files, directories and stdin (`-`), or returns all problems.
    pub(super) fn read(paths: &[PathBuf]) -> Result<Self, Vec<String>> {
        let mut desired = Self::default();
        let mut files = Vec::new();
        for path in paths {
            let found = files.len();
            match collect_files(path, 0, &mut files) {
                Err(error) => desired.problems.push(error.to_string()),
                Ok(()) if files.len() == found => desired
                    .problems
                    .push(format!("{}: the directory has no .yaml or .yml file", path.display())),
                Ok(()) => {}
            }
        }
        files.iter().for_each(|file| desired.read_file(file));
        if desired.problems.is_empty() { Ok(desired) } else { Err(desired.problems) }
    }

    pub(super) fn get(&self, key: &Key) -> Option<&Declared> {
        self.resources.get(*self.positions.get(key)?)
    }

    fn read_file(&mut self, path: &Path) {
        let (file, bytes) = if path == Path::new("-") {
            (Path::new("<stdin>"), limited_read::stream(io::stdin(), FILE_BYTES_MAX))
        } else {
            (path, limited_read::file(path, FILE_BYTES_MAX))
        };
        let name = file.display();
        let text = bytes.and_then(|bytes| decode(&bytes));
        let text = text.map_err(|error| FileError::Unreadable { path: file.to_owned(), error });
        match text.and_then(|text| parse(file, &text)) {
            // A failed `export` leaves an empty file, which must not pass as "no differences".
            Ok(documents) if documents.is_empty() => {
                self.problems.push(format!("{name}:1: the file has no configuration"));
            }
            Ok(documents) => documents.into_iter().for_each(|one| self.add_document(file, one)),
            Err(error) => self.problems.push(error.to_string()),
        }
    }

    fn add_document(&mut self, file: &Path, document: Spanned<Lenient<Document>>) {
        let source = source_of(file, &document);
        let Document { version, all_organizations, platform, organizations } = document.value.0;
        if version != VERSION {
            self.problems.push(format!(
                "{source}: this build reads `version: {VERSION}`, not {version}; correct it, or use a newer build"
            ));
            return;
        }
        if all_organizations {
            self.covered.insert((None, Kind::Organization));
        }
        if let Some(platform) = platform {
            let providers = |spec| Spec::Provider(Box::new(spec));
            self.add_list(file, (None, Kind::Provider), platform.providers, providers);
            self.add_list(
                file,
                (None, Kind::RoleBinding),
                platform.role_bindings,
                Spec::RoleBinding,
            );
            self.add_settings(file, None, platform.settings);
        }
        let mut listed = BTreeSet::new();
        for organization in organizations.into_iter().flatten() {
            let is_repeated = !listed.insert(organization.value.org_id.clone());
            self.add_organization(source_of(file, &organization), organization.value, is_repeated);
        }
    }

    /// Adds an organization. Other documents may add to its lists, but only one may have its settings.
    fn add_organization(&mut self, source: Source, mut own: Organization, is_repeated: bool) {
        let file = source.file.clone();
        let org = Some(own.org_id.clone());
        let formations = own.formations.take();
        let providers = own.providers.take();
        let rules = own.rules.take();
        let sinks = own.sinks.take();
        let bindings = own.role_bindings.take();
        let policies = own.collection_policies.take();
        let settings = own.settings.take();
        let retention = own.history_retention.take().map(Spec::HistoryRetention);
        let two_person_rule = own.two_person_rule.take().map(Spec::TwoPersonRule);
        let resource = Resource { org: None, spec: Spec::Organization(Box::new(own)) };
        match self.positions.get(&resource.key()).copied().filter(|_| !is_repeated) {
            Some(_) if resource.fields().is_empty() => {}
            Some(at) if self.resources[at].resource.fields().is_empty() => {
                self.resources[at] = self.normalized(resource, source.clone());
            }
            _ => self.add(resource, source.clone()),
        }
        for spec in retention.into_iter().chain(two_person_rule) {
            self.add(Resource { org: org.clone(), spec }, source.clone());
        }
        for item in policies.into_iter().flatten() {
            let source = source_of(&file, &item);
            self.add(
                Resource { org: org.clone(), spec: Spec::CollectionPolicies(item.value) },
                source,
            );
        }
        let scope = |kind| (org.clone(), kind);
        self.add_list(&file, scope(Kind::Formation), formations, |one| {
            Spec::Formation(Box::new(one))
        });
        self.add_list(&file, scope(Kind::Provider), providers, |one| Spec::Provider(Box::new(one)));
        self.add_list(&file, scope(Kind::Rule), rules, |one| Spec::Rule(Box::new(one)));
        self.add_list(&file, scope(Kind::Sink), sinks, |one| Spec::Sink(Box::new(one)));
        self.add_list(&file, scope(Kind::RoleBinding), bindings, Spec::RoleBinding);
        self.add_settings(&file, org, settings);
    }

    fn add_settings(&mut self, file: &Path, org: Option<String>, list: List<Settings>) {
        let Some(list) = list else { return };
        for entry in list {
            for setting in Setting::all_in(org.as_deref(), &entry.value) {
                let spec = Spec::Setting(Box::new(setting));
                self.add(Resource { org: org.clone(), spec }, source_of(file, &entry));
            }
        }
        self.covered.insert((org, Kind::Setting));
    }

    fn add_list<T>(&mut self, file: &Path, scope: Scope, list: List<T>, spec: fn(T) -> Spec) {
        let Some(list) = list else { return };
        for item in list {
            let source = source_of(file, &item);
            self.add(Resource { org: scope.0.clone(), spec: spec(item.value) }, source);
        }
        self.covered.insert(scope);
    }

    fn add(&mut self, resource: Resource, source: Source) {
        let declared = self.normalized(resource, source);
        let key = declared.resource.key();
        if let Some(first) = self.get(&key) {
            let problem = declared.problem(format!("duplicate of the one at {}", first.source));
            self.problems.push(problem);
            return;
        }
        self.positions.insert(key, self.resources.len());
        self.resources.push(declared);
    }

    fn normalized(&mut self, mut resource: Resource, source: Source) -> Declared {
        let result = normalize(&mut resource);
        let declared = Declared { resource, source };
        self.problems.extend(result.err().map(|why| declared.problem(why)));
        declared
    }
}

fn source_of<T>(file: &Path, item: &Spanned<T>) -> Source {
    Source { file: file.to_owned(), line: item.referenced.line() }
}

/// Adds a file, or the YAML files under a directory in the order of their names. Hidden entries are skipped, such as
/// `.git` and the second copy of each file in a mounted ConfigMap.
fn collect_files(path: &Path, depth: usize, files: &mut Vec<PathBuf>) -> Result<(), FileError> {
    if path == Path::new("-") || !path.is_dir() {
        let is_yaml = |ending| path.extension().is_some_and(|own| own.eq_ignore_ascii_case(ending));
        files.extend((depth == 0 || is_yaml("yaml") || is_yaml("yml")).then(|| path.to_owned()));
        return Ok(());
    }
    if depth == DIRECTORY_DEPTH_MAX {
        return Err(FileError::TooDeep { path: path.to_owned() });
    }
    let names: io::Result<BTreeSet<_>> =
        path.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
    let names = names.map_err(|error| FileError::Unreadable { path: path.to_owned(), error })?;
    let mut visible = names.iter().filter(|name| !name.as_encoded_bytes().starts_with(b"."));
    visible.try_for_each(|name| collect_files(&path.join(name), depth + 1, files))
}

/// Parses the documents of one file.
fn parse(path: &Path, text: &str) -> Result<Vec<Spanned<Lenient<Document>>>, FileError> {
    parse_yaml(text).map_err(|error| FileError::Syntax {
        path: path.to_owned(),
        error: SyntaxError::explain(&error, text, parse_yaml),
    })
}

fn parse_yaml(text: &str) -> Result<Vec<Spanned<Lenient<Document>>>, serde_saphyr::Error> {
    let options = serde_saphyr::options! {
        // A snippet could show a secret that was pasted into the file.
        with_snippet: false,
        // A claim that equals `no` or `007` is text.
        strict_booleans: true,
        leading_zero_numbers_as_strings: true,
        reject_unsupported_tags: true,
        budget: serde_saphyr::budget! {
            max_nodes: NODES_MAX,
            max_events: 2 * NODES_MAX,
            max_documents: NODES_MAX,
            enforce_alias_anchor_ratio: false,
        },
    };
    serde_saphyr::from_multiple_with_options(text, options)
}
