//! Writes objects: small files as a whole, large ones in parts. A retry only sends the missing parts.

use std::path::Path;
use std::time::Duration;

use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::primitives::{ByteStream, Length};
use aws_sdk_s3::types::{CompletedMultipartUpload, CompletedPart};

use crate::error::{file_error, request_error};
use crate::{Bucket, BucketFuture, Result};

/// The size of every part of a large file except the last; some services require equal parts.
const PART_BYTES: u64 = 8 << 20;
/// Files up to this size are sent as a whole.
const MAX_SINGLE_PUT_BYTES: u64 = 2 * PART_BYTES;
/// The minimum throughput of each concurrent transfer; a slower connection is treated as broken.
const MIN_BYTES_PER_SECOND: u64 = 16 << 10;

/// A large file whose upload has begun.
struct MultipartUpload {
    id: String,
    /// The completed parts, by number.
    parts: Vec<CompletedPart>,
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

    async fn put_single(&self, key: &str, body: ByteStream, bytes: u64) -> Result<()> {
        let request = self.client.put_object().bucket(&self.bucket);
        let request = request
            .set_server_side_encryption(self.encryption.clone())
            .set_ssekms_key_id(self.kms_key_id.clone());
        let operation = request.key(self.full_key(key)).body(body).customize();
        let result = operation
            .config_override(self.timeout_for_size(bytes))
            .send()
            .await;
        result
            .map(|_| ())
            .map_err(|error| request_error("write", self.location(key), error))
    }

    /// Extends the time limit for slow connections according to the number of bytes.
    fn timeout_for_size(&self, bytes: u64) -> aws_sdk_s3::config::Builder {
        let timeout = self.idle_timeout + Duration::from_secs(bytes / MIN_BYTES_PER_SECOND);
        let timeouts = TimeoutConfig::builder().operation_attempt_timeout(timeout);
        aws_sdk_s3::Config::builder().timeout_config(timeouts.build())
    }

    /// Uploads a file of `bytes` bytes as an object. A key always refers to the same content, so parts from an earlier
    /// attempt can be reused.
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
            if bytes > MAX_SINGLE_PUT_BYTES {
                return self.put_multipart(key, path, bytes).await;
            }
            let body = ByteStream::from_path(path).await;
            let body = body.map_err(|error| file_error(path, error))?;
            self.put_single(key, body, bytes).await
        })
    }

    async fn put_multipart(&self, key: &str, path: &Path, bytes: u64) -> Result<()> {
        // If the service cannot list uploads, the upload always restarts from the beginning.
        let previous = self.find_upload(key).await;
        let can_resume = previous.is_ok();
        let mut upload = match previous.ok().flatten() {
            Some(upload) => upload,
            None => self.start_upload(key).await?,
        };
        let result = self.send_parts(key, path, bytes, &mut upload).await;
        if result.is_err() && !can_resume {
            self.abort_upload(key, &upload.id).await;
        }
        result
    }

    async fn start_upload(&self, key: &str) -> Result<MultipartUpload> {
        let request = self.client.create_multipart_upload().bucket(&self.bucket);
        let request = request
            .set_server_side_encryption(self.encryption.clone())
            .set_ssekms_key_id(self.kms_key_id.clone());
        let response = request.key(self.full_key(key)).send().await;
        let response =
            response.map_err(|error| request_error("write", self.location(key), error))?;
        Ok(MultipartUpload {
            id: response.upload_id.unwrap_or_default(),
            parts: Vec::new(),
        })
    }

    /// The parts of a file that an earlier attempt has sent.
    async fn find_upload(&self, key: &str) -> Result<Option<MultipartUpload>> {
        let uploads = self.list_uploads(key).await?.into_iter();
        let mut uploads = uploads.filter(|(upload_key, _)| upload_key == key);
        let Some((_, id)) = uploads.next() else {
            return Ok(None);
        };
        let (mut parts, mut marker) = (Vec::new(), None);
        loop {
            let request = self.client.list_parts().bucket(&self.bucket);
            let request = request.key(self.full_key(key)).upload_id(&id);
            let page = request.set_part_number_marker(marker).send().await;
            let page = page.map_err(|error| request_error("list", self.location(key), error))?;
            let full_parts = page.parts().iter();
            let full_parts = full_parts.filter(|part| part.size() == Some(PART_BYTES as i64));
            parts.extend(full_parts.map(|part| {
                CompletedPart::builder()
                    .set_part_number(part.part_number())
                    .set_e_tag(part.e_tag().map(str::to_string))
                    .build()
            }));
            marker = page.next_part_number_marker().map(str::to_string);
            if page.is_truncated() != Some(true) || marker.is_none() {
                return Ok(Some(MultipartUpload { id, parts }));
            }
        }
    }

    /// Incomplete uploads as keys and upload ids, for keys with this prefix.
    async fn list_uploads(&self, prefix: &str) -> Result<Vec<(String, String)>> {
        let (mut uploads, mut markers) = (Vec::new(), (None, None));
        loop {
            let request = self.client.list_multipart_uploads().bucket(&self.bucket);
            let request = request.prefix(self.full_key(prefix));
            let request = request
                .set_key_marker(markers.0)
                .set_upload_id_marker(markers.1);
            let page = request.send().await;
            let page = page.map_err(|error| request_error("list", self.location(prefix), error))?;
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
            let request = request.part_number(number).body(body).customize();
            let response = request
                .config_override(self.timeout_for_size(length))
                .send()
                .await;
            let response =
                response.map_err(|error| request_error("write", self.location(key), error))?;
            let part = CompletedPart::builder().part_number(number);
            upload.parts.push(part.set_e_tag(response.e_tag).build());
        }
        upload.parts.sort_by_key(CompletedPart::part_number);
        let parts = CompletedMultipartUpload::builder().set_parts(Some(upload.parts.clone()));
        let request = self.client.complete_multipart_upload().bucket(&self.bucket);
        let request = request.key(self.full_key(key)).upload_id(&upload.id);
        let result = request.multipart_upload(parts.build()).send().await;
        result
            .map(|_| ())
            .map_err(|error| request_error("write", self.location(key), error))
    }

    async fn abort_upload(&self, key: &str, id: &str) {
        let request = self.client.abort_multipart_upload().bucket(&self.bucket);
        let result = request.key(self.full_key(key)).upload_id(id).send().await;
        // If this fails, a later call finds the upload again.
        drop(result);
    }

    /// Aborts incomplete uploads that are no longer wanted. Their parts cannot be read but still incur storage costs.
    /// If the service cannot list uploads, they remain until the bucket's lifecycle rules remove them.
    pub fn abort_stale_uploads<'a>(
        &'a self,
        prefix: &'a str,
        should_keep: &'a (dyn Fn(&str) -> bool + Sync),
    ) -> BucketFuture<'a, ()> {
        Box::pin(async move {
            for (key, id) in self.list_uploads(prefix).await.unwrap_or_default() {
                if !should_keep(&key) {
                    self.abort_upload(&key, &id).await;
                }
            }
            Ok(())
        })
    }
}
