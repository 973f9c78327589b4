//! A machine on which Debian's InfluxDB runs with a password and TLS, and on which our package is installed.

use std::path::Path;

use process_tests::machines::debian_root;
use process_tests::{MachineGroup, binary, environment, tests_path, tools, wait};
use tempfile::TempDir;

const OLD_POINTS: u64 = 2000;

/// Copies the files of Debian's packages from this machine, and ours as `scripts/package` lays them out.
const COPY_FILES: &str = r#"
    root=$1 program=$2 units=$3
    for file in /usr/bin/influxd /usr/bin/influx /etc/init.d/influxdb /lib/systemd/system/influxdb.service; do
        cp "$file" "$root$file"
    done
    cp /var/lib/dpkg/info/influxdb.postinst "$root/root"
    mkdir "$root/etc/influxdb" "$root/var/lib/influxdb"
    ln "$program" "$root/usr/bin/hyperbytedb" 2>/dev/null || cp "$program" "$root/usr/bin"
    cp "$units/hyperbytedb.service" "$root/lib/systemd/system"
    install -D -m 640 "$units/node.toml" "$root/etc/hyperbytedb/node.toml""#;

/// Only InfluxDB's user can read the key, and only a variable of its service turns authentication on.
const SET_UP: &str = r#"
    adduser --quiet --system --group --home /var/lib/hyperbytedb --no-create-home hyperbytedb
    chown root:hyperbytedb /etc/hyperbytedb/node.toml
    adduser --quiet --system --group --home /var/lib/influxdb --no-create-home influxdb
    cd /etc/influxdb
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout key.pem -out cert.pem \
        -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE
    chown influxdb key.pem
    cat cert.pem >>/etc/ssl/certs/ca-certificates.crt
    cat >influxdb.conf <<END
reporting-enabled = false
[meta]
dir = "/var/lib/influxdb/meta"
[data]
dir = "/var/lib/influxdb/data"
wal-dir = "/var/lib/influxdb/wal"
[monitor]
store-enabled = false
[http]
https-enabled = true
https-certificate = "/etc/influxdb/cert.pem"
https-private-key = "/etc/influxdb/key.pem"
END
    echo INFLUXDB_HTTP_AUTH_ENABLED=true >/etc/default/influxdb
    cd
    cp /etc/hyperbytedb/node.toml node.toml.original
    DPKG_MAINTSCRIPT_PACKAGE=influxdb sh influxdb.postinst configure
    until curl --silent https://localhost:8086/ping; do systemctl is-active --quiet influxdb; sleep 0.05; done
    post() { curl --silent --show-error --fail --user anna:secret "https://localhost:8086$@"; }
    post /query --data-urlencode "q=CREATE USER anna WITH PASSWORD 'secret' WITH ALL PRIVILEGES"
    post /query --data-urlencode 'q=CREATE DATABASE telegraf'
    seq $OLD_POINTS | sed 's/.*/cpu v=& &/' | post '/write?db=telegraf' --data-binary @-"#;

/// A client that sends each point until it is accepted, also after a reboot, and notes how many were.
const WRITER: &str = r#"
    echo 0 >accepted
    date +%s >first_second
    cat >writer <<'END'
cd /root
until [ -e pause ]; do
    next=$(($(cat accepted) + 1))
    until curl --silent --fail --user anna:secret 'https://localhost:8086/write?db=telegraf' \
        --data-binary "cpu v=$next $(($(cat first_second) * 1000000000 + next))"; do sleep 0.2; done
    echo $next >accepted.new
    mv accepted.new accepted
    sleep 0.2
done
END
    printf '[Service]\nExecStart=/bin/bash /root/writer\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/writer.service
    systemctl enable --now writer"#;

#[derive(Clone, Copy, PartialEq)]
pub enum Server {
    InfluxDb,
    Node,
}

pub struct Machine {
    group: MachineGroup,
    root: TempDir,
}

impl Machine {
    pub fn boot() -> Self {
        Self::boot_with(&[])
    }

    /// Also copies directories to the machine's root directory, under these names.
    pub fn boot_with(directories: &[(&Path, &str)]) -> Self {
        tools::find_program("influxd", "influxdb");
        let root = debian_root();
        tools::run(
            environment::command("sh")
                .args(["-ec", COPY_FILES, "sh"])
                .arg(root.path())
                .arg(binary::hyperbytedb())
                .arg(tests_path("../deploy/systemd")),
        );
        for (directory, name) in directories {
            tools::run(
                environment::command("cp")
                    .arg("-r")
                    .arg(directory)
                    .arg(root.path().join(name)),
            );
        }

        let machine = Self {
            group: MachineGroup::boot(root.path(), 1),
            root,
        };
        machine.run(&format!("OLD_POINTS={OLD_POINTS}; {SET_UP}"));
        machine
    }

    pub fn run(&self, commands: &str) -> String {
        self.group.run(1, commands)
    }

    /// Runs a command that must exit with status 1.
    pub fn run_failing(&self, command: &str) -> String {
        self.run(&format!(
            "status=0; {command} || status=$?; test $status = 1"
        ))
    }

    pub fn reboot(&mut self) {
        self.group.kill_and_reboot(self.root.path());
    }

    /// Debian's script restarts the service, and InfluxData's enables it.
    pub fn upgrade_influxdb(&self) {
        self.run("DPKG_MAINTSCRIPT_PACKAGE=influxdb sh influxdb.postinst configure 1.0; systemctl enable influxdb");
    }

    pub fn start_writer(&self) {
        self.run(WRITER);
        self.wait_for_new_point();
    }

    fn accepted_points(&self) -> u64 {
        self.run("cat accepted").trim().parse().unwrap()
    }

    fn wait_for_new_point(&self) {
        // The first may have been accepted before this call.
        let awaited = self.accepted_points() + 2;
        wait::until("a server accepts the writer's points", || {
            (self.accepted_points() >= awaited).then_some(())
        });
    }

    /// Waits until a server answers, and checks that it is this one, and that the other one is not even trying to start.
    pub fn wait_for(&self, server: Server) {
        let expected = match server {
            Server::InfluxDb => "active\ninactive\n",
            Server::Node => "inactive\nactive\n",
        };

        wait::until("only the expected server runs", || {
            let states = self.run(
                "curl --silent --fail https://localhost:8086/ping && systemctl is-active influxdb hyperbytedb || true",
            );
            (states.replace("failed", "inactive") == expected).then_some(())
        });
    }

    /// Checks that only this server runs, that it takes the writer's points and has all of them, and that it needs a password.
    pub fn assert_serves_all_points(&self, server: Server) {
        self.wait_for(server);
        self.wait_for_new_point();
        self.run("touch pause; while systemctl is-active --quiet writer; do sleep 0.05; done");

        let query = "curl --silent --write-out '%{http_code}' 'https://localhost:8086/query?db=telegraf&epoch=s&q=SELECT+count(v)+FROM+cpu'";
        let answer = self.run(&format!("{query} --user anna:secret"));
        let count = OLD_POINTS + self.accepted_points();
        assert!(
            answer.contains(&format!("[[0,{count}]]")),
            "{count}: {answer}"
        );
        assert!(self.run(query).ends_with("401"));

        self.run("rm pause; systemctl reset-failed; systemctl start writer");
    }

    /// Checks that the settings and the services are as before any takeover.
    pub fn assert_has_no_takeover(&self) {
        let state = self.run(
            "cmp node.toml.original /etc/hyperbytedb/node.toml
            stat --format '%n %U:%G %a' /etc/hyperbytedb/*
            find /etc/systemd/system -name '*hyperbytedb*'
            find /var/lib -maxdepth 2 -path '/var/lib/hyperbytedb/*' ! -name 'undone-*'
            systemctl list-units --all --no-legend '*watchdog*'
            systemctl is-enabled influxdb",
        );

        assert_eq!(
            state,
            "/etc/hyperbytedb/node.toml root:hyperbytedb 640\nenabled\n"
        );
    }
}
