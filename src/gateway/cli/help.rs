//! Groups the commands in `--help`, which clap can list only under one heading.

use clap::Command;

/// Each heading with its commands, the everyday ones first.
pub(super) const GROUPS: [(&str, &str); 7] = [
    ("Everyday commands", "device document sink problems search watch"),
    ("Setup commands", "dev prepare serve login logout context org formation notifier"),
    ("Enrollment commands", "token enrollment certificate rule"),
    ("Access and audit commands", "idp role api-token session approval scim offboard audit"),
    ("Configuration as code commands", "export diff apply"),
    ("Cluster commands", "cluster snapshot keys job config ready support-bundle import"),
    ("Other commands", "journal ingress mesh-node bench completions man-pages"),
];

pub(super) trait Grouped {
    /// Lists the subcommands by [`GROUPS`]. The argument is there because clap's attributes call methods with one.
    fn grouped(self, _: ()) -> Self;
}

impl Grouped for Command {
    fn grouped(self, _: ()) -> Self {
        // clap aligns each list by its longest name, so all names get the same width. Its names are static.
        let width =
            GROUPS.iter().flat_map(|(_, names)| names.split(' ')).map(str::len).max().unwrap_or(0);
        let mut lists = String::new();
        for (heading, names) in GROUPS {
            let members =
                names.split(' ').filter_map(|name| self.find_subcommand(name)).map(|one| {
                    Command::new(&*format!("{:width$}", one.get_name()).leak())
                        .about(one.get_about().cloned().unwrap_or_default())
                });
            let mut group = Command::new("").disable_help_flag(true).disable_help_subcommand(true);
            group = group
                .subcommand_help_heading(heading)
                .subcommands(members)
                .help_template("{all-args}");
            lists += &format!("{}\n", group.render_help().ansi());
        }
        let header = self.get_styles().get_header().render();
        let plain = self.get_styles().get_header().render_reset();
        let template = format!(
            "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{lists}{header}Options:{plain}\n{{options}}\n\n\
             `peat-gateway COMMAND --help` describes a command, with examples."
        );
        self.help_template(template)
    }
}
