//! Services with an S3 interface, each with the bucket `files`.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use crate::client::Client;
use crate::node::Sandbox;
use crate::tools::{self, ChildGuard};
use crate::wait;

const START_TIMEOUT: Duration = Duration::from_secs(60);
const BUCKET: &str = "files";
/// moto requires credentials, but accepts any signature.
const AUTH_HEADER: (&str, &str) = (
    "authorization",
    "AWS4-HMAC-SHA256 Credential=key/20260101/us-east-1/s3/aws4_request",
);

/// A running service, which stops on drop.
pub struct S3Service {
    _process: ChildGuard,
    client: Client,
    /// The bucket's directory, if the service stores it on disk.
    root: Option<PathBuf>,
    _directory: TempDir,
}

impl S3Service {
    /// All services that are available on this machine.
    #[must_use]
    pub fn all() -> Vec<Self> {
        Self::moto().into_iter().chain(Self::s3s()).collect()
    }

    /// moto, which simulates AWS in memory; `None` if it is not available.
    #[must_use]
    pub fn moto() -> Option<Self> {
        let python = tools::python(&["moto[server]==5.1.22"])
            .map_err(|reason| tools::cannot_run("moto", &reason))
            .ok()?;
        let mut command = Command::new(python);
        command.args(["-m", "moto.server"]);
        Some(Self::start(command, ["-H", "-p"], None))
    }

    /// s3s-fs, which verifies signatures and stores objects as files; `None` if it is not available.
    #[must_use]
    pub fn s3s() -> Option<Self> {
        let program = tools::cargo_install("s3s-fs@0.14.1", "binary")
            .map_err(|reason| tools::cannot_run("s3s-fs", &reason))
            .ok()?;
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(directory.path().join(BUCKET)).expect("a bucket");
        let mut command = Command::new(program);
        command.args(["--access-key", "key", "--secret-key", "secret"]);
        command.arg(directory.path());
        Some(Self::start(command, ["--host", "--port"], Some(directory)))
    }

    fn start(mut command: Command, address_flags: [&str; 2], root: Option<TempDir>) -> Self {
        let address = tools::free_address();
        let (host, port) = address.split_once(':').expect("host and port");
        command.args([address_flags[0], host, address_flags[1], port]);
        let bucket = root.as_ref().map(|root| root.path().join(BUCKET));
        let directory = root.unwrap_or_else(|| tempfile::tempdir().expect("a directory"));
        let process = tools::start(&mut command, &directory.path().join("service.log"));
        let client = Client::new(&format!("http://{address}"));
        wait::until("the bucket", START_TIMEOUT, || {
            let reply = client.send("PUT", &format!("/{BUCKET}"), &[AUTH_HEADER], "");
            // If the bucket is a directory, it was created before the service started, so any response will do.
            reply
                .ok()
                .filter(|reply| reply.status == 200 || bucket.is_some())
        });
        Self {
            _process: process,
            client,
            root: bucket,
            _directory: directory,
        }
    }

    /// The URL of the service.
    #[must_use]
    pub fn url(&self) -> &str {
        self.client.url()
    }

    /// Configures a node to use the service.
    #[must_use]
    pub fn configure(&self, sandbox: Sandbox) -> Sandbox {
        sandbox
            .with("storage.s3", "endpoint", &format!("{:?}", self.url()))
            .with("storage.s3", "access_key_id", "\"key\"")
            .with("storage.s3", "secret_access_key", "\"secret\"")
    }

    /// Reads an object; returns an empty vector if it does not exist.
    #[must_use]
    pub fn read(&self, key: &str) -> Vec<u8> {
        if let Some(root) = &self.root {
            return std::fs::read(root.join(key)).unwrap_or_default();
        }
        let target = format!("/{BUCKET}/{key}");
        let reply = self.client.send("GET", &target, &[AUTH_HEADER], "");
        match reply {
            Ok(reply) if reply.status == 200 => reply.body,
            _ => Vec::new(),
        }
    }
}
