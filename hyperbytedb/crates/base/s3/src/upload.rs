//! Writes and copies objects: small files as a whole, large ones in parts. A retry only sends the missing parts.
//!
//! With checksums on, AWS requires that `CreateMultipartUpload` names the algorithm, that every `UploadPart` uses the
//! same one, and that `CompleteMultipartUpload` repeats the checksum of each part.

use std::path::Path;
use std::time::Duration;

use aws_sdk_s3::config::http::HttpRequest;
use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::error::ProvideErrorMetadata;
use aws_sdk_s3::operation::put_object::builders::PutObjectFluentBuilder;
use aws_sdk_s3::primitives::{ByteStream, Length};
use aws_sdk_s3::types::{CompletedMultipartUpload, CompletedPart};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::error::file_error;
use crate::{Bucket, BucketFuture, Result};

/// The size of every part of a large file except the last; some services require equal parts.
const PART_BYTES: u64 = 8 << 20;
/// Files up to this size are sent as a whole.
pub const MAX_SINGLE_PUT_BYTES: u64 = 2 * PART_BYTES;
/// The minimum throughput of each concurrent transfer; a slower connection is treated as broken.
const MIN_BYTES_PER_SECOND: u64 = 16 << 10;
/// The errors for an upload that can never be completed, for example because it began with other checksum settings.
const UNUSABLE_UPLOAD_CODES: [&str; 4] = [
    "InvalidArgument",
    "InvalidPart",
    "InvalidRequest",
    "NoSuchUpload",
];

/// The errors of a conditional write whose object exists or is being written.
const CONFLICT_CODES: [&str; 2] = ["PreconditionFailed", "ConditionalRequestConflict"];

/// The characters that are encoded in the source of a copy. The service decodes it, and keys contain percent signs.
const ENCODED_IN_SOURCE: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'/')
    .remove(b'-')
    .remove(b'_')
    .remove(b'.')
    .remove(b'~');

/// A large file whose upload has begun.
struct MultipartUpload {
    id: String,
    /// The completed parts, by number.
    parts: Vec<CompletedPart>,
}

/// The SDK sends no length with a `PUT` or `POST` that has no body, and some services answer that with 411.
fn declare_empty_body(request: &mut HttpRequest) {
    request.headers_mut().insert("content-length", "0");
}

impl Bucket {
    /// Writes an object completely or not at all.
    ///
    /// # Errors
    /// When the service refuses the request or cannot be reached.
    pub fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> BucketFuture<'a, ()> {
        let length = bytes.len() as u64;
        Box::pin(async move { self.put_single(key, bytes.into(), length).await })
    }

    /// Writes an object unless one with other content exists. Returns false in that case.
    ///
    /// # Errors
    /// When the service refuses the request or cannot be reached.
    pub fn put_if_absent<'a>(&'a self, key: &'a str, bytes: &'a [u8]) -> BucketFuture<'a, bool> {
        Box::pin(async move {
            let request = self.put_request(key, bytes.to_vec().into());
            let request = request.if_none_match("*");
            match self.send_put(key, request, bytes.len() as u64).await {
                // If the response to a successful attempt is lost, the retry conflicts with that attempt.
                // That attempt may even be still in flight.
                Err(error) if error.has_code(&CONFLICT_CODES) => {
                    let existing = self.get(key).await?;
                    existing.map(|existing| existing == bytes).ok_or(error)
                }
                result => result.map(|()| true),
            }
        })
    }

    /// Has the service copy an object of `bytes` bytes to another key, without a download.
    ///
    /// # Errors
    /// When the source does not exist, or the service refuses the request or cannot be reached.
    pub fn copy<'a>(&'a self, from: &'a str, to: &'a str, bytes: u64) -> BucketFuture<'a, ()> {
        Box::pin(async move {
            let source = format!("{}/{}", self.bucket, self.full_key(from));
            // A copy does not inherit the encryption of its source.
            self.client
                .copy_object()
                .copy_source(utf8_percent_encode(&source, ENCODED_IN_SOURCE).to_string())
                .bucket(&self.bucket)
                .key(self.full_key(to))
                .set_server_side_encryption(self.encryption.clone())
                .set_ssekms_key_id(self.kms_key_id.clone())
                .customize()
                .mutate_request(declare_empty_body)
                .config_override(self.timeout_for_size(bytes))
                .send()
                .await
                .map(|_| ())
                .map_err(|error| self.request_error("copy an object to", to, error))
        })
    }

    async fn put_single(&self, key: &str, body: ByteStream, bytes: u64) -> Result<()> {
        self.send_put(key, self.put_request(key, body), bytes).await
    }

    fn put_request(&self, key: &str, body: ByteStream) -> PutObjectFluentBuilder {
        let request = self.client.put_object().bucket(&self.bucket);
        request
            .set_server_side_encryption(self.encryption.clone())
            .set_ssekms_key_id(self.kms_key_id.clone())
            .key(self.full_key(key))
            .body(body)
    }

    async fn send_put(&self, key: &str, request: PutObjectFluentBuilder, bytes: u64) -> Result<()> {
        let operation = request.customize();
        let result = operation
            .config_override(self.timeout_for_size(bytes))
            .send()
            .await;
        result
            .map(|_| ())
            .map_err(|error| self.request_error("write", key, error))
    }

    /// Extends the time limit for slow connections according to the number of bytes.
    fn timeout_for_size(&self, bytes: u64) -> aws_sdk_s3::config::Builder {
        let timeout = self.idle_timeout + Duration::from_secs(bytes / MIN_BYTES_PER_SECOND);
        let timeouts = TimeoutConfig::builder().operation_attempt_timeout(timeout);
        aws_sdk_s3::Config::builder().timeout_config(timeouts.build())
    }

    /// Uploads a file of `bytes` bytes as an object. The key must always refer to the same content, because the parts
    /// of a failed attempt are kept and the next attempt reuses them.
    ///
    /// # Errors
    /// When the file cannot be read, or the service refuses the request or cannot be reached.
    pub fn put_file<'a>(
        &'a self,
        key: &'a str,
        path: &'a Path,
        bytes: u64,
    ) -> BucketFuture<'a, ()> {
        Box::pin(async move {
            if bytes <= MAX_SINGLE_PUT_BYTES {
                return self.replace_file(key, path, bytes).await;
            }
            let Ok(previous) = self.find_upload(key).await else {
                // If the service cannot list uploads, none can be resumed.
                return self.replace_file(key, path, bytes).await;
            };
            if let Some(mut upload) = previous {
                match self.send_parts(key, path, bytes, &mut upload).await {
                    Err(error) if error.has_code(&UNUSABLE_UPLOAD_CODES) => {
                        // Starting again does not depend on this.
                        let _result = self.abort_upload(key, &upload.id).await;
                    }
                    result => return result,
                }
            }
            let mut upload = self.start_upload(key).await?;
            self.send_parts(key, path, bytes, &mut upload).await
        })
    }

    /// Like [`Bucket::put_file`], for a key whose content may change. It reuses no parts, and leaves none behind unless
    /// the service is unreachable.
    ///
    /// # Errors
    /// When the file cannot be read, or the service refuses the request or cannot be reached.
    pub fn replace_file<'a>(
        &'a self,
        key: &'a str,
        path: &'a Path,
        bytes: u64,
    ) -> BucketFuture<'a, ()> {
        Box::pin(async move {
            if bytes <= MAX_SINGLE_PUT_BYTES {
                let body = ByteStream::from_path(path).await;
                let body = body.map_err(|error| file_error(path, error))?;
                return self.put_single(key, body, bytes).await;
            }
            let mut upload = self.start_upload(key).await?;
            let result = self.send_parts(key, path, bytes, &mut upload).await;
            if result.is_err() {
                // The caller needs the first error.
                let _result = self.abort_upload(key, &upload.id).await;
            }
            result
        })
    }

    async fn start_upload(&self, key: &str) -> Result<MultipartUpload> {
        let response = self
            .client
            .create_multipart_upload()
            .bucket(&self.bucket)
            .key(self.full_key(key))
            .set_checksum_algorithm(self.part_checksum.clone())
            .set_server_side_encryption(self.encryption.clone())
            .set_ssekms_key_id(self.kms_key_id.clone())
            .customize()
            .mutate_request(declare_empty_body)
            .send()
            .await
            .map_err(|error| self.request_error("write", key, error))?;

        Ok(MultipartUpload {
            id: response.upload_id.unwrap_or_default(),
            parts: Vec::new(),
        })
    }

    /// The parts of a file that an earlier attempt has sent.
    async fn find_upload(&self, key: &str) -> Result<Option<MultipartUpload>> {
        let Some(id) = self.upload_ids(key).await?.pop() else {
            return Ok(None);
        };
        let mut parts = Vec::new();
        let mut marker = None;
        loop {
            let request = self.client.list_parts().bucket(&self.bucket);
            let request = request.key(self.full_key(key)).upload_id(&id);
            let page = request.set_part_number_marker(marker).send().await;
            let page = page.map_err(|error| self.request_error("list", key, error))?;
            // MinIO would reject a part without this checksum by closing the connection, which looks like an outage.
            let algorithm = page.checksum_algorithm();
            let algorithm = algorithm.filter(|algorithm| !algorithm.as_str().is_empty());
            if algorithm.is_some() && algorithm != self.part_checksum.as_ref() {
                self.abort_upload(key, &id).await?;
                return Ok(None);
            }
            let full_parts = page.parts().iter();
            let full_parts = full_parts.filter(|part| part.size() == Some(PART_BYTES as i64));
            parts.extend(full_parts.map(|part| {
                self.completed_part(part.part_number(), part.e_tag(), part.checksum_crc32())
            }));
            marker = page.next_part_number_marker().map(str::to_string);
            if page.is_truncated() != Some(true) || marker.is_none() {
                return Ok(Some(MultipartUpload { id, parts }));
            }
        }
    }

    fn completed_part(
        &self,
        number: Option<i32>,
        e_tag: Option<&str>,
        crc32: Option<&str>,
    ) -> CompletedPart {
        let crc32 = crc32.filter(|crc32| self.part_checksum.is_some() && !crc32.is_empty());
        CompletedPart::builder()
            .set_part_number(number)
            .set_e_tag(e_tag.map(str::to_string))
            .set_checksum_crc32(crc32.map(str::to_string))
            .build()
    }

    /// The ids of the incomplete uploads of a key, the oldest first.
    async fn upload_ids(&self, key: &str) -> Result<Vec<String>> {
        let uploads = self.list_uploads(Some(key)).await?.into_iter();
        let uploads = uploads.filter(|(upload_key, _)| upload_key == key);
        Ok(uploads.map(|(_, id)| id).collect())
    }

    /// Incomplete uploads below the bucket's prefix, as keys and upload ids. The service is asked for the keys that begin
    /// with `prefix`, or else for the whole bucket.
    async fn list_uploads(&self, prefix: Option<&str>) -> Result<Vec<(String, String)>> {
        let mut uploads = Vec::new();
        let mut markers = (None, None);
        loop {
            let request = self.client.list_multipart_uploads().bucket(&self.bucket);
            let request = request.set_prefix(prefix.map(|prefix| self.full_key(prefix)));
            let request = request
                .set_key_marker(markers.0)
                .set_upload_id_marker(markers.1);
            let page = request.send().await;
            let page = page.map_err(|error| {
                self.request_error("list the uploads of", prefix.unwrap_or_default(), error)
            })?;
            for upload in page.uploads() {
                let key = upload.key().and_then(|key| key.strip_prefix(&self.prefix));
                let entry = key.zip(upload.upload_id());
                uploads.extend(entry.map(|(key, id)| (key.to_string(), id.to_string())));
            }
            markers = (
                page.next_key_marker().map(str::to_string),
                page.next_upload_id_marker().map(str::to_string),
            );
            if page.is_truncated() != Some(true) || markers.0.is_none() {
                return Ok(uploads);
            }
        }
    }

    async fn send_parts(
        &self,
        key: &str,
        path: &Path,
        bytes: u64,
        upload: &mut MultipartUpload,
    ) -> Result<()> {
        for (number, offset) in (1..).zip((0..bytes).step_by(PART_BYTES as usize)) {
            let is_uploaded = |part: &CompletedPart| part.part_number() == Some(number);
            if upload.parts.iter().any(is_uploaded) {
                continue;
            }

            let length = PART_BYTES.min(bytes - offset);
            let body = ByteStream::read_from()
                .path(path)
                .offset(offset)
                .length(Length::Exact(length));
            let body = body.build().await;
            let body = body.map_err(|error| file_error(path, error))?;

            let request = self.client.upload_part().bucket(&self.bucket);
            let request = request.key(self.full_key(key)).upload_id(&upload.id);
            let request = request.set_checksum_algorithm(self.part_checksum.clone());
            let request = request.part_number(number).body(body).customize();
            let response = request
                .config_override(self.timeout_for_size(length))
                .send()
                .await;
            let response = response.map_err(|error| self.request_error("write", key, error))?;

            let part =
                self.completed_part(Some(number), response.e_tag(), response.checksum_crc32());
            upload.parts.push(part);
        }

        upload.parts.sort_by_key(CompletedPart::part_number);
        let parts = CompletedMultipartUpload::builder().set_parts(Some(upload.parts.clone()));
        let request = self.client.complete_multipart_upload().bucket(&self.bucket);
        let request = request.key(self.full_key(key)).upload_id(&upload.id);
        let result = request.multipart_upload(parts.build()).send().await;
        result
            .map(|_| ())
            .map_err(|error| self.request_error("write", key, error))
    }

    async fn abort_upload(&self, key: &str, id: &str) -> Result<()> {
        let request = self.client.abort_multipart_upload().bucket(&self.bucket);
        match request.key(self.full_key(key)).upload_id(id).send().await {
            Ok(_) => Ok(()),
            Err(error) if error.code() == Some("NoSuchUpload") => Ok(()),
            Err(error) => Err(self.request_error("abort the upload of", key, error)),
        }
    }

    /// Aborts the incomplete uploads of exactly this key.
    ///
    /// # Errors
    /// When the service refuses a request or cannot be reached.
    pub fn abort_uploads<'a>(&'a self, key: &'a str) -> BucketFuture<'a, ()> {
        Box::pin(async move {
            for id in self.upload_ids(key).await? {
                self.abort_upload(key, &id).await?;
            }
            Ok(())
        })
    }

    /// Aborts the incomplete uploads of keys with this prefix that are no longer wanted. On MinIO this may miss some;
    /// [`Bucket::abort_uploads`] does not.
    ///
    /// # Errors
    /// When the service refuses a request or cannot be reached.
    pub fn abort_stale_uploads<'a>(
        &'a self,
        prefix: &'a str,
        should_keep: &'a (dyn Fn(&str) -> bool + Sync),
    ) -> BucketFuture<'a, ()> {
        Box::pin(async move {
            let mut uploads = self.list_uploads(Some(prefix)).await?;
            if uploads.is_empty() {
                // MinIO takes a prefix for a whole key, but lists the uploads of a whole bucket. A bucket policy may
                // forbid that, so a failure is not an error.
                uploads = self.list_uploads(None).await.unwrap_or_default();
            }
            for (key, id) in uploads {
                if key.starts_with(prefix) && !should_keep(&key) {
                    self.abort_upload(&key, &id).await?;
                }
            }
            Ok(())
        })
    }
}
