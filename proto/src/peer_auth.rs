//! Decides whether a caller is a node of the cluster. The ports of both programs ask this module.
//!
//! If the cluster has a secret, only the secret makes a peer, because the authority in `server.tls_client_ca_path` may
//! also sign the certificates of clients. Without a secret, every certificate of that authority does. With neither,
//! only its address tells a peer from a stranger.

mod addresses;

use std::net::IpAddr;

use subtle::ConstantTimeEq;

pub use self::addresses::NodeAddresses;
use crate::config::SecuritySettings;

/// What a node requires of its peers.
#[derive(Debug, Clone, Default)]
pub struct PeerAuth {
    /// Empty if the cluster has no secret.
    pub secret: String,
    pub security: SecuritySettings,
    /// The node serves other machines without credentials, so a check of addresses would protect nothing.
    pub is_open: bool,
    pub addresses: NodeAddresses,
}

/// What a caller has presented.
#[derive(Debug, Clone, Copy, Default)]
pub struct PeerCredentials<'a> {
    pub secret: Option<&'a [u8]>,
    /// The handshake has verified a certificate against `server.tls_client_ca_path`.
    pub has_certificate: bool,
    /// Where the connection comes from; `None` unless it uses TCP.
    pub address: Option<IpAddr>,
}

/// Why a caller may act as a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerTrust {
    /// It has proved that it is one.
    Authenticated,
    /// The node asks for no proof, and has checked at most the caller's address.
    Unchecked,
}

/// Why a caller may not act as a peer. The text follows the name of the caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PeerRefusal {
    #[error("sent a different cluster.secret: it must be the same on all nodes")]
    WrongSecret,
    #[error(
        "presented no certificate: without cluster.secret, a node needs one that an authority in \
         server.tls_client_ca_path has signed"
    )]
    NoCertificate,
    #[error("cannot prove that it is a node: with auth.enabled, set cluster.secret on all nodes")]
    NoProofConfigured,
    #[error(
        "does not have the address of a listed peer or of a member: without cluster.secret, nodes know each other \
         by their addresses. Add a new or moved node with `hyperbytedb cluster add-node`. Behind NAT or a proxy, set \
         the same cluster.secret on all nodes"
    )]
    UnknownAddress,
}

impl PeerAuth {
    /// Prepares [`PeerAuth::admit`] for a caller, if its address decides. `nodes` returns the `host:port` of each
    /// program that this node knows in its cluster, including its own.
    pub async fn look_up(&self, caller: Option<IpAddr>, nodes: impl FnOnce() -> Vec<String>) {
        let has_proof = !self.secret.is_empty() || self.security.has_client_ca;
        if has_proof || self.is_open {
            return;
        }

        if let Some(caller) = caller.filter(|caller| !caller.is_loopback()) {
            let nodes = nodes();
            self.addresses.update(caller, &nodes).await;
        }
    }

    /// Decides whether a caller may act as a peer. Call [`PeerAuth::look_up`] first.
    ///
    /// # Errors
    /// The proof that the caller lacks.
    pub fn admit(&self, caller: PeerCredentials<'_>) -> Result<PeerTrust, PeerRefusal> {
        if !self.secret.is_empty() {
            if !secrets_match(caller.secret.unwrap_or_default(), self.secret.as_bytes()) {
                return Err(PeerRefusal::WrongSecret);
            }
            return Ok(PeerTrust::Authenticated);
        }

        if self.security.has_client_ca {
            if !caller.has_certificate {
                return Err(PeerRefusal::NoCertificate);
            }
            return Ok(PeerTrust::Authenticated);
        }

        // A peer writes without a user, which would be a way around authentication.
        if self.security.auth_enabled {
            return Err(PeerRefusal::NoProofConfigured);
        }

        let is_node = |address| self.addresses.contains(address);
        if self.is_open || caller.address.is_some_and(is_node) {
            return Ok(PeerTrust::Unchecked);
        }
        Err(PeerRefusal::UnknownAddress)
    }
}

/// Compares two secrets in constant time, so that timing does not reveal where they differ.
#[must_use]
pub fn secrets_match(provided: &[u8], expected: &[u8]) -> bool {
    provided.ct_eq(expected).into()
}

#[cfg(test)]
mod tests {
    use super::PeerRefusal::{NoCertificate, NoProofConfigured, UnknownAddress, WrongSecret};
    use super::PeerTrust::{Authenticated, Unchecked};
    use super::*;

    /// The verdicts on callers with nothing, a certificate, the secret, and both.
    fn verdicts(secret: &str, security: SecuritySettings) -> Vec<Result<PeerTrust, PeerRefusal>> {
        let auth = PeerAuth {
            secret: secret.to_string(),
            security,
            is_open: true,
            ..PeerAuth::default()
        };
        let mut verdicts = Vec::new();
        for secret in [None, Some(&b"shared"[..])] {
            for has_certificate in [false, true] {
                verdicts.push(auth.admit(PeerCredentials {
                    secret,
                    has_certificate,
                    address: None,
                }));
            }
        }
        verdicts
    }

    #[test]
    fn secret_alone_makes_a_peer_if_there_is_one_and_otherwise_a_certificate_does() {
        for auth_enabled in [false, true] {
            let without_ca = SecuritySettings {
                auth_enabled,
                tls_enabled: true,
                has_client_ca: false,
            };
            let with_ca = SecuritySettings {
                has_client_ca: true,
                ..without_ca
            };

            let by_secret = [
                Err(WrongSecret),
                Err(WrongSecret),
                Ok(Authenticated),
                Ok(Authenticated),
            ];
            assert_eq!(verdicts("shared", without_ca), by_secret);
            assert_eq!(verdicts("shared", with_ca), by_secret);

            let by_certificate = [Err(NoCertificate), Ok(Authenticated)].repeat(2);
            assert_eq!(verdicts("", with_ca), by_certificate);

            let without_proof = if auth_enabled {
                Err(NoProofConfigured)
            } else {
                Ok(Unchecked)
            };
            assert_eq!(verdicts("", without_ca), [without_proof; 4]);
        }
    }

    #[tokio::test]
    async fn address_makes_a_peer_only_where_no_proof_is_configured() {
        let verdict = async |secret: &str, address: &str| {
            let auth = PeerAuth {
                secret: secret.to_string(),
                ..PeerAuth::default()
            };
            let address = address.parse().ok();
            auth.look_up(address, || vec!["192.0.2.1:8086".to_string()])
                .await;
            auth.admit(PeerCredentials {
                address,
                ..PeerCredentials::default()
            })
        };

        assert_eq!(verdict("", "192.0.2.1").await, Ok(Unchecked));
        assert_eq!(verdict("", "127.0.0.2").await, Ok(Unchecked));
        assert_eq!(verdict("", "192.0.2.2").await, Err(UnknownAddress));
        assert_eq!(verdict("", "").await, Err(UnknownAddress));
        assert_eq!(verdict("shared", "192.0.2.1").await, Err(WrongSecret));
    }

    #[test]
    fn secret_that_is_shorter_longer_or_different_does_not_match() {
        for provided in ["", "share", "shared!", "Shared", "sharee"] {
            assert!(!secrets_match(provided.as_bytes(), b"shared"), "{provided}");
        }
        assert!(secrets_match(b"shared", b"shared"));
    }
}
