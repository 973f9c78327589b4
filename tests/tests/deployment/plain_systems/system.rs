//! A checkout on a `PATH` that lacks programs, or has old ones.
//!
//! The scripts are the real ones. Stand-ins take the place of what would compile, download or install, and note each
//! call in the file `calls`.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;

use process_tests::{Checkout, tools};

/// Each program with its commands, as on a system that has all that a build wants.
const STAND_INS: [(&str, &str); 14] = [
    ("cargo", "echo cargo 1.999.0"),
    ("c++", "echo __clang_major__ 12"),
    ("clang", ""),
    ("curl", "exit 7"),
    ("node", "echo v26.0.0"),
    ("npm", "[ \"$1\" != run ] || touch out/index.html"),
    ("pkg-config", ""),
    ("id", "echo 0"),
    ("unshare", ""),
    // The probes for these start them, which takes long.
    ("docker", ""),
    ("go", ""),
    ("influxd", ""),
    ("python3", ""),
    ("cargo-nextest", NEXTEST),
];

/// Lists the tests in the file `listing`. Of three tests, two match every filter. A run has seven, of which
/// `FAILURES` fail.
const NEXTEST: &str = r#"case "$*" in
    *"--message-format human"*) cat listing ;;
    *"--message-format json"*) echo '{"status":"matches"} {"status":"mismatch"} {"status":"matches"}' ;;
    "nextest run "*)
        mkdir -p target/nextest/default
        echo "<testsuites name=\"run\" tests=\"7\" failures=\"${FAILURES:-0}\" errors=\"0\">" >target/nextest/default/junit.xml
        [ -z "$FAILURES" ] ;;
    esac"#;

/// Writes that file as nextest would, with one test for each row of the table of tools.
const LIST_TESTS: &str = r#"awk '/^[^#]/ {
        print ($1 ~ /::/ ? "" : "process-tests::") $1 ":"
        print "    " ($2 == "*" ? "" : $2 "::") "works"
    }' scripts/lib/test-tools.txt >listing"#;

/// Fills the cache as earlier runs of `scripts/setup` would have.
const PREPARE: &str = r#". scripts/lib/machine.sh; . scripts/lib/cache.sh
    mkdir -p "$ENGINE_DIR" "$S3S_DIR/bin" libclang
    touch "$ENGINE_DIR/libchdb.so" libclang/libclang.so calls
    install /bin/true "$S3S_DIR/bin/s3s-fs"
    sed -i -E 's/SHA256=[0-9a-f]{64}/SHA256=pinned/' scripts/setup
    echo pinned >"$ENGINE_DIR/checked""#;

/// How a command has ended.
#[derive(Debug)]
pub struct Outcome {
    pub succeeded: bool,
    /// Standard output and standard error, in order.
    pub output: String,
    /// The calls of stand-ins, one on each line.
    pub calls: String,
}

impl Outcome {
    pub fn last_line(&self) -> &str {
        self.output.lines().last().unwrap_or_default()
    }
}

pub struct System {
    pub checkout: Checkout,
}

impl System {
    /// This machine's programs and the stand-ins. It has no way to install a package.
    pub fn complete() -> Self {
        let system = Self {
            checkout: Checkout::fresh(),
        };
        system.link_programs_of_this_machine();
        system.remove(&["apt-get", "apt-cache", "sudo", "systemctl", "rustup"]);

        for (program, commands) in STAND_INS {
            system.replace(program, commands);
        }
        system.replace("../scripts/rocksdb", "");
        system.replace("../scripts/environment", "");
        system.replace("../scripts/compose", "");
        for commands in [PREPARE, LIST_TESTS] {
            let prepared = system.run(commands);
            assert!(prepared.succeeded, "{prepared:#?}");
        }
        system
    }

    fn programs(&self) -> PathBuf {
        self.checkout.path().join("programs")
    }

    fn link_programs_of_this_machine(&self) {
        fs::create_dir(self.programs()).unwrap();
        let path = std::env::var_os("PATH").unwrap();
        let directories =
            std::env::split_paths(&path).filter_map(|directory| fs::read_dir(directory).ok());
        for program in directories.flatten().flatten() {
            let link = self.programs().join(program.file_name());
            // As on the PATH, the first program of a name wins.
            if !link.is_symlink() {
                symlink(program.path(), link).unwrap();
            }
        }
    }

    pub fn remove(&self, programs: &[&str]) {
        let mut remove = self.checkout.command("rm");
        tools::run(remove.arg("-f").args(programs).current_dir(self.programs()));
    }

    /// Puts a script with these commands in the place of a program.
    pub fn replace(&self, program: &str, commands: &str) {
        // Writing through the link would overwrite this machine's program.
        self.remove(&[program]);

        let path = self.programs().join(program);
        let script = format!("#!/bin/sh\necho \"${{0##*/}} $*\" >>\"$HOME/calls\"\n{commands}\n");
        fs::write(&path, script).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    /// Runs shell commands in the checkout, which is also the home directory.
    pub fn run(&self, commands: &str) -> Outcome {
        let home = self.checkout.path();
        fs::write(home.join("calls"), "").unwrap();

        let mut shell = self.checkout.command("bash");
        shell
            .args(["-ec", &format!("exec 2>&1; {commands}")])
            .env_clear()
            .env("HOME", home)
            .env("PATH", self.programs())
            .env("LIBCLANG_PATH", home.join("libclang"))
            .env("SKIP_DISK_CHECK", "1");
        let output = shell.output().unwrap();

        Outcome {
            succeeded: output.status.success(),
            output: String::from_utf8_lossy(&output.stdout).into_owned(),
            calls: fs::read_to_string(home.join("calls")).unwrap(),
        }
    }
}
