//! Files and claims in an in-memory store, and timeouts against a server that stalls.

use std::time::Duration;

use object_store::ClientOptions;
use object_store::memory::InMemory;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::claim::Claim;
use super::*;

fn bucket() -> Bucket {
    Bucket { store: Arc::new(InMemory::new()), prefix: Path::from("some/where"), lists: Arc::default() }
}

/// Stores a file of `count` distinct pieces of 8 bytes.
async fn upload(bucket: &Bucket, count: u64) -> PieceList {
    let file: Vec<u8> = (0..count).flat_map(u64::to_be_bytes).collect();
    for piece in file.chunks(8) {
        bucket.put(ContentId::of(piece), Bytes::copy_from_slice(piece)).await.unwrap();
    }
    let list = PieceList::new(ContentId::of(&file), count * 8, 8, file.chunks(8).map(ContentId::of).collect()).unwrap();
    bucket.put_list(&list).await.unwrap();
    list
}

fn cluster(epoch: u64, stores: &[&str], config_version: u64) -> Claimant {
    Claimant { name: "fleet".to_owned(), epoch, stores: stores.iter().map(ToString::to_string).collect(), config_version }
}

/// Writes the cluster's claim, and returns whether it may delete.
async fn may_delete(bucket: &Bucket, cluster: &Claimant) -> bool {
    let was_empty = bucket.is_empty().await.unwrap();
    bucket.claim(&mut bucket.claims().await.unwrap(), cluster, was_empty).await.unwrap();
    bucket.claims().await.unwrap().ownership(cluster) == Ownership::Owned
}

async fn adopt(bucket: &Bucket, cluster: &Claimant) {
    bucket.adopt(&bucket.claims().await.unwrap(), cluster).await.unwrap();
}

#[tokio::test]
async fn lost_and_truncated_pieces_are_found_in_small_and_large_files() {
    for count in [3, BUCKET_HEADS_MAX as u64 + 1] {
        let bucket = bucket();
        let list = upload(&bucket, count).await;
        let (file, pieces) = (list.file(), list.pieces());
        assert!(bucket.is_complete(file).await.unwrap() && bucket.inventory().await.unwrap().is_complete(file));
        bucket.delete(&bucket.piece_path(pieces[1])).await.unwrap();
        bucket.put(pieces[2], Bytes::new()).await.unwrap();
        assert_eq!(bucket.missing(&list, None).await.unwrap(), [1, 2]);
        assert!(!bucket.is_complete(file).await.unwrap() && !bucket.inventory().await.unwrap().is_complete(file));
        assert_eq!(bucket.part(pieces[2], 0, 8).await, Err(Unavailable::Missing(pieces[2])));
    }
}

#[tokio::test]
async fn uploads_replace_old_pieces_and_recent_ones_are_not_deleted() {
    let bucket = bucket();
    let list = upload(&bucket, 2).await;
    assert_eq!(bucket.missing(&list, Some(i64::MAX)).await.unwrap(), [0, 1]);
    assert!(!bucket.delete_piece(list.pieces()[0], 0).await.unwrap());
    assert!(bucket.delete_piece(list.pieces()[1], i64::MAX).await.unwrap());
    assert_eq!(bucket.missing(&list, Some(0)).await.unwrap(), [1]);
}

#[tokio::test]
async fn objects_of_a_nested_prefix_are_not_ours() {
    let bucket = bucket();
    upload(&Bucket { prefix: bucket.folder(PIECES), ..bucket.clone() }, 2).await;
    assert!(bucket.inventory().await.unwrap().pieces.is_empty());
}

#[tokio::test]
async fn ownership_survives_the_replacement_of_every_node() {
    let bucket = bucket();
    for stores in [["a", "b"], ["b", "c"], ["c", "d"]] {
        assert!(may_delete(&bucket, &cluster(1, &stores, 5)).await, "{stores:?}");
        upload(&bucket, 1).await;
    }
}

#[tokio::test]
async fn a_second_cluster_stops_all_deletion_until_one_adopts_the_bucket() {
    let original = cluster(1, &["a"], 50);
    for (case, second) in [
        ("same configuration", cluster(1, &["x"], 50)),
        ("restored backup", cluster(2, &["x"], 9_000)),
        ("older disk image", cluster(1, &["a"], 40)),
    ] {
        let bucket = bucket();
        assert!(may_delete(&bucket, &original).await);
        upload(&bucket, 1).await;
        assert!(!may_delete(&bucket, &second).await && !may_delete(&bucket, &original).await, "{case}");
        adopt(&bucket, &second).await;
        assert!(may_delete(&bucket, &second).await, "{case}");
        may_delete(&bucket, &original).await;
        assert!(!may_delete(&bucket, &second).await, "{case}: the original still runs");
    }
}

#[tokio::test]
async fn files_without_a_claim_and_unreadable_claims_prevent_deletion() {
    let (bucket, ours) = (bucket(), cluster(1, &["a"], 5));
    upload(&bucket, 1).await;
    assert!(!may_delete(&bucket, &ours).await);
    adopt(&bucket, &ours).await;
    assert!(may_delete(&bucket, &ours).await);
    bucket.write(&bucket.folder(CLAIMS).join("later"), Bytes::from_static(b"{\"format\":2}")).await.unwrap();
    assert!(!may_delete(&bucket, &ours).await);
}

#[test]
fn the_frozen_claim_is_read_and_written() {
    let frozen = include_bytes!("../../../../tests/compat/bucket/claim-v1.bin");
    let claim = Claim::new(cluster(2, &["0a", "0b"], 7), true);
    assert_eq!(claim.encode(), frozen);
    assert_eq!(Claim::decode(frozen), Some(claim));
}

#[tokio::test]
async fn a_stalled_response_times_out() {
    let half = "HTTP/1.1 200 OK\r\netag: \"1\"\r\nlast-modified: Thu, 24 Dec 2099 00:00:00 GMT\r\ncontent-length: 8\r\n\r\n1234";
    let (short, options) = (Duration::from_millis(200), || ClientOptions::new().with_connect_timeout(Duration::from_millis(200)));
    for (sent, options) in [
        ("", options().with_read_timeout(short)),
        (half, options().with_read_timeout(short)),
        (half, options().with_timeout(short)),
    ] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let builder = AmazonS3Builder::new().with_endpoint(format!("http://{}", listener.local_addr().unwrap()));
        let builder = builder.with_access_key_id("key").with_secret_access_key("secret").with_client_options(options);
        let bucket = Bucket::configured(builder, "s3://files", &Platform::system()).unwrap();
        tokio::spawn(async move {
            let (mut open, mut sent) = (Vec::new(), sent);
            while let Ok((mut stream, _)) = listener.accept().await {
                assert!(stream.read(&mut [0; 4_096]).await.unwrap() > 0);
                stream.write_all(std::mem::take(&mut sent).as_bytes()).await.unwrap();
                open.push(stream);
            }
        });
        let read = tokio::time::timeout(Duration::from_secs(9), bucket.part(ContentId::of(b"12345678"), 0, 8)).await;
        let error = read.unwrap().unwrap_err().to_string();
        assert!(error.contains("timed out"), "{error}");
    }
}

#[tokio::test]
async fn credentials_reach_neither_errors_nor_redirect_targets() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let open = |endpoint: String| {
        let builder = AmazonS3Builder::new().with_endpoint(endpoint).with_access_key_id("key").with_secret_access_key("secret");
        Bucket::configured(builder, "s3://files", &Platform::system())
    };
    assert!(!open(format!("http://me:hunter2@{address}")).unwrap_err().contains("hunter2"));

    let bucket = open(format!("http://{address}")).unwrap();
    let serve = async {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = [0; 4_096];
            assert!(stream.read(&mut request).await.unwrap() > 0 && request.starts_with(b"GET /files/"));
            stream.write_all(b"HTTP/1.1 307 Temporary Redirect\r\nlocation: /moved\r\nconnection: close\r\n\r\n").await.unwrap();
        }
    };
    tokio::select! {
        () = serve => {}
        read = bucket.part(ContentId::of(b"1"), 0, 1) => assert!(read.unwrap_err().to_string().contains("307")),
    }
}

#[tokio::test]
async fn a_write_outlasts_more_throttled_responses_than_other_errors_are_retried() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let builder = AmazonS3Builder::new().with_endpoint(format!("http://{}", listener.local_addr().unwrap()));
    let builder = builder.with_access_key_id("key").with_secret_access_key("secret");
    let bucket = Bucket::configured(builder, "s3://files", &Platform::system()).unwrap();
    let serve = async {
        // Errors of another kind use up the ordinary retries.
        for status in [503, 500, 429, 500, 503, 500, 429, 200] {
            let (mut stream, mut request) = (listener.accept().await.unwrap().0, Vec::new());
            while !request.ends_with(b"piece") {
                assert!(stream.read_buf(&mut request).await.unwrap() > 0);
            }
            let response = format!("HTTP/1.1 {status} -\r\netag: \"1\"\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    };
    let write = async { bucket.put(ContentId::of(b"piece"), Bytes::from_static(b"piece")).await.unwrap() };
    tokio::join!(serve, write);
}
