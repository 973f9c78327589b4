//! A test CA that issues certificates with openssl, and a client that trusts it.

use std::fs;
use std::io;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::raw::{RawConnection, RawReply};
use crate::{environment, tools};

/// A certificate authority.
#[derive(Debug, Clone)]
pub struct CertificateAuthority {
    pub certificate: PathBuf,
    key: PathBuf,
}

/// A certificate with its chain and its private key.
#[derive(Debug, Clone)]
pub struct CertifiedKey {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// The supported types of server keys, with the openssl arguments that generate them.
pub const KEY_KINDS: [(&str, &[&str]); 5] = [
    ("rsa-pkcs1", &["genrsa", "-traditional", "2048"]),
    ("rsa-pkcs8", &["genpkey", "-quiet", "-algorithm", "RSA"]),
    (
        "ec-sec1",
        &["ecparam", "-name", "prime256v1", "-genkey", "-noout"],
    ),
    (
        "ec-pkcs8",
        &[
            "genpkey",
            "-quiet",
            "-algorithm",
            "EC",
            "-pkeyopt",
            "ec_paramgen_curve:P-384",
        ],
    ),
    ("ed25519", &["genpkey", "-quiet", "-algorithm", "ED25519"]),
];

/// The key type that is fastest to generate.
pub const FASTEST_KEY_KIND: &[&str] = KEY_KINDS[2].1;

fn openssl(arguments: &[&str]) -> String {
    tools::run(environment::command("openssl").args(arguments))
}

fn path_str(path: &Path) -> &str {
    path.to_str().expect("a UTF-8 path")
}

/// Writes a new key to a file.
pub fn generate_key(path: &Path, kind: &[&str]) {
    // Standard error only contains progress and warnings.
    let output = environment::command("openssl").args(kind).output();
    let output = output.expect("openssl");
    assert!(output.status.success(), "openssl {kind:?}");
    fs::write(path, output.stdout).expect("a key file");
}

impl CertificateAuthority {
    /// Creates a self-signed CA.
    #[must_use]
    pub fn new(directory: &Path, name: &str) -> Self {
        let authority = Self {
            certificate: directory.join(format!("{name}.pem")),
            key: directory.join(format!("{name}.key")),
        };
        generate_key(&authority.key, FASTEST_KEY_KIND);
        let subject = format!("/CN={name}");
        openssl(&[
            "req",
            "-x509",
            "-new",
            "-key",
            path_str(&authority.key),
            "-subj",
            &subject,
            // Python rejects an authority without this since version 3.13.
            "-addext",
            "keyUsage=critical,keyCertSign,cRLSign",
            "-days",
            "2",
            "-out",
            path_str(&authority.certificate),
        ]);
        authority
    }

    /// Creates an intermediate CA. Its file contains only its own certificate.
    #[must_use]
    pub fn intermediate(&self, directory: &Path, name: &str) -> Self {
        let signed = self.sign(
            directory,
            name,
            FASTEST_KEY_KIND,
            "basicConstraints=critical,CA:TRUE",
        );
        Self {
            certificate: signed.certificate,
            key: signed.key,
        }
    }

    /// Creates a certificate for 127.0.0.1, usable by servers and clients.
    #[must_use]
    pub fn issue(&self, directory: &Path, name: &str, kind: &[&str]) -> CertifiedKey {
        self.sign(
            directory,
            name,
            kind,
            "subjectAltName=IP:127.0.0.1,DNS:localhost",
        )
    }

    /// Creates a certificate with an extension in openssl's notation.
    #[must_use]
    pub fn sign(
        &self,
        directory: &Path,
        name: &str,
        kind: &[&str],
        extension: &str,
    ) -> CertifiedKey {
        let path_for = |suffix: &str| directory.join(format!("{name}.{suffix}"));
        let pair = CertifiedKey {
            certificate: path_for("pem"),
            key: path_for("key"),
        };
        generate_key(&pair.key, kind);
        let (request, extensions) = (path_for("csr"), path_for("ext"));
        fs::write(&extensions, extension).expect("a file of extensions");
        let subject = format!("/CN={name}");
        openssl(&[
            "req",
            "-new",
            "-key",
            path_str(&pair.key),
            "-subj",
            &subject,
            "-out",
            path_str(&request),
        ]);
        openssl(&[
            "x509",
            "-req",
            "-in",
            path_str(&request),
            "-CA",
            path_str(&self.certificate),
            "-CAkey",
            path_str(&self.key),
            "-CAcreateserial",
            "-days",
            "2",
            "-extfile",
            path_str(&extensions),
            "-out",
            path_str(&pair.certificate),
        ]);
        pair
    }
}

impl CertifiedKey {
    /// The certificate in DER form.
    #[must_use]
    pub fn der(&self) -> Vec<u8> {
        let certificate = CertificateDer::from_pem_file(&self.certificate).expect("a certificate");
        certificate.to_vec()
    }
}

/// A self-signed certificate that names no host address. All nodes of a cluster share it.
#[derive(Debug)]
pub struct SelfSignedCert {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

impl SelfSignedCert {
    #[must_use]
    pub fn new(directory: &Path) -> Self {
        let certificate = Self {
            certificate: directory.join("shared.pem"),
            key: directory.join("shared.key"),
        };
        certificate.renew();
        certificate
    }

    /// Replaces certificate and key. The new certificate is valid even if a clock is wrong by up to two days.
    pub fn renew(&self) {
        let directory = self.certificate.with_file_name("renewed");
        fs::create_dir_all(&directory).expect("a directory");
        let [certificate, key] = ["certificate", "key"].map(|name| directory.join(name));
        tools::run(
            environment::command("openssl")
                .env("LD_PRELOAD", tools::faketime())
                .env("FAKETIME", "-2d")
                .args(["req", "-x509", "-newkey", "ec", "-nodes"])
                .args(["-pkeyopt", "ec_paramgen_curve:P-256"])
                .args(["-days", "4", "-subj", "/CN=hyperbytedb"])
                .arg("-keyout")
                .arg(&key)
                .arg("-out")
                .arg(&certificate),
        );
        fs::rename(key, &self.key).expect("a new key");
        fs::rename(certificate, &self.certificate).expect("a new certificate");
    }
}

/// A client for a single server.
#[derive(Debug, Clone)]
pub struct HttpsClient {
    address: String,
    config: Arc<ClientConfig>,
}

/// A TLS connection to the server.
pub type HttpsConnection = StreamOwned<ClientConnection, TcpStream>;

impl HttpsClient {
    /// Creates a client that trusts `authority` and presents the certificate `client_cert`, if given. The client never
    /// resumes a session, so each connection performs a full handshake.
    #[must_use]
    pub fn new(
        address: &str,
        authority: &CertificateAuthority,
        client_cert: Option<&CertifiedKey>,
    ) -> Self {
        let mut roots = RootCertStore::empty();
        let root = CertificateDer::from_pem_file(&authority.certificate).expect("a certificate");
        roots.add(root).expect("an authority");
        let builder = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("versions of TLS")
            .with_root_certificates(roots);
        let mut config = match client_cert {
            None => builder.with_no_client_auth(),
            Some(client_cert) => {
                let chain = CertificateDer::pem_file_iter(&client_cert.certificate)
                    .expect("certificates")
                    .collect::<Result<_, _>>()
                    .expect("certificates");
                let key = PrivateKeyDer::from_pem_file(&client_cert.key).expect("a key");
                let config = builder.with_client_auth_cert(chain, key);
                config.expect("a certificate and its key")
            }
        };
        config.resumption = rustls::client::Resumption::disabled();
        Self {
            address: address.to_string(),
            config: Arc::new(config),
        }
    }

    /// Sends a request over a new connection and reads the response.
    ///
    /// # Errors
    /// When there is no response.
    pub fn send(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &str,
    ) -> io::Result<RawReply> {
        let (mut connection, _) = self.connect()?;
        let mut request = format!(
            "{method} {target} HTTP/1.1\r\nHost: test\r\nContent-Length: {}\r\n",
            body.len()
        );
        for (name, value) in headers {
            request.push_str(&format!("{name}: {value}\r\n"));
        }
        connection.send(format!("{request}\r\n{body}").as_bytes())?;
        connection.read_reply()
    }

    /// Opens a connection and completes the handshake. Also returns the server's certificate in DER form.
    ///
    /// # Errors
    /// When the server refuses the connection or the handshake fails.
    pub fn connect(&self) -> io::Result<(RawConnection<HttpsConnection>, Vec<u8>)> {
        let name = ServerName::try_from("127.0.0.1").expect("a name");
        let session = ClientConnection::new(self.config.clone(), name).expect("a session");
        let socket = TcpStream::connect(&self.address)?;
        socket.set_nodelay(true)?;
        let mut stream = StreamOwned::new(session, socket);
        while stream.conn.is_handshaking() {
            stream.conn.complete_io(&mut stream.sock)?;
        }
        let chain = stream.conn.peer_certificates().unwrap_or_default();
        let certificate = chain.first().map(|certificate| certificate.to_vec());
        Ok((RawConnection::new(stream), certificate.unwrap_or_default()))
    }
}

#[expect(deprecated, reason = "the programs use ring too")]
pub(crate) fn crypto_provider() -> Arc<CryptoProvider> {
    ring::default_provider().into()
}
