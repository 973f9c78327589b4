//! Writes objects: small files as a whole, large ones in parts. A retry only sends the missing parts.

use std::path::Path;
use std::time::Duration;

use aws_sdk_s3::config::timeout::TimeoutConfig;
use aws_sdk_s3::primitives::{ByteStream, Length};
use aws_sdk_s3::types::{CompletedMultipartUpload, CompletedPart};

use crate::error::{failed, file_error};
use crate::{Bucket, Pending, Result};

/// The length of each part of a large file but the last: some services require equal parts.
const PART_BYTES: u64 = 8 << 20;
/// Files up to this size are sent as a whole.
const WHOLE_BYTES: u64 = 2 * PART_BYTES;
/// The minimum speed of each of several transfers; a slower connection counts as broken.
const BYTES_PER_SECOND: u64 = 16 << 10;

/// A large file whose upload has begun.
struct Upload {
    id: String,
    /// The completed parts, by number.
    parts: Vec<CompletedPart>,
}

impl Bucket {
    /// Writes an object completely or not at all.
    ///
    /// # Errors
    /// When the service refuses the request or cannot be reached.
    pub fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>) -> Pending<'a, ()> {
        let length = bytes.len() as u64;
        Box::pin(async move { self.put_whole(key, bytes.into(), length).await })
    }

    async fn put_whole(&self, key: &str, body: ByteStream, bytes: u64) -> Result<()> {
        let request = self.client.put_object().bucket(&self.bucket);
        let request = request
            .set_server_side_encryption(self.encryption.clone())
            .set_ssekms_key_id(self.kms_key_id.clone());
        let sent = request.key(self.key(key)).body(body).customize();
        let sent = sent.config_override(self.limit_for(bytes)).send().await;
        sent.map(|_| ())
            .map_err(|error| failed("write", self.place(key), error))
    }

    /// Extends the time limit for slow connections according to the number of bytes.
    fn limit_for(&self, bytes: u64) -> aws_sdk_s3::config::Builder {
        let limit = self.silence + Duration::from_secs(bytes / BYTES_PER_SECOND);
        let timeouts = TimeoutConfig::builder().operation_attempt_timeout(limit);
        aws_sdk_s3::Config::builder().timeout_config(timeouts.build())
    }

    /// Writes a file of this length as an object. A key always stands for the same content, so parts from an earlier
    /// attempt belong to this file.
    ///
    /// # Errors
    /// When the file cannot be read, or the service refuses the request or cannot be reached.
    pub fn put_file<'a>(&'a self, key: &'a str, path: &'a Path, bytes: u64) -> Pending<'a, ()> {
        Box::pin(async move {
            if bytes > WHOLE_BYTES {
                return self.put_parts(key, path, bytes).await;
            }
            let body = ByteStream::from_path(path).await;
            let body = body.map_err(|error| file_error(path, error))?;
            self.put_whole(key, body, bytes).await
        })
    }

    async fn put_parts(&self, key: &str, path: &Path, bytes: u64) -> Result<()> {
        // A service that does not list uploads always starts again.
        let earlier = self.upload_of(key).await;
        let can_go_on = earlier.is_ok();
        let mut upload = match earlier.ok().flatten() {
            Some(upload) => upload,
            None => self.begin(key).await?,
        };
        let sent = self.send_parts(key, path, bytes, &mut upload).await;
        if sent.is_err() && !can_go_on {
            self.give_up(key, &upload.id).await;
        }
        sent
    }

    async fn begin(&self, key: &str) -> Result<Upload> {
        let request = self.client.create_multipart_upload().bucket(&self.bucket);
        let request = request
            .set_server_side_encryption(self.encryption.clone())
            .set_ssekms_key_id(self.kms_key_id.clone());
        let begun = request.key(self.key(key)).send().await;
        let begun = begun.map_err(|error| failed("write", self.place(key), error))?;
        Ok(Upload {
            id: begun.upload_id.unwrap_or_default(),
            parts: Vec::new(),
        })
    }

    /// The parts of a file that an earlier attempt has sent.
    async fn upload_of(&self, key: &str) -> Result<Option<Upload>> {
        let found = self.uploads(key).await?.into_iter();
        let mut found = found.filter(|(held, _)| held == key);
        let Some((_, id)) = found.next() else {
            return Ok(None);
        };
        let (mut parts, mut next) = (Vec::new(), None);
        loop {
            let request = self.client.list_parts().bucket(&self.bucket);
            let request = request.key(self.key(key)).upload_id(&id);
            let page = request.set_part_number_marker(next).send().await;
            let page = page.map_err(|error| failed("list", self.place(key), error))?;
            let whole = page.parts().iter();
            let whole = whole.filter(|part| part.size() == Some(PART_BYTES as i64));
            parts.extend(whole.map(|part| {
                CompletedPart::builder()
                    .set_part_number(part.part_number())
                    .set_e_tag(part.e_tag().map(str::to_string))
                    .build()
            }));
            next = page.next_part_number_marker().map(str::to_string);
            if page.is_truncated() != Some(true) || next.is_none() {
                return Ok(Some(Upload { id, parts }));
            }
        }
    }

    /// Incomplete uploads as keys and upload ids, for keys with this prefix.
    async fn uploads(&self, beginning: &str) -> Result<Vec<(String, String)>> {
        let (mut uploads, mut next) = (Vec::new(), (None, None));
        loop {
            let request = self.client.list_multipart_uploads().bucket(&self.bucket);
            let request = request.prefix(self.key(beginning));
            let request = request.set_key_marker(next.0).set_upload_id_marker(next.1);
            let page = request.send().await;
            let page = page.map_err(|error| failed("list", self.place(beginning), error))?;
            for upload in page.uploads() {
                let key = upload.key().and_then(|key| key.strip_prefix(&self.prefix));
                let found = key.zip(upload.upload_id());
                uploads.extend(found.map(|(key, id)| (key.to_string(), id.to_string())));
            }
            next = (
                page.next_key_marker().map(str::to_string),
                page.next_upload_id_marker().map(str::to_string),
            );
            if page.is_truncated() != Some(true) || next.0.is_none() {
                return Ok(uploads);
            }
        }
    }

    async fn send_parts(&self, key: &str, path: &Path, bytes: u64, to: &mut Upload) -> Result<()> {
        for (number, offset) in (1..).zip((0..bytes).step_by(PART_BYTES as usize)) {
            let is_there = |part: &CompletedPart| part.part_number() == Some(number);
            if to.parts.iter().any(is_there) {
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
            let request = request.key(self.key(key)).upload_id(&to.id);
            let request = request.part_number(number).body(body).customize();
            let sent = request.config_override(self.limit_for(length)).send().await;
            let sent = sent.map_err(|error| failed("write", self.place(key), error))?;
            let part = CompletedPart::builder().part_number(number);
            to.parts.push(part.set_e_tag(sent.e_tag).build());
        }
        to.parts.sort_by_key(CompletedPart::part_number);
        let parts = CompletedMultipartUpload::builder().set_parts(Some(to.parts.clone()));
        let request = self.client.complete_multipart_upload().bucket(&self.bucket);
        let request = request.key(self.key(key)).upload_id(&to.id);
        let ended = request.multipart_upload(parts.build()).send().await;
        ended
            .map(|_| ())
            .map_err(|error| failed("write", self.place(key), error))
    }

    async fn give_up(&self, key: &str, id: &str) {
        let request = self.client.abort_multipart_upload().bucket(&self.bucket);
        let given_up = request.key(self.key(key)).upload_id(id).send().await;
        // The next call finds uploads that remain.
        drop(given_up);
    }

    /// Aborts incomplete uploads that are no longer wanted: they cannot be read, but are billed. If the service does
    /// not list uploads, they stay until the bucket's own rules remove them.
    pub fn give_up_others<'a>(
        &'a self,
        beginning: &'a str,
        is_wanted: &'a (dyn Fn(&str) -> bool + Sync),
    ) -> Pending<'a, ()> {
        Box::pin(async move {
            for (key, id) in self.uploads(beginning).await.unwrap_or_default() {
                if !is_wanted(&key) {
                    self.give_up(&key, &id).await;
                }
            }
            Ok(())
        })
    }
}
