//! A client for an S3-compatible bucket, with the few operations needed to store files.
//!
//! This is the only crate that uses the client library. Optional checksums are not sent by default, since many services
//! other than AWS refuse them; readers verify the contents with their own checksums.

mod error;
mod upload;

use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::{Duration, SystemTime};

use aws_config::BehaviorVersion;
use aws_config::meta::region::RegionProviderChain;
use aws_sdk_s3::Client;
use aws_sdk_s3::config::retry::RetryConfig;
use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::config::{
    Credentials, Region, RequestChecksumCalculation, ResponseChecksumValidation, SharedHttpClient,
    StalledStreamProtectionConfig,
};
use aws_sdk_s3::error::ProvideErrorMetadata;
use aws_sdk_s3::operation::list_objects_v2::ListObjectsV2Output;
use aws_sdk_s3::primitives::ByteStream;
use aws_sdk_s3::types::{BucketVersioningStatus, ChecksumAlgorithm, ServerSideEncryption};
use aws_smithy_http_client::tls::rustls_provider::CryptoMode;
use aws_smithy_http_client::tls::{Provider, TlsContext, TrustStore};
use bytes::Bytes;

pub use error::BucketError;
pub use upload::MAX_SINGLE_PUT_BYTES;

type Result<T> = std::result::Result<T, BucketError>;
/// A pending call. It is boxed, so that the client library is compiled in this crate and not again in each crate that
/// awaits it.
pub type BucketFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T>> + Send + 'a>>;

const NOT_FOUND: u16 = 404;
const MAX_ATTEMPTS: u32 = 4;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// The location of a bucket, and the credentials.
#[derive(Debug, Clone, Default)]
pub struct BucketSettings {
    pub bucket: String,
    /// The prefix of all keys.
    pub prefix: String,
    /// If empty, the region comes from the environment or a profile, and defaults to `us-east-1`.
    pub region: String,
    /// The URL of a service other than AWS.
    pub endpoint: String,
    pub addressing: AddressingStyle,
    /// Whether to send optional checksums: buckets with locked objects require them, and many services other than AWS
    /// refuse them.
    pub send_checksums: bool,
    /// The encryption of stored objects: `AES256` or `aws:kms`. If empty, the bucket's default.
    pub encryption: String,
    /// The key for `aws:kms`. If empty, the account's default key.
    pub kms_key_id: String,
    /// If this and the secret key are empty, credentials come from the environment, a profile or the instance role.
    pub access_key_id: String,
    pub secret_access_key: String,
    /// A PEM file with the CA certificate of the endpoint, trusted in addition to the system's CAs.
    pub ca_path: Option<PathBuf>,
    /// The timeout of a single request attempt.
    pub timeout: Duration,
}

/// The position of the bucket's name in a URL.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AddressingStyle {
    /// In the host name for AWS, in the path for others.
    #[default]
    Auto,
    VirtualHost,
    Path,
}

/// An object below the prefix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectInfo {
    pub key: String,
    pub bytes: u64,
    /// `None` if the service does not say.
    pub modified: Option<SystemTime>,
}

/// A connection to a bucket. Cheap to clone. All keys are relative to its prefix.
#[derive(Debug, Clone)]
pub struct Bucket {
    client: Client,
    bucket: String,
    prefix: String,
    /// The maximum time without data during a response.
    idle_timeout: Duration,
    /// The checksum of the parts of a multipart upload; `None` if optional checksums are off.
    part_checksum: Option<ChecksumAlgorithm>,
    encryption: Option<ServerSideEncryption>,
    kms_key_id: Option<String>,
    /// False if the client library has found the keys, in the environment, a profile or the machine's role.
    has_configured_keys: bool,
}

impl Bucket {
    /// Creates a client, without contacting the service yet.
    ///
    /// # Errors
    /// When the TLS settings are invalid.
    pub fn open(settings: &BucketSettings) -> BucketFuture<'_, Self> {
        Box::pin(async move {
            let http = http_client(settings.ca_path.as_deref())?;
            let region = region(settings).await;
            let timeouts = TimeoutConfig::builder()
                .connect_timeout(CONNECT_TIMEOUT)
                .operation_attempt_timeout(settings.timeout)
                .build();
            let mut config = match settings.access_key_id.as_str() {
                "" => {
                    let loader = aws_config::defaults(BehaviorVersion::latest())
                        .http_client(http.clone())
                        .region(region.clone());
                    aws_sdk_s3::config::Builder::from(&loader.load().await)
                }
                id => {
                    let secret = settings.secret_access_key.as_str();
                    let credentials = Credentials::new(id, secret, None, None, "configuration");
                    aws_sdk_s3::Config::builder()
                        .behavior_version(BehaviorVersion::latest())
                        .credentials_provider(credentials)
                }
            };
            config = config
                .region(region)
                .http_client(http)
                .retry_config(RetryConfig::standard().with_max_attempts(MAX_ATTEMPTS))
                .timeout_config(timeouts)
                .stalled_stream_protection(StalledStreamProtectionConfig::disabled())
                .request_checksum_calculation(if settings.send_checksums {
                    RequestChecksumCalculation::WhenSupported
                } else {
                    RequestChecksumCalculation::WhenRequired
                })
                .response_checksum_validation(ResponseChecksumValidation::WhenRequired);
            if !settings.endpoint.is_empty() {
                config = config.endpoint_url(&settings.endpoint);
            }
            config = config.force_path_style(match settings.addressing {
                AddressingStyle::Auto => !settings.endpoint.is_empty(),
                AddressingStyle::VirtualHost => false,
                AddressingStyle::Path => true,
            });
            let non_empty = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
            Ok(Self {
                client: Client::from_conf(config.build()),
                bucket: settings.bucket.clone(),
                prefix: settings.prefix.clone(),
                idle_timeout: settings.timeout,
                part_checksum: settings.send_checksums.then_some(ChecksumAlgorithm::Crc32),
                encryption: non_empty(&settings.encryption).map(|name| name.as_str().into()),
                kms_key_id: non_empty(&settings.kms_key_id),
                has_configured_keys: !settings.access_key_id.is_empty(),
            })
        })
    }

    fn full_key(&self, key: &str) -> String {
        format!("{}{key}", self.prefix)
    }

    /// The `s3://` URL of a key, for use in messages.
    #[must_use]
    pub fn location(&self, key: &str) -> String {
        format!("s3://{}/{}", self.bucket, self.full_key(key))
    }

    /// Reads an object; `None` if it does not exist.
    ///
    /// # Errors
    /// When the service refuses the request, cannot be reached, or the response is interrupted.
    pub fn get<'a>(&'a self, key: &'a str) -> BucketFuture<'a, Option<Vec<u8>>> {
        Box::pin(retry_if_interrupted(move || self.get_once(key)))
    }

    async fn get_once(&self, key: &str) -> Result<Option<Vec<u8>>> {
        let request = self.client.get_object().bucket(&self.bucket);
        let mut body = match request.key(self.full_key(key)).send().await {
            Ok(response) => response.body,
            Err(error) => {
                let service_error = error.as_service_error();
                return if service_error.is_some_and(|error| error.is_no_such_key()) {
                    Ok(None)
                } else {
                    Err(self.request_error("read", key, error))
                };
            }
        };
        let mut object = Vec::new();
        while let Some(bytes) = self.next_chunk(key, &mut body).await? {
            object.extend_from_slice(&bytes);
        }
        Ok(Some(object))
    }

    /// The length of an object in bytes; `None` if it does not exist.
    ///
    /// # Errors
    /// When the service refuses the request or cannot be reached.
    pub fn length<'a>(&'a self, key: &'a str) -> BucketFuture<'a, Option<u64>> {
        Box::pin(async move {
            let request = self.client.head_object().bucket(&self.bucket);
            match request.key(self.full_key(key)).send().await {
                Ok(object) => Ok(object
                    .content_length()
                    .and_then(|bytes| bytes.try_into().ok())),
                // The response has no body, and so no error code.
                Err(error)
                    if error
                        .raw_response()
                        .is_some_and(|response| response.status().as_u16() == NOT_FOUND) =>
                {
                    Ok(None)
                }
                Err(error) => Err(self.request_error("read", key, error)),
            }
        })
    }

    /// Reads a range of bytes of an object.
    ///
    /// # Errors
    /// When the object is too short, the service refuses the request, cannot be reached, or the response is
    /// interrupted.
    pub fn get_range<'a>(
        &'a self,
        key: &'a str,
        offset: u64,
        length: u64,
    ) -> BucketFuture<'a, Vec<u8>> {
        Box::pin(retry_if_interrupted(move || {
            self.get_range_once(key, offset, length)
        }))
    }

    async fn get_range_once(&self, key: &str, offset: u64, length: u64) -> Result<Vec<u8>> {
        let request = self.client.get_object().bucket(&self.bucket);
        let range = format!("bytes={offset}-{}", offset + length - 1);
        let response = request.key(self.full_key(key)).range(range).send().await;
        let mut body = response
            .map_err(|error| self.request_error("read", key, error))?
            .body;
        let mut data = Vec::new();
        while let Some(bytes) = self.next_chunk(key, &mut body).await? {
            data.extend_from_slice(&bytes);
        }
        if data.len() as u64 == length {
            Ok(data)
        } else {
            Err(BucketError::Interrupted {
                location: self.location(key),
                message: format!("received {} of {length} bytes", data.len()),
            })
        }
    }

    /// The next bytes of an object; `None` at its end.
    async fn next_chunk(&self, key: &str, body: &mut ByteStream) -> Result<Option<Bytes>> {
        let interrupted = |message: String| BucketError::Interrupted {
            location: self.location(key),
            message,
        };
        match tokio::time::timeout(self.idle_timeout, body.next()).await {
            Ok(next) => next
                .transpose()
                .map_err(|error| interrupted(error.to_string())),
            Err(_) => Err(interrupted(format!(
                "no data received for {:?}",
                self.idle_timeout
            ))),
        }
    }

    /// All objects whose keys have this prefix.
    ///
    /// # Errors
    /// When the service refuses the request or cannot be reached.
    pub fn list<'a>(&'a self, prefix: &'a str) -> BucketFuture<'a, Vec<ObjectInfo>> {
        Box::pin(async move {
            let mut objects = Vec::new();
            let add_page = |page: &ListObjectsV2Output| {
                for object in page.contents() {
                    let key = object.key().and_then(|key| key.strip_prefix(&self.prefix));
                    objects.extend(key.map(|key| ObjectInfo {
                        key: key.to_string(),
                        bytes: u64::try_from(object.size().unwrap_or(0)).unwrap_or(0),
                        modified: (object.last_modified()).and_then(|time| (*time).try_into().ok()),
                    }));
                }
            };
            self.list_pages(prefix, None, add_page).await?;
            Ok(objects)
        })
    }

    /// The distinct names that follow a prefix and end at a slash. The prefix is empty or ends with a slash.
    ///
    /// # Errors
    /// When the service refuses the request or cannot be reached.
    pub fn list_directories<'a>(&'a self, prefix: &'a str) -> BucketFuture<'a, Vec<String>> {
        Box::pin(async move {
            let mut names = Vec::new();
            let parent = self.full_key(prefix);
            let add_page = |page: &ListObjectsV2Output| {
                names.extend(page.common_prefixes().iter().filter_map(|entry| {
                    let name = entry.prefix()?.strip_prefix(&parent)?;
                    Some(name.strip_suffix('/')?.to_string())
                }));
            };
            self.list_pages(prefix, Some("/"), add_page).await?;
            Ok(names)
        })
    }

    async fn list_pages(
        &self,
        prefix: &str,
        delimiter: Option<&str>,
        mut visit: impl FnMut(&ListObjectsV2Output),
    ) -> Result<()> {
        let mut next_token = None;
        loop {
            let request = self.client.list_objects_v2().bucket(&self.bucket);
            let request = request
                .prefix(self.full_key(prefix))
                .set_delimiter(delimiter.map(str::to_string));
            let page = request.set_continuation_token(next_token).send().await;
            let page = page.map_err(|error| self.request_error("list", prefix, error))?;
            visit(&page);
            // Some services return an empty token at the end.
            let token = page.next_continuation_token();
            next_token = token.filter(|token| !token.is_empty()).map(str::to_string);
            match (&next_token, page.is_truncated()) {
                (Some(_), _) => {}
                // Callers take an object that is not listed for lost.
                (None, Some(true)) => {
                    let location = self.location(prefix);
                    return Err(BucketError::IncompleteListing { location });
                }
                (None, _) => return Ok(()),
            }
        }
    }

    /// Returns true if the bucket keeps removed and replaced objects as older versions.
    ///
    /// # Errors
    /// When the service refuses the request or cannot be reached.
    pub fn is_versioning_enabled(&self) -> BucketFuture<'_, bool> {
        Box::pin(async move {
            let request = self.client.get_bucket_versioning().bucket(&self.bucket);
            let response = request.send().await;
            let response = response
                .map_err(|error| self.request_error("read the versioning status of", "", error))?;
            Ok(response.status() == Some(&BucketVersioningStatus::Enabled))
        })
    }

    /// Removes an object. It is not an error if the object does not exist.
    ///
    /// # Errors
    /// When the service refuses the request or cannot be reached.
    pub fn delete<'a>(&'a self, key: &'a str) -> BucketFuture<'a, ()> {
        Box::pin(async move {
            let request = self.client.delete_object().bucket(&self.bucket);
            match request.key(self.full_key(key)).send().await {
                Ok(_) => Ok(()),
                // Google Cloud Storage returns this for a missing object.
                Err(error) if error.code() == Some("NoSuchKey") => Ok(()),
                Err(error) => Err(self.request_error("remove", key, error)),
            }
        })
    }
}

/// Returns the configured region, or else the region from this machine's AWS settings.
async fn region(settings: &BucketSettings) -> Region {
    const DEFAULT_REGION: &str = "us-east-1";
    let env_var = |name: &str| std::env::var(name).ok().filter(|region| !region.is_empty());
    match settings.region.as_str() {
        // For other services, the machine's own AWS region has no meaning.
        "" if !settings.endpoint.is_empty() => {
            let from_env = env_var("AWS_REGION").or_else(|| env_var("AWS_DEFAULT_REGION"));
            Region::new(from_env.unwrap_or_else(|| DEFAULT_REGION.to_string()))
        }
        "" => {
            let provider = RegionProviderChain::default_provider().or_else(DEFAULT_REGION);
            provider
                .region()
                .await
                .unwrap_or(Region::from_static(DEFAULT_REGION))
        }
        region => Region::new(region.to_string()),
    }
}

/// Retries a request if the response is interrupted. The library itself only retries until a response begins.
async fn retry_if_interrupted<T, F>(request: impl Fn() -> F) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let mut attempts = 1;
    loop {
        match request().await {
            Err(BucketError::Interrupted { .. }) if attempts < MAX_ATTEMPTS => attempts += 1,
            result => return result,
        }
    }
}

fn http_client(ca_path: Option<&Path>) -> Result<SharedHttpClient> {
    let mut store = TrustStore::default();
    if let Some(path) = ca_path {
        let pem = certificates::read_checked_authorities(path)
            .map_err(|error| BucketError::Tls(error.to_string()))?;
        store = store.with_pem_certificate(pem);
    }
    let context = TlsContext::builder().with_trust_store(store).build();
    let context = context.map_err(|error| BucketError::Tls(error.to_string()))?;
    Ok(aws_smithy_http_client::Builder::new()
        .tls_provider(Provider::Rustls(CryptoMode::Ring))
        .tls_context(context)
        .build_https())
}
