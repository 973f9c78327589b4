//! Errors of a bucket, with advice on what to check.

use std::error::Error;
use std::fmt;
use std::path::{Path, PathBuf};

use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use certificates::CertificateProblem;

use crate::Bucket;

/// The code that a service returns to a machine with a wrong clock.
const CLOCK_SKEW_CODE: &str = "RequestTimeTooSkewed";

/// The code for an access key that the service does not know. Some services also return it for one that has expired.
const UNKNOWN_KEY_CODE: &str = "InvalidAccessKeyId";
/// The codes for the token of temporary keys that have expired or were revoked.
const STALE_TOKEN_CODES: [&str; 4] = [
    "ExpiredToken",
    "InvalidToken",
    "InvalidTokenId",
    "TokenRefreshRequired",
];

/// The client library reads a credentials file only once.
const STALE_KEYS_ADVICE: &str = ": the keys come from the environment, an AWS profile or the machine's role. Variables \
    and credentials files are read only once, so restart this process after they have been renewed. For keys that \
    expire regularly, set credential_process in the profile instead";

const REQUEST_TIMEOUT: u16 = 408;
const CONTENT_TOO_LARGE: u16 = 413;
const TOO_MANY_REQUESTS: u16 = 429;

/// The reason why an object cannot be written or read.
#[derive(Debug, thiserror::Error)]
pub enum BucketError {
    #[error("cannot {action} {location}: {code}{message}{advice}")]
    Rejected {
        action: &'static str,
        location: String,
        status: u16,
        /// The service's own code, such as `NoSuchBucket`.
        code: String,
        message: String,
        advice: &'static str,
    },
    /// The response lacks S3's error document, so it is probably from a proxy.
    #[error("cannot {action} {location}: HTTP status {status}{}", status_advice(*.status))]
    Status {
        action: &'static str,
        location: String,
        status: u16,
    },
    #[error(
        "cannot list {location}: the service has cut the listing short, and gives no continuation token; it must \
         support ListObjectsV2"
    )]
    IncompleteListing { location: String },
    #[error("cannot {action} {location}: the service cannot be reached: {message}")]
    Unreachable {
        action: &'static str,
        location: String,
        message: String,
    },
    #[error("download of {location} was interrupted: {message}")]
    Interrupted { location: String, message: String },
    #[error("{}: {message}", .path.display())]
    File { path: PathBuf, message: String },
    #[error("the certificates of storage.s3 cannot be used: {0}")]
    Tls(String),
}

impl BucketError {
    /// Returns true if a retry cannot succeed until the configuration or the permissions change.
    #[must_use]
    pub fn is_permanent(&self) -> bool {
        // Shortly after startup, the clock may be corrected, or a role or `credential_process` may supply a new token.
        let may_pass = self.has_code(&[CLOCK_SKEW_CODE]) || self.has_code(&STALE_TOKEN_CODES);
        !may_pass && matches!(self, Self::Rejected { advice, .. } if !advice.is_empty())
    }

    /// Returns true if the service works but has refused this request, for example because of a quota or its size.
    #[must_use]
    pub fn refuses_this_request(&self) -> bool {
        let (Self::Rejected { status, .. } | Self::Status { status, .. }) = self else {
            return false;
        };
        // AWS reports a stalled upload with status 400.
        let is_outage = matches!(*status, REQUEST_TIMEOUT | TOO_MANY_REQUESTS)
            || self.has_code(&["RequestTimeout"]);
        (400..500).contains(status) && !is_outage
    }

    /// Returns true if no response has come from the service itself.
    #[must_use]
    pub fn is_unreachable(&self) -> bool {
        matches!(self, Self::Unreachable { .. } | Self::Status { .. })
    }

    pub(crate) fn has_code(&self, codes: &[&str]) -> bool {
        matches!(self, Self::Rejected { code, .. } if codes.contains(&code.as_str()))
    }
}

/// The advice for a service's error code.
fn advice(code: &str, has_configured_keys: bool) -> &'static str {
    let are_keys_stale = code == UNKNOWN_KEY_CODE || STALE_TOKEN_CODES.contains(&code);
    if are_keys_stale && !has_configured_keys {
        return STALE_KEYS_ADVICE;
    }

    match code {
        "NoSuchBucket" => ": create it, or set storage.s3.bucket",
        UNKNOWN_KEY_CODE => ": see storage.s3.access_key_id",
        "SignatureDoesNotMatch" => ": see storage.s3.secret_access_key",
        "AccessDenied" | "AllAccessDisabled" => {
            ": the access key needs permission to read, write, list and delete objects there; if the bucket policy \
             requires encryption, set storage.s3.sse"
        }
        "PermanentRedirect" | "AuthorizationHeaderMalformed" => ": see storage.s3.region",
        CLOCK_SKEW_CODE => ": the clock of this machine is wrong",
        _ => "",
    }
}

fn status_advice(status: u16) -> &'static str {
    match status {
        CONTENT_TOO_LARGE => ": a proxy in front of the service must accept larger request bodies",
        _ => ": check storage.s3, and any proxy in front of the service",
    }
}

impl Bucket {
    pub(crate) fn request_error<E>(
        &self,
        action: &'static str,
        key: &str,
        error: SdkError<E>,
    ) -> BucketError
    where
        E: ProvideErrorMetadata + Error + 'static,
    {
        let location = self.location(key);
        let status = error.raw_response().map(|response| response.status());
        match (status, error.code()) {
            (Some(status), Some(code)) => BucketError::Rejected {
                action,
                location,
                status: status.as_u16(),
                code: code.to_string(),
                message: error
                    .message()
                    .map(|message| format!(" ({message})"))
                    .unwrap_or_default(),
                advice: advice(code, self.has_configured_keys),
            },
            (Some(status), None) if !status.is_success() => BucketError::Status {
                action,
                location,
                status: status.as_u16(),
            },
            _ => BucketError::Unreachable {
                action,
                location,
                message: match CertificateProblem::find(&error) {
                    Some(problem) => explain_certificate(&problem),
                    None => format_with_causes(&error),
                },
            },
        }
    }
}

fn explain_certificate(problem: &CertificateProblem) -> String {
    let advice = match problem {
        CertificateProblem::Unsupported(reason) => return reason.to_string(),
        // The client library has no way to trust such a certificate.
        CertificateProblem::MarkedAsCa => {
            "issue it again with `openssl req -x509 -addext basicConstraints=CA:FALSE` or from a separate CA, and set \
             storage.s3.ca_path to the new certificate or that CA"
        }
        CertificateProblem::UnknownIssuer => "set storage.s3.ca_path to the certificate or its CA",
        CertificateProblem::Other(_) => "check storage.s3.endpoint, or replace the certificate",
    };
    format!("its certificate is not trusted: {problem}; {advice}")
}

/// The text of an error with its causes, which the library's own text leaves out.
fn format_with_causes(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let next = error.to_string();
        if !text.ends_with(&next) {
            text = format!("{text}: {next}");
        }
        cause = error.source();
    }
    text
}

pub fn file_error(path: &Path, error: impl fmt::Display) -> BucketError {
    BucketError::File {
        path: path.to_path_buf(),
        message: error.to_string(),
    }
}
