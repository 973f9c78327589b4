//! What `take-over` tells the owner before it asks, and when it has ended.

use chrono::TimeDelta;
use config::volume::Account;

use super::journal::Journal;
use super::preparation::{Preparation, is_all_addresses};
use super::retreat::{ASIDE_FILE, ASIDE_PORT};
use super::{EARLIER_NODE_FILE, NODE_FILE};
use crate::shell_quote;

/// The heading of the migration's plan.
pub(super) fn source(preparation: &Preparation) -> String {
    let files = &preparation.source.files;
    let version = if files.is_v2() { "2.x" } else { "1.x" };
    let settings = match &preparation.influxdb_settings.file {
        Some(file) => format!(" and the settings of {}", file.display()),
        None => String::new(),
    };

    format!(
        "The service {} runs InfluxDB {version} at {}, with its data in {}{settings}.\n\n",
        preparation.influxdb.0,
        preparation.influxdb_url,
        files.volume().display()
    )
}

/// What follows the migration's plan.
pub(super) fn plan(preparation: &Preparation) -> String {
    let config = &preparation.node.config;
    let on_or_off = |is_on: bool| if is_on { "on" } else { "off" };
    let address = if is_all_addresses(&config.server.bind_address) {
        "all addresses"
    } else {
        &config.server.bind_address
    };

    let mut lines = vec![format!(
        "\nThe node will listen on port {} of {address}, with authentication {} and TLS {}.",
        config.server.port,
        on_or_off(config.auth.enabled),
        on_or_off(config.server.tls_enabled)
    )];
    if preparation.is_influxdb_open && config.auth.enabled {
        lines.push("InfluxDB now answers without credentials, but the node will reject clients that have none.".into());
    }
    if config.server.tls_enabled && !preparation.influxdb_url.starts_with("https:") {
        lines.push(format!(
            "InfluxDB has no TLS, but {NODE_FILE} turns it on, so clients will need https://."
        ));
    }
    if !preparation.bound_units.is_empty() {
        lines.push(format!(
            "These units cannot run without InfluxDB's service, so name hyperbytedb.service in their BindsTo= afterwards: {}",
            preparation.bound_units
        ));
    }
    lines.extend(preparation.node.notes.iter().cloned());
    lines.extend(preparation.habits.iter().cloned());

    let unsupported = &preparation.influxdb_settings.unsupported;
    lines.extend(
        unsupported
            .iter()
            .map(|line| format!("This setting stays behind: {line}")),
    );
    lines.push(format!(
        "The data is copied to {}, and InfluxDB is down until then. Its files stay as they are.\n",
        preparation.root.display()
    ));
    lines.join("\n")
}

pub(super) fn success(journal: &Journal) -> String {
    let mut lines = vec![
        "\nThe node has taken InfluxDB's place, and is ready.".to_string(),
        format!("Its settings are in {NODE_FILE}, and the earlier ones in {EARLIER_NODE_FILE}."),
        format!(
            "From now on, stop and restart the service hyperbytedb. A start of {} only starts that one, and a stop does nothing.",
            journal.influxdb.0
        ),
        "To go back, run `sudo hyperbytedb take-over --undo`.".to_string(),
    ];
    if !journal.copies.is_empty() {
        let copies: Vec<String> = journal
            .copies
            .iter()
            .map(|copy| copy.display().to_string())
            .collect();
        lines.push(format!(
            "The node has copies of InfluxDB's certificate and key. At each renewal, write the new ones to {}, and run \
             `sudo systemctl reload hyperbytedb`.",
            copies.join(" and ")
        ));
    }

    lines.push(
        "\nInfluxData's `influxd backup` and `influx backup` do not work against a node. If a nightly job runs one of them, \
         let it run this command instead, after `hyperbytedb login` if the node requires a password or TLS:\n\n    \
         hyperbytedb backup --to DIRECTORY --keep 7\n"
            .to_string(),
    );
    lines.join("\n")
}

pub(super) fn undo_plan(journal: &Journal) -> String {
    format!(
        "InfluxDB will run again, without what the node has received since {}. The node's data moves to {}, from where you \
         can give InfluxDB those points.\n",
        journal.start_time().format("%Y-%m-%d %H:%M UTC"),
        journal.aside_directory().display()
    )
}

/// The commands that give InfluxDB the points which only the node has.
pub(super) fn way_to_new_points(journal: &Journal, account: Account) -> String {
    let aside = journal.aside_directory();
    let config = shell_quote(&aside.join(ASIDE_FILE));
    // Clients that retried have sent points from before the takeover.
    let start = (journal.start_time() - TimeDelta::days(1)).format("%Y-%m-%dT%H:%M:%SZ");
    let (names, export_options, import) = if journal.is_v2 {
        (
            "bucket, with its names on the node and in InfluxDB for DB, RP and BUCKET",
            " --rp RP --lponly",
            "influx write --bucket BUCKET --file DB.lp",
        )
    } else {
        (
            "database, with its name for DB",
            "",
            "influx -import -path DB.lp",
        )
    };

    format!(
        "\nThe node's data is now in {aside}. If clients have written to the node, InfluxDB lacks those points. To copy them, \
         serve that data on port {ASIDE_PORT}, and repeat the two commands in the middle for each {names}:\n\n    \
         sudo systemd-run --unit hyperbytedb-undone --service-type notify --uid {user} --gid {group} \
         --working-directory {directory} hyperbytedb serve --config {config}\n    \
         hyperbytedb export --url http://127.0.0.1:{ASIDE_PORT} --db DB{export_options} --start {start} --out DB.lp\n    \
         {import}\n    \
         sudo systemctl stop hyperbytedb-undone\n\n\
         If the node required a password, give `export` an administrator with --user. Give InfluxData's `influx` your usual options \
         for the address and the credentials. Leave out --start if clients have written points with older timestamps. Repeat \
         deletes and changes to users by hand. Delete that directory only when InfluxDB has all that you need.\n\n",
        aside = aside.display(),
        directory = shell_quote(&aside),
        user = account.user,
        group = account.group
    )
}
