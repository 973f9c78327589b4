//! Services with an S3 interface, each with the bucket `files`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::client::Client;
use crate::node::Sandbox;
use crate::tools::{self, ChildGuard};
use crate::{environment, wait};

const BUCKET: &str = "files";
const ACCESS_KEY: &str = "key";
/// MinIO requires at least eight characters.
const SECRET_KEY: &str = "secret-key";
/// moto requires credentials, but accepts any signature.
const AUTH_HEADER: (&str, &str) = (
    "authorization",
    "AWS4-HMAC-SHA256 Credential=key/20260101/us-east-1/s3/aws4_request",
);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum S3Implementation {
    Moto,
    S3s,
    Minio,
}

/// A running service, which stops on drop.
pub struct S3Service {
    _process: ChildGuard,
    implementation: S3Implementation,
    client: Client,
    /// Holds the log, and in `root` the data of a service that stores it on disk.
    directory: TempDir,
}

impl S3Service {
    /// The services that `scripts/setup` installs.
    #[must_use]
    pub fn all() -> Vec<Self> {
        vec![Self::moto(), Self::s3s()]
    }

    /// moto, which simulates AWS in memory; panics if it is not available.
    #[must_use]
    pub fn moto() -> Self {
        let python = tools::python("moto");
        let mut command = environment::command(python);
        let service = Self::start(
            S3Implementation::Moto,
            &mut command,
            |command, address, _| {
                let (host, port) = address.split_once(':').expect("host and port");
                command.args(["-m", "moto.server", "-H", host, "-p", port]);
            },
        );
        service.wait_for_ok("PUT", &format!("/{BUCKET}"));
        service
    }

    /// s3s-fs, which verifies signatures and stores objects as files; panics if it is not available.
    #[must_use]
    pub fn s3s() -> Self {
        let program = tools::s3s_fs();
        let mut command = environment::command(program);
        command.args(["--access-key", ACCESS_KEY, "--secret-key", SECRET_KEY]);
        let service = Self::start(
            S3Implementation::S3s,
            &mut command,
            |command, address, root| {
                let (host, port) = address.split_once(':').expect("host and port");
                command.args(["--host", host, "--port", port]).arg(root);
            },
        );
        service.create_bucket_directory();
        wait::until("s3s-fs responds", || {
            service.client.send("GET", "/", &[], "").ok()
        });
        service
    }

    /// A real MinIO; panics unless `minio` is on the `PATH`. It is not part of [`S3Service::all`], since only
    /// `make minio` requires it.
    #[must_use]
    pub fn minio() -> Self {
        let mut command = environment::command("minio");
        command
            .env("MINIO_ROOT_USER", ACCESS_KEY)
            .env("MINIO_ROOT_PASSWORD", SECRET_KEY)
            .env("MINIO_UPDATE", "off")
            .env("MINIO_BROWSER", "off");
        let service = Self::start(
            S3Implementation::Minio,
            &mut command,
            |command, address, root| {
                command.env("HOME", root.with_file_name("home"));
                command.args(["server", "--address", address]).arg(root);
            },
        );
        service.wait_for_ok("GET", "/minio/health/cluster");
        service.create_bucket_directory();
        service
    }

    /// Starts a program. `configure` gets its address and an empty directory for its data.
    fn start(
        implementation: S3Implementation,
        command: &mut Command,
        configure: impl FnOnce(&mut Command, &str, &Path),
    ) -> Self {
        let address = tools::free_address();
        let directory = tempfile::tempdir().expect("a directory");
        let root = directory.path().join("root");
        fs::create_dir(&root).expect("a directory for the data");
        configure(command, &address, &root);
        Self {
            _process: tools::start(command, &directory.path().join("service.log")),
            implementation,
            client: Client::new(&format!("http://{address}")),
            directory,
        }
    }

    fn root(&self) -> PathBuf {
        self.directory.path().join("root")
    }

    fn create_bucket_directory(&self) {
        fs::create_dir(self.root().join(BUCKET)).expect("a bucket");
    }

    fn wait_for_ok(&self, method: &str, target: &str) {
        let is_moto = self.implementation == S3Implementation::Moto;
        let headers: &[_] = if is_moto { &[AUTH_HEADER] } else { &[] };
        wait::until("the service is ready", || {
            let reply = self.client.send(method, target, headers, "").ok();
            reply.filter(|reply| reply.status == 200)
        });
    }

    /// The access key id and the secret key.
    #[must_use]
    pub fn credentials(&self) -> (&'static str, &'static str) {
        (ACCESS_KEY, SECRET_KEY)
    }

    /// The number of incomplete multipart uploads in the bucket. Not available for s3s-fs.
    #[must_use]
    pub fn incomplete_uploads(&self) -> usize {
        if self.implementation == S3Implementation::Minio {
            // MinIO has a directory for each key, and in it one for each upload.
            let entries = |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten();
            let keys = entries(self.root().join(".minio.sys/multipart"));
            return keys.flat_map(|key| entries(key.path())).count();
        }
        let target = format!("/{BUCKET}?uploads");
        let reply = self.client.send("GET", &target, &[AUTH_HEADER], "");
        let reply = reply.expect("a list of uploads");
        assert_eq!(reply.status, 200, "{}", reply.text());
        reply.text().matches("<Upload>").count()
    }

    /// The URL of the service.
    #[must_use]
    pub fn url(&self) -> &str {
        self.client.url()
    }

    /// Configures a node to use the service.
    #[must_use]
    pub fn configure(&self, mut sandbox: Sandbox) -> Sandbox {
        self.configure_in_place(&mut sandbox);
        sandbox
    }

    pub fn configure_in_place(&self, sandbox: &mut Sandbox) {
        for (key, value) in [
            ("endpoint", self.url()),
            ("access_key_id", ACCESS_KEY),
            ("secret_access_key", SECRET_KEY),
        ] {
            sandbox.set("storage.s3", key, &format!("{value:?}"));
        }
    }

    /// The file in which s3s-fs stores an object.
    #[must_use]
    pub fn object_path(&self, key: &str) -> PathBuf {
        assert_eq!(self.implementation, S3Implementation::S3s);
        self.root().join(BUCKET).join(key)
    }

    /// Reads an object; returns an empty vector if it does not exist. Not available for MinIO.
    #[must_use]
    pub fn read(&self, key: &str) -> Vec<u8> {
        assert_ne!(self.implementation, S3Implementation::Minio);
        if self.implementation == S3Implementation::S3s {
            return fs::read(self.object_path(key)).unwrap_or_default();
        }
        let target = format!("/{BUCKET}/{key}");
        let reply = self.client.send("GET", &target, &[AUTH_HEADER], "");
        match reply {
            Ok(reply) if reply.status == 200 => reply.body,
            _ => Vec::new(),
        }
    }
}
