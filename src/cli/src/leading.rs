//! The formation or organization that a command is about: either its first argument, or the value of an option.
//!
//! ```text
//!   device get field unit-7        =   device get unit-7 --formation field
//!   org move start acme out.snap   =   org move start out.snap --org acme
//! ```
//!
//! clap assigns positional arguments from the left, so with the option, each one arrives one slot early. The slots
//! therefore accept any text, and a second pass parses it with the command's own definitions.

use std::ffi::OsString;
use std::marker::PhantomData;

use clap::error::ErrorKind;
use clap::{Arg, ArgGroup, ArgMatches, Args, Command, Error, FromArgMatches, value_parser};

/// A required formation, followed by the positional arguments that `T` defines.
pub(crate) type FormationArgument<T = NoOperands> = Leading<Formation, T>;
/// A required organization, followed by the positional arguments that `T` defines.
pub(crate) type OrgArgument<T = NoOperands> = Leading<Organization, T>;

/// The clap ID of the first positional argument.
pub(crate) const FIRST: &str = "first";

/// What a command's first argument identifies.
pub(crate) trait Subject {
    /// The option that can replace the argument.
    const OPTION: &'static str;
    const VALUE_NAME: &'static str;
    const HELP: &'static str;

    fn argument() -> Arg {
        Arg::new(FIRST).index(1).value_name(Self::VALUE_NAME).value_parser(value_parser!(String))
    }

    fn option() -> Arg {
        let help = format!("{}, instead of the first argument", Self::HELP);
        Arg::new(Self::OPTION).long(Self::OPTION).value_name(Self::VALUE_NAME).help(help)
    }
}

#[derive(Debug)]
pub(crate) struct Formation;

impl Subject for Formation {
    const OPTION: &'static str = "formation";
    const VALUE_NAME: &'static str = "FORMATION";
    const HELP: &'static str = "Formation ID";
}

#[derive(Debug)]
pub(crate) struct Organization;

impl Subject for Organization {
    const OPTION: &'static str = "org";
    const VALUE_NAME: &'static str = "ORG";
    const HELP: &'static str = "Organization ID or display name";
}

#[derive(Args, Debug)]
pub(crate) struct NoOperands {}

/// A command's subject and all of its other positional arguments.
#[derive(Debug)]
pub(crate) struct Leading<S, T> {
    pub(crate) id: String,
    pub(crate) operands: T,
    subject: PhantomData<S>,
}

impl<S, T> Leading<S, T> {
    pub(crate) fn id(&self) -> String {
        self.id.clone()
    }
}

impl<S: Subject, T: Args> Leading<S, T> {
    /// Returns the definitions of the positional arguments as they are without the option.
    fn positionals() -> Command {
        let first = Arg::new(FIRST).value_name(S::VALUE_NAME).required(true);
        T::augment_args(Command::new("").no_binary_name(true).disable_help_flag(true).arg(first))
    }

    /// Returns both spellings, for errors. The command's own name isn't known here.
    fn usage(positionals: &Command) -> String {
        let names = positionals.get_arguments().filter_map(|one| one.get_value_names()?.first());
        let names = Vec::from_iter(names.map(|name| format!("<{name}>"))).join(" ");
        format!("peat-gateway ... {names}\n       peat-gateway ... --{} {names}", S::OPTION)
    }
}

impl<S: Subject, T: Args> Args for Leading<S, T> {
    fn augment_args(command: Command) -> Command {
        let help = format!("{}; required unless you pass --{}", S::HELP, S::OPTION);
        let command = command.arg(S::argument().help(help)).arg(S::option());
        let positionals = Self::positionals();
        let operands = Vec::from_iter(positionals.get_arguments().skip(1));
        if operands.is_empty() {
            return command.group(ArgGroup::new("subject").args([FIRST, S::OPTION]).required(true));
        }
        let slots = operands.into_iter().zip(2..).map(|(operand, index)| {
            let slot = operand.clone().index(index).required(false);
            slot.value_hint(operand.get_value_hint()).value_parser(value_parser!(OsString))
        });
        // The first slot may receive an operand, such as a path that isn't UTF-8.
        command.args(slots).mut_arg(FIRST, |first| first.value_parser(value_parser!(OsString)))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl<S: Subject, T: Args> FromArgMatches for Leading<S, T> {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let positionals = Self::positionals();
        let slots = positionals.get_arguments().map(|one| one.get_id().as_str());
        let values = [S::OPTION].into_iter().chain(slots).filter_map(|id| matches.get_raw(id));
        let line = Vec::from_iter(["--".as_ref()].into_iter().chain(values.flatten()));
        let usage = Self::usage(&positionals);
        let mut positionals = positionals.override_usage(usage);
        let parsed = positionals.try_get_matches_from_mut(line).map_err(|error| {
            match error.kind() {
                // clap would name the last argument, but the first one may be what is missing.
                ErrorKind::MissingRequiredArgument => {
                    positionals.error(error.kind(), "an argument is missing")
                }
                _ => error,
            }
        })?;
        let id = parsed.get_one::<String>(FIRST).expect("the argument is required").clone();
        Ok(Self { id, operands: T::from_arg_matches(&parsed)?, subject: PhantomData })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// An optional formation, for a command without other positional arguments.
#[derive(Debug)]
pub(crate) struct FormationFilter(pub(crate) Option<String>);

impl Args for FormationFilter {
    fn augment_args(command: Command) -> Command {
        command.arg(Formation::argument().help("Only this formation")).arg(Formation::option())
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for FormationFilter {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        // `conflicts_with` would miss an option that precedes the subcommand.
        match (matches.get_one::<String>(FIRST), matches.get_one(Formation::OPTION)) {
            (Some(_), Some(_)) => Err(Error::raw(
                ErrorKind::ArgumentConflict,
                "specify the formation either as an argument or with --formation",
            )),
            (argument, option) => Ok(Self(argument.or(option).cloned())),
        }
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Returns `--formation` for a group of commands that also accepts it before the subcommand. clap copies its value to
/// the subcommand's option, which has the same ID.
pub(crate) fn formation_before_subcommand() -> Arg {
    Formation::option().help(Formation::HELP).global(true)
}

/// Returns a function for `mut_arg` that replaces an argument's help.
pub(crate) fn help(text: &'static str) -> impl FnOnce(Arg) -> Arg {
    move |argument| argument.help(text)
}
