//! TLS between nodes.

use std::path::PathBuf;
use std::sync::Arc;

use certificates::{
    CertificateExpiry, ClientTlsFiles, PemContents, Reloadable, ServerTlsFiles, TlsError,
};
use rustls::{ClientConfig, ServerConfig};

use crate::config::Config;

/// The current TLS configuration for incoming and outgoing connections.
#[derive(Clone)]
pub struct PeerTls {
    /// The client configuration for HTTP/1.1; `http2` is the one for gRPC.
    pub http1: Arc<ClientConfig>,
    pub http2: Arc<ClientConfig>,
    /// `None` when this node serves without TLS.
    pub server: Option<Arc<ServerConfig>>,
    /// The expiry of this node's certificate, if it has one.
    pub expiry: CertificateExpiry,
}

/// A TLS configuration that is reloaded when one of its files changes.
pub type SharedTls = Arc<Reloadable<PeerTls>>;

struct TlsFiles {
    server: Option<ServerTlsFiles>,
    client: ClientTlsFiles,
}

/// Loads the configured certificate and key files.
///
/// # Errors
/// When a file cannot be used. The error includes its path.
pub fn load(config: &Config) -> Result<SharedTls, TlsError> {
    let optional_path = |text: &str| (!text.is_empty()).then(|| PathBuf::from(text));
    let server = &config.server;
    let files = TlsFiles {
        server: server.tls_enabled.then(|| ServerTlsFiles {
            certificates: server.tls_cert_path.clone().into(),
            key: server.tls_key_path.clone().into(),
            client_authorities: optional_path(&server.tls_client_ca_path),
        }),
        client: ClientTlsFiles {
            authorities: optional_path(&config.cluster.tls_ca_path),
        },
    };
    let server_paths = files.server.iter().flat_map(ServerTlsFiles::paths);
    let paths = server_paths.chain(files.client.paths()).collect();
    let reloadable = Reloadable::load(paths, move |content| files.build_tls(content))?;
    Ok(Arc::new(reloadable))
}

impl TlsFiles {
    fn build_tls(&self, content: &PemContents) -> Result<PeerTls, TlsError> {
        let server_files = self.server.as_ref();
        let client_identity = server_files
            .map(|files| files.client_identity(content))
            .transpose()?;
        let client = self.client.config(content, client_identity)?;
        let with_alpn = |protocol: &[u8]| {
            let mut client = client.clone();
            client.alpn_protocols = vec![protocol.to_vec()];
            Arc::new(client)
        };
        Ok(PeerTls {
            http1: with_alpn(b"http/1.1"),
            http2: with_alpn(b"h2"),
            server: server_files
                .map(|files| files.config(content))
                .transpose()?,
            expiry: server_files
                .map(|files| files.expiry(content))
                .unwrap_or_default(),
        })
    }
}

impl PeerTls {
    /// A warning if this node's certificate has expired.
    #[must_use]
    pub fn expiry_warning(&self) -> Option<String> {
        self.expiry.expired_message()
    }
}
