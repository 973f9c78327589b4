//! The commands of the `influx` of InfluxDB 2.x. They only call routes, and print what scripts for that program expect.

mod accounts;
mod backups;
mod buckets;
mod call;
mod configs;
mod output;
mod points;
mod streams;
mod tasks;

use std::ffi::OsString;
use std::process::ExitCode;

use client::output::{CommandError, EXIT_MISCONFIGURED, print, warn};

use self::call::Call;
use crate::go_flags::{FlagError, FlagKind, GoFlags};

type Result<T = ()> = std::result::Result<T, CommandError>;

/// A command's words, its flags, whether it takes an operand, and its code. A flag is followed by its other names after
/// commas, and by `!` if it is a switch.
type Command = (&'static str, &'static str, bool, fn(&Call<'_>) -> Result);

const COMMON_FLAGS: &str = "host token,t org,o org-id skip-verify! configs-path active-config,c http-debug! hide-headers! json!";

#[rustfmt::skip]
const COMMANDS: &[Command] = &[
    ("ping", "", false, call::ping),
    ("version", "", false, call::version),
    ("setup", "username,u password,p bucket,b retention,r name,n force,f!", false, configs::set_up),
    ("config create", configs::FLAGS, false, |call| configs::put(call, true)),
    ("config set", configs::FLAGS, false, |call| configs::put(call, false)),
    ("config update", configs::FLAGS, false, |call| configs::put(call, false)),
    ("config rm", "", true, configs::remove),
    ("config delete", "", true, configs::remove),
    ("config remove", "", true, configs::remove),
    ("config list", "", false, configs::list),
    ("config", "", true, configs::switch),
    ("org list", "name,n id,i", false, accounts::list_organizations),
    ("bucket create", "name,n description,d retention,r shard-group-duration", false, buckets::create),
    ("bucket list", "name,n id,i limit offset page-size", false, buckets::list),
    ("bucket update", "id,i name,n description,d retention,r shard-group-duration", false, buckets::update),
    ("bucket delete", "name,n id,i", false, buckets::delete),
    ("auth create", accounts::TOKEN_FLAGS, false, accounts::create_token),
    ("auth list", "id,i user,u user-id", false, |call| accounts::TOKENS.list(call)),
    ("auth delete", "id,i", false, |call| accounts::TOKENS.delete(call)),
    ("auth active", "id,i", false, |call| accounts::TOKENS.set_status(call, "active")),
    ("auth inactive", "id,i", false, |call| accounts::TOKENS.set_status(call, "inactive")),
    ("user create", "name,n password,p", false, accounts::create_user),
    ("user list", "name,n id,i", false, accounts::list_users),
    ("user password", "name,n id,i password,p", false, accounts::set_user_password),
    ("user delete", "id,i", false, accounts::delete_user),
    ("v1 auth create", "username password no-password! description,d read-bucket write-bucket", false, accounts::create_login),
    ("v1 auth list", "id username user,u user-id", false, |call| accounts::LOGINS.list(call)),
    ("v1 auth delete", "id username", false, |call| accounts::LOGINS.delete(call)),
    ("v1 auth set-active", "id username", false, |call| accounts::LOGINS.set_status(call, "active")),
    ("v1 auth set-inactive", "id username", false, |call| accounts::LOGINS.set_status(call, "inactive")),
    ("v1 auth set-password", "id username password", false, accounts::set_login_password),
    ("v1 dbrp create", "bucket-id db rp default!", false, buckets::create_mapping),
    ("v1 dbrp list", "id bucket-id db rp default!", false, buckets::list_mappings),
    ("v1 dbrp update", "id rp default!", false, buckets::update_mapping),
    ("v1 dbrp delete", "id", false, buckets::delete_mapping),
    ("v1 shell", "", false, points::open_shell),
    ("task create", "file,f", true, tasks::create),
    ("task list", "id,i user-id,n limit", false, tasks::list),
    ("task update", "id,i status file,f", true, tasks::update),
    ("task delete", "id,i", false, tasks::delete),
    ("remote create", streams::REMOTE_FLAGS, false, streams::create_remote),
    ("remote list", "name,n remote-url", false, streams::list_remotes),
    ("remote update", streams::REMOTE_FLAGS, false, streams::update_remote),
    ("remote delete", "id,i", false, streams::delete_remote),
    ("replication create", streams::STREAM_FLAGS, false, streams::create),
    ("replication list", "name,n remote-id local-bucket-id", false, streams::list),
    ("replication update", streams::STREAM_FLAGS, false, streams::update),
    ("replication delete", "id,i", false, streams::delete),
    ("write", "bucket,b bucket-id precision,p file,f format header skipHeader compression", true, points::write),
    ("query", "file,f raw,r!", true, points::query),
    ("delete", "bucket,b bucket-id start stop predicate,p", false, points::delete),
    ("backup", "bucket,b bucket-id compression", true, backups::back_up),
    ("restore", "bucket,b bucket-id new-bucket", true, backups::restore),
];

/// Flags that cannot take effect, each with its command and the alternative.
#[rustfmt::skip]
const REFUSED_FLAGS: [(&str, &str, &str); 5] = [
    ("restore", "full", "use `hyperbytedb restore` for our backups, and `hyperbytedb migrate finish` for InfluxDB's"),
    ("restore", "new-org", "a node has one organization"),
    ("write", "url", "pipe the output of curl into the command"),
    ("query", "profilers", "use `hyperbytedb query --flux`, and see docs/flux.md"),
    ("query", "p", "use `hyperbytedb query --flux`, and see docs/flux.md"),
];

/// The first words of the commands that we lack, in whole or in part, each with the alternative.
#[rustfmt::skip]
const REFUSED_COMMANDS: [(&str, &str); 7] = [
    ("org", "a node has one organization, which `influx setup` names"),
    ("user", "a user cannot be renamed; create another one"),
    ("task", "call the routes in docs/tasks.md, or InfluxData's own `influx`"),
    ("auth bucket remote replication v1", "`influx help` lists those that it has"),
    ("apply dashboards export stacks telegrafs template", "use Grafana, and files for Telegraf; see docs/from-influxdb-2.md"),
    ("server-config", "use `influxd config`"),
    ("bucket-schema completion scripts secret", "the node has no such feature; see docs/from-influxdb-2.md"),
];

/// Runs the command that follows the flags of 1.x, which init scripts put first. Returns `None` if 2.x has no such command.
pub(super) fn run(outer: &GoFlags, version: &str) -> Option<ExitCode> {
    // After `-password`, the word may be the rest of an unquoted password, which must not be printed.
    let first = outer
        .operands
        .first()
        .filter(|_| !outer.is_set("password"))?;
    let Some(command) = COMMANDS
        .iter()
        .find(|command| begins_with(&outer.operands, command.0))
    else {
        return refuse(first, &outer.operands);
    };
    let outcome = match parse_flags(command, &outer.operands) {
        Ok(flags) => command.3(&Call::new(flags, outer, version)),
        Err(FlagError::Help) => {
            print(&format!("Usage: {}{}", usage(command), common_usage()));
            Ok(())
        }
        Err(error) => Err(error.into()),
    };
    // Docker reserves the status 2 of a health check, and InfluxData's program has only 1.
    Some(outcome.map_or_else(
        |error| {
            warn(&format!("Error: {}", error.to_string().trim_end()));
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    ))
}

fn begins_with(operands: &[String], words: &str) -> bool {
    let mut operands = operands.iter();
    words.split(' ').all(|word| {
        operands.next().is_some_and(|operand| {
            operand == word || word == "list" && matches!(operand.as_str(), "ls" | "find")
        })
    })
}

fn refuse(first: &str, operands: &[String]) -> Option<ExitCode> {
    let mut refused = REFUSED_COMMANDS.iter();
    let advice = refused.find(|(words, _)| words.split(' ').any(|word| word == first));
    let asks_for_help = operands
        .iter()
        .any(|word| matches!(word.as_str(), "-h" | "--help"));
    if first == "help" || advice.is_some() && asks_for_help {
        let usages: String = COMMANDS.iter().map(usage).collect();
        print(&format!("{usages}{}", common_usage()));
        return Some(ExitCode::SUCCESS);
    }
    let words = operands
        .iter()
        .take(2)
        .take_while(|word| !word.starts_with('-'));
    let words: Vec<&str> = words.map(String::as_str).collect();
    warn(&format!(
        "Error: `influx {}` is not among the commands of InfluxDB 2.x's client that this program has: {}",
        words.join(" "),
        advice?.1
    ));
    Some(ExitCode::from(EXIT_MISCONFIGURED))
}

fn describe_flags(flags: &str) -> String {
    let described = flags.split_whitespace().map(|flag| {
        let name = flag.split([',', '!']).next().unwrap_or_default();
        format!(" [--{name}{}]", if flag.ends_with('!') { "" } else { " …" })
    });
    described.collect()
}

fn usage(&(words, flags, has_operand, _): &Command) -> String {
    let operand = if has_operand { " [ARGUMENT]" } else { "" };
    format!("influx {words}{}{operand}\n", describe_flags(flags))
}

fn common_usage() -> String {
    format!("Every command also takes{}\n", describe_flags(COMMON_FLAGS))
}

fn parse_flags(
    &(words, flags, has_operand, _): &Command,
    operands: &[String],
) -> std::result::Result<GoFlags, FlagError> {
    let mut known = Vec::new();
    for flag in flags.split_whitespace().chain(COMMON_FLAGS.split(' ')) {
        let mut names = flag.trim_end_matches('!').split(',');
        let name = names.next().unwrap_or_default();
        known.push((
            name,
            if flag.ends_with('!') {
                FlagKind::Switch
            } else {
                FlagKind::Value
            },
        ));
        known.extend(names.map(|alias| (alias, FlagKind::Alias(name))));
    }
    let refused = REFUSED_FLAGS
        .iter()
        .filter(|(command, ..)| *command == words);
    known.extend(refused.map(|&(_, name, advice)| (name, FlagKind::Unsupported(advice))));
    let arguments = operands.iter().skip(words.split(' ').count());
    let arguments: Vec<OsString> = arguments.map(OsString::from).collect();
    let flags = GoFlags::parse_mixed(&known, &arguments)?;
    if has_operand {
        Ok(flags)
    } else {
        flags.without_operands()
    }
}
