//! Checks that several S3 implementations behave as the server requires.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::time::Duration;

use process_tests::S3Service;
use s3::{Bucket, BucketSettings};

/// More objects than fit on one page of a listing.
const OBJECT_COUNT: usize = 1_100;

pub fn settings(service: &S3Service) -> BucketSettings {
    let (access_key_id, secret_access_key) = service.credentials();
    BucketSettings {
        bucket: "files".into(),
        prefix: "a b/".into(),
        endpoint: service.url().into(),
        access_key_id: access_key_id.into(),
        secret_access_key: secret_access_key.into(),
        timeout: Duration::from_secs(30),
        ..BucketSettings::default()
    }
}

pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build().unwrap().block_on(future)
}

#[test]
fn objects_round_trip_and_are_listed_by_prefix() {
    for service in S3Service::all() {
        block_on(async {
            let bucket = Bucket::open(&settings(&service)).await.unwrap();
            let key = "data/x%2Fy/°C (1).parquet";
            bucket.put(key, b"0123456789".to_vec()).await.unwrap();
            assert_eq!(bucket.get(key).await.unwrap().unwrap(), b"0123456789");
            assert_eq!(bucket.get_range(key, 3, 4).await.unwrap(), b"3456");
            // A range beyond the end must fail, never return fewer bytes.
            assert!(bucket.get_range(key, 8, 4).await.is_err());
            assert_eq!(bucket.get("data/none").await.unwrap(), None);

            bucket.put(key, b"anew".to_vec()).await.unwrap();
            let listed = bucket.list("data/").await.unwrap();
            assert_eq!(listed.len(), 1);
            assert_eq!((listed[0].key.as_str(), listed[0].bytes), (key, 4));
            assert!(bucket.list("other/").await.unwrap().is_empty());

            bucket.delete(key).await.unwrap();
            // Deleting a missing object must succeed, because a delete is retried if its response was lost.
            bucket.delete(key).await.unwrap();
            assert_eq!(bucket.get(key).await.unwrap(), None);
        });
    }
}

fn check_copy(service: &S3Service) {
    block_on(async {
        let bucket = Bucket::open(&settings(service)).await.unwrap();
        let key = "data/x%2Fy/°C (1)+?#&.parquet";
        let copy = format!("replaced/{key}");
        bucket.put(key, b"0123".to_vec()).await.unwrap();

        bucket.copy(key, &copy, 4).await.unwrap();

        assert_eq!(bucket.get(&copy).await.unwrap().unwrap(), b"0123");
        assert!(bucket.copy("data/none", &copy, 4).await.is_err());
    });
}

#[test]
fn object_whose_key_needs_percent_encoding_is_copied() {
    S3Service::all().iter().for_each(check_copy);
}

#[test]
#[ignore = "needs MinIO: run `make minio`"]
fn minio_copies_an_object_whose_key_needs_percent_encoding() {
    check_copy(&S3Service::minio());
}

#[test]
fn multipart_upload_and_paginated_listing_work() {
    for service in S3Service::all() {
        block_on(async {
            let bucket = Bucket::open(&settings(&service)).await.unwrap();
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("large");
            let content: Vec<u8> = (0..5_000_000_u32).flat_map(u32::to_le_bytes).collect();
            std::fs::write(&path, &content).unwrap();
            let bytes = content.len() as u64;
            bucket.put_file("large", &path, bytes).await.unwrap();
            let downloaded = bucket.get("large").await.unwrap().unwrap();
            assert!(
                downloaded == content,
                "{} of {bytes} bytes",
                downloaded.len()
            );

            for number in 0..OBJECT_COUNT {
                let key = format!("many/{number}");
                bucket.put(&key, Vec::new()).await.unwrap();
            }
            assert_eq!(bucket.list("many/").await.unwrap().len(), OBJECT_COUNT);
        });
    }
}

#[test]
fn wrong_bucket_or_credentials_are_permanent_errors() {
    for service in S3Service::all() {
        block_on(async {
            let wrong_bucket = BucketSettings {
                bucket: "others".into(),
                ..settings(&service)
            };
            let bucket = Bucket::open(&wrong_bucket).await.unwrap();
            let rejection = bucket.list("").await.unwrap_err();
            assert!(rejection.is_permanent(), "{rejection}");
        });
    }
    // moto accepts any signature.
    let service = S3Service::s3s();
    block_on(async {
        let wrong_secret = BucketSettings {
            secret_access_key: "wrong".into(),
            ..settings(&service)
        };
        let bucket = Bucket::open(&wrong_secret).await.unwrap();
        let rejection = bucket.put("x", Vec::new()).await.unwrap_err();
        assert!(rejection.is_permanent(), "{rejection}");
    });
}

/// Serves a single response, imitating a service that deviates from Amazon S3.
fn nonstandard_service(status: &'static str, body: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        let (mut client, _) = listener.accept().unwrap();
        let mut head = BufReader::new(client.try_clone().unwrap()).lines();
        while !head.next().unwrap().unwrap().is_empty() {}
        let length = body.len();
        let head = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close");
        write!(client, "{head}\r\n\r\n{body}").unwrap();
    });
    url
}

#[test]
fn nonstandard_s3_responses_are_understood() {
    let open = |url: String| async move {
        let settings = BucketSettings {
            bucket: "files".into(),
            endpoint: url,
            access_key_id: "key".into(),
            secret_access_key: "secret".into(),
            timeout: Duration::from_secs(30),
            ..BucketSettings::default()
        };
        Bucket::open(&settings).await.unwrap()
    };
    block_on(async {
        // Google's response to the deletion of a missing object.
        let not_found_body = "<Error><Code>NoSuchKey</Code><Message>no</Message></Error>";
        let bucket = open(nonstandard_service("404 Not Found", not_found_body)).await;
        bucket.delete("gone").await.unwrap();
        let last_page = "<ListBucketResult><IsTruncated>false</IsTruncated><NextContinuationToken/>\
                    <Contents><Key>a</Key><Size>1</Size></Contents></ListBucketResult>";
        let bucket = open(nonstandard_service("200 OK", last_page)).await;
        assert_eq!(bucket.list("").await.unwrap().len(), 1);
    });
}
