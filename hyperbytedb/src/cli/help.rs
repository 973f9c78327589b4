//! The text of `hyperbytedb --help`, which groups the commands by what a user wants to do.

use std::fmt::Write;

use clap::Command;
use clap::builder::StyledStr;

/// Each heading with its commands. A test checks that no command is left out.
const GROUPS: [(&str, &[&str]); 6] = [
    (
        "Run a server",
        &[
            "serve",
            "config",
            "health",
            "clients",
            "token",
            "reset-password",
            "compact",
            "inspect",
        ],
    ),
    (
        "Read and write",
        &[
            "query", "sql", "write", "import", "export", "correct", "files", "demo", "login",
            "logout",
        ],
    ),
    (
        "Come from InfluxDB",
        &["take-over", "migrate", "migrate-volume", "shadow", "doctor"],
    ),
    (
        "Back up and repair",
        &["backup", "restore", "repair", "recover"],
    ),
    ("Clusters", &["cluster"]),
    (
        "About this program",
        &["completions", "man", "version", "help"],
    ),
];

/// What has happened, and the command to run then.
const REMEDIES: [(&str, &str); 8] = [
    ("A client's points do not arrive", "clients"),
    ("I deleted points by mistake", "restore --merge"),
    ("A sensor wrote wrong values", "correct"),
    ("I forgot a password", "reset-password"),
    ("`health` reports a corrupt file", "repair"),
    (
        "The disk or the machine is lost, and there is a backup",
        "restore",
    ),
    (
        "The disk or the machine is lost, and the data is in S3",
        "recover --from s3",
    ),
    (
        "The catalog is damaged, and there is no backup",
        "recover --from files",
    ),
];

pub const NOTES: &str = "A running node has a web console, by default at http://127.0.0.1:8086/console/.\n\n\
    `hyperbytedb influx` and `hyperbytedb influxd` accept the command lines of InfluxDB's programs.\n\n\
    The manual begins with docs/README.md. The packages and the full image have it in /usr/share/doc/hyperbytedb, and the \
    tarball and the repository in their top directory.";

/// Clap adds the command `help` itself, so it cannot be asked for this text.
const ABOUT_HELP: &str = "Print this message, or the help of a command";

/// Clap can only list all commands under one heading, so the groups go into its template.
pub fn with_grouped_help(command: Command) -> Command {
    let heading = *command.get_styles().get_header();
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{}{heading}Options:{heading:#}\n{{options}}\n\n{NOTES}\n\n{}",
        groups(&command),
        remedies(&command),
    );

    command.help_template(StyledStr::from(template))
}

fn groups(command: &Command) -> String {
    let heading = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let names = GROUPS.iter().flat_map(|(_, names)| *names);
    let width = names.map(|name| name.len()).max().unwrap_or_default();

    let mut text = String::new();
    for (title, names) in GROUPS {
        let _infallible = writeln!(text, "{heading}{title}:{heading:#}");
        for name in names {
            let about = command
                .find_subcommand(name)
                .and_then(Command::get_about)
                .map_or_else(|| ABOUT_HELP.to_string(), ToString::to_string);
            let _infallible = writeln!(text, "  {literal}{name:width$}{literal:#}  {about}");
        }
        text.push('\n');
    }

    text
}

fn remedies(command: &Command) -> String {
    let heading = command.get_styles().get_header();
    let lengths = REMEDIES.iter().map(|(event, _)| event.len());
    let width = lengths.max().unwrap_or_default();

    let mut text = format!("{heading}What happened, and what to run:{heading:#}\n");
    for (event, remedy) in REMEDIES {
        let _infallible = writeln!(text, "  {event:width$}  hyperbytedb {remedy}");
    }

    text
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::cli::Arguments;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let mut root = Arguments::command();
        root.build();
        let mut commands: Vec<&str> = root.get_subcommands().map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS
            .iter()
            .flat_map(|(_, names)| *names)
            .copied()
            .collect();

        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }

    #[test]
    fn every_remedy_is_a_command_with_its_own_flags_and_values() {
        for (_, remedy) in REMEDIES {
            let words = std::iter::once("hyperbytedb").chain(remedy.split(' '));

            // The table leaves out the arguments that depend on the user's node.
            if let Err(error) = Arguments::command().try_get_matches_from(words) {
                let expected = [
                    clap::error::ErrorKind::MissingRequiredArgument,
                    clap::error::ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand,
                ];
                assert!(expected.contains(&error.kind()), "{remedy}: {error}");
            }
        }
    }
}
