//! Deletes the buckets of a restore that has failed, so that it can be repeated. They are deleted by their ids, since a
//! name may have passed to another bucket.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

use api_types::{Bucket, BucketBody};
use client::connection::Connection;
use client::output::warn;
use daemon::shutdown::wait_for_signal;
use hyper::Method;

use crate::influx::v2::Result;
use crate::influx::v2::buckets::BUCKETS;
use crate::influx::v2::call::{REQUEST_TIMEOUT, request};

struct CreatedBucket {
    name: String,
    id: String,
}

#[derive(Clone)]
pub(super) struct CreatedBuckets {
    api: Connection,
    /// Locked during requests, so that a signal finds no bucket that is created but not listed.
    buckets: Arc<Mutex<Vec<CreatedBucket>>>,
}

impl CreatedBuckets {
    pub fn new(api: Connection) -> Self {
        Self {
            api,
            buckets: Arc::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<CreatedBucket>> {
        self.buckets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates a bucket. The node refuses a name that exists.
    pub fn create(&self, body: &BucketBody) -> Result {
        let body = serde_json::to_value(body)?;
        let mut buckets = self.lock();
        let created: Bucket = request(&self.api, Method::POST, BUCKETS, Some(&body))?;
        buckets.push(CreatedBucket {
            name: created.name,
            id: created.id,
        });
        Ok(())
    }

    /// Adds a bucket that this run has created in another way.
    pub fn add(&self, name: &str, id: String) {
        let name = name.to_string();
        self.lock().push(CreatedBucket { name, id });
    }

    /// Keeps the buckets, whatever happens from now on.
    pub fn keep_all(&self) {
        self.lock().clear();
    }

    pub fn delete_all(&self) {
        self.delete(&mut self.lock());
    }

    fn delete(&self, buckets: &mut Vec<CreatedBucket>) {
        while let Some(CreatedBucket { name, id }) = buckets.pop() {
            let path = format!("{BUCKETS}/{id}");
            match self
                .api
                .request_json(Method::DELETE, &path, None, REQUEST_TIMEOUT)
            {
                Ok(_) => warn(&format!(
                    "deleted the bucket {name}, which this restore had created"
                )),
                Err(error) => warn(&format!(
                    "the bucket {name} may be incomplete, and could not be deleted ({error}): run `hyperbytedb \
                     influx bucket delete --id {id}` before you repeat the restore"
                )),
            }
        }
    }

    /// From now on, SIGINT and SIGTERM delete the buckets before they end the process.
    pub fn delete_on_signal(&self) -> Result {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_io()
            .build()?;
        let context = runtime.enter();
        let signal = wait_for_signal();
        drop(context);

        let created = self.clone();
        thread::Builder::new().spawn(move || {
            runtime.block_on(signal);
            // The lock is held to the end, so that no further bucket is created and no success is reported.
            let mut buckets = created.lock();
            created.delete(&mut buckets);
            warn("Error: stopped by a signal");
            std::process::exit(1);
        })?;
        Ok(())
    }
}
