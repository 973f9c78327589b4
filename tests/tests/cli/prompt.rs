//! The InfluxQL prompt of `influx` and `hyperbytedb query`.

use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use process_tests::node::kill_and_reap;
use process_tests::{Sandbox, binary, environment, tools, wait};

/// The program, running on a pseudo-terminal.
pub struct Terminal {
    child: Child,
    screen: PathBuf,
    /// The number of bytes of output that [`Terminal::expect`] has passed.
    seen: usize,
}

impl Terminal {
    pub fn open(sandbox: &Sandbox, arguments: &[&str]) -> Self {
        let spawn =
            "import os, pty, sys; sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))";
        let screen = sandbox.path().join("screen");
        let child = sandbox
            .command_for(Path::new("python3"), &["-c", spawn])
            .arg(binary::hyperbytedb())
            .args(arguments)
            .env("TERM", "xterm")
            .env("XDG_STATE_HOME", sandbox.path().join("state"))
            .stdin(Stdio::piped())
            .stdout(File::create(&screen).unwrap())
            .spawn()
            .unwrap();
        Self {
            child,
            screen,
            seen: 0,
        }
    }

    /// Waits until each of the texts has appeared, in order.
    pub fn expect(&mut self, texts: &[&str]) {
        for text in texts {
            let end = wait::until(&format!("{text:?} on the terminal"), || {
                let screen = fs::read(&self.screen).unwrap();
                let mut windows = screen[self.seen..].windows(text.len());
                windows.position(|window| window == text.as_bytes())
            });
            self.seen += end + text.len();
        }
    }

    pub fn press(&mut self, keys: &str, expected: &[&str]) {
        let stdin = self.child.stdin.as_mut().unwrap();
        stdin.write_all(keys.as_bytes()).unwrap();
        self.expect(expected);
    }

    /// Waits until the echo is off, because turning it off discards what was typed before.
    pub fn enter_password(&mut self, password: &str, expected: &[&str]) {
        self.expect(&["password: "]);
        let id = self.child.id();
        let program = fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap();
        let device = format!("/proc/{}/fd/0", program.trim());
        wait::until("the echo is off", || {
            let modes = tools::run(environment::command("stty").args(["-a", "-F", &device]));
            modes
                .split_whitespace()
                .any(|mode| mode == "-echo")
                .then_some(())
        });
        self.press(&format!("{password}\r"), expected);
    }

    pub fn exit_code(&mut self) -> Option<i32> {
        wait::until("the command exits", || self.child.try_wait().unwrap()).code()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            kill_and_reap(&mut self.child);
        }
    }
}

#[test]
fn query_without_statement_opens_a_prompt_that_survives_errors() {
    let (sandbox, other_sandbox) = (Sandbox::new(), Sandbox::new());
    let (node, other) = (sandbox.start(), other_sandbox.start());
    node.client().run("CREATE DATABASE d");
    other.client().run("CREATE DATABASE elsewhere");
    let mut terminal = Terminal::open(&sandbox, &["query", "--url", node.url()]);
    terminal.expect(&["Connected to", "> "]);
    terminal.press("USE nope\r", &["doesn't exist", "> "]);
    terminal.press("USE d.autogen\r", &["Using retention policy", "> "]);
    terminal.press("INSERT m v=1.5 1\r", &["\n", "> "]);
    terminal.press("DROP DATABASE d\x03", &["\n", "> "]);
    terminal.press("DELETE FROM m\r", &["all retention policies", "> "]);
    terminal.press("settings\r", &["RetentionPolicy   autogen", "> "]);
    terminal.press(
        "SELECT * FROM m\r",
        &["1970-01-01T00:00:00.000000001Z 1.5", "> "],
    );
    terminal.press("exit\r", &[]);
    assert_eq!(terminal.exit_code(), Some(0));

    let arguments = [
        "query",
        "--url",
        node.url(),
        "--db",
        "d",
        "--epoch",
        "ns",
        "--output",
        "csv",
    ];
    let mut terminal = Terminal::open(&sandbox, &arguments);
    terminal.expect(&["> "]);
    let arrow_up = "\x1b[A";
    terminal.press(arrow_up, &["FROM m"]);
    terminal.press("\r", &["m,1,1.5", "> "]);
    terminal.press(&format!("connect {}\r", other.address()), &["\n", "> "]);
    terminal.press("SHOW DATABASES\r", &["elsewhere", "> "]);
    terminal.press("\x04", &[]);
    assert_eq!(terminal.exit_code(), Some(0));

    let mut terminal = Terminal::open(
        &sandbox,
        &["query", "--url", node.url(), "--output", "chart"],
    );
    terminal.expect(&["need a statement"]);
    assert_eq!(terminal.exit_code(), Some(2));
}

#[test]
fn passwords_stay_out_of_the_history_and_are_not_echoed() {
    let sandbox = Sandbox::new().with("auth", "enabled", "true");
    let node = sandbox.start();
    node.client()
        .run("CREATE USER root WITH PASSWORD 'hidden' WITH ALL PRIVILEGES");
    let arguments = [
        "influx",
        "-host",
        "127.0.0.1",
        "-port",
        node.port(),
        "-username",
        "root",
        "-password",
        "",
    ];
    let mut terminal = Terminal::open(&sandbox, &arguments);
    terminal.enter_password("hidden", &["> "]);
    terminal.press("CREATE USER u WITH PASSWORD 'secret'\r", &["\n", "> "]);
    terminal.press("SET PASSWORD u 'secret'\r", &["ERR:", "> "]);
    for slip in ["set pasword for u='secret'", "'secret'", "authu secret"] {
        terminal.press(&format!("{slip}\r"), &["ERR:", "> "]);
    }
    terminal.press(" Auth u secret\r", &["\n", "> "]);
    terminal.press("SHOW USERS\r", &["ERR:", "> "]);
    terminal.press("auth\r", &["username: "]);
    terminal.press("root\r", &[]);
    terminal.enter_password("hidden", &["> "]);
    terminal.press("SHOW USERS\r", &["root true", "> "]);
    terminal.press("history\r", &["SHOW USERS", "> "]);
    terminal.press("quit\r", &[]);
    assert_eq!(terminal.exit_code(), Some(0));

    assert!(
        !fs::read_to_string(&terminal.screen)
            .unwrap()
            .contains("hidden")
    );
    let path = sandbox.path().join("state/hyperbytedb/influxql_history");
    assert_eq!(
        fs::metadata(&path).unwrap().permissions().mode() & 0o777,
        0o600
    );
    let history = fs::read_to_string(path).unwrap();
    let entries: Vec<&str> = history
        .lines()
        .filter(|line| !line.starts_with('#'))
        .collect();
    assert_eq!(entries, ["SHOW USERS", "history"]);
}
