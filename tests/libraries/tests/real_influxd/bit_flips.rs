//! Tests that a flipped bit in a backup is either reported or changes no point.

use std::fs;
use std::path::Path;

use rand::RngExt;

use crate::server::{InfluxServer, files_below};
use crate::{MONDAY, PointMap, WEEK, open_path, query_all_points, read, read_dataset, seeded_rng};

/// The number of bit flips tried in each file of both backups.
const FLIPS_PER_FILE: usize = 150;

#[test]
fn flipped_bit_in_backup_is_reported_or_harmless() {
    let server = InfluxServer::start();
    server.query("CREATE DATABASE plant; CREATE USER u WITH PASSWORD 'p'");
    let mut lines = String::new();
    for (week, host, row) in (0..120).map(|index| (index % 2, index / 2 % 6, index / 12)) {
        let time = MONDAY + week * WEEK + row;
        lines += &format!("cpu,host=h{host} f={host}.{row},i={host}i {time}\n");
    }
    server.write("plant", "autogen", lines);
    server.backup("flush", &["-portable"]);
    server.query(&format!(
        "DELETE FROM cpu WHERE host = 'h1' AND time < {}",
        MONDAY + 3
    ));
    let expected = query_all_points(&server);
    let backups = [
        server.backup("legacy", &["-database", "plant"]),
        server.backup("portable", &["-portable"]),
    ];

    let mut rng = seeded_rng();
    let mut reported_count = 0;
    for backup in &backups {
        assert_eq!(read(backup).0, expected);
        for path in files_below(backup) {
            let original = fs::read(&path).expect("a file");
            let positions = positions_to_flip(&original);
            for _ in 0..FLIPS_PER_FILE {
                let (position, bit) = (
                    positions[rng.random_range(..positions.len())],
                    rng.random_range(0..8),
                );
                let mut flipped = original.clone();
                flipped[position] ^= 1 << bit;
                fs::write(&path, flipped).expect("a file");
                match read_unless_reported(backup) {
                    Some(content) => {
                        assert!(content == expected, "{path:?}, byte {position}, bit {bit}");
                    }
                    None => reported_count += 1,
                }
            }
            fs::write(&path, original).expect("a file");
        }
    }
    assert!(reported_count > FLIPS_PER_FILE, "{reported_count}");
}

/// Returns the offsets at which bits may be flipped. Skips most of the padding. Also skips the text of keys in an
/// uncompressed archive, because no checksum covers it.
fn positions_to_flip(file: &[u8]) -> Vec<usize> {
    let key_length = "cpu,host=h0#!~#f".len();
    let is_in_key = |position: usize| {
        let starts = position.saturating_sub(key_length - 1)..=position;
        starts
            .into_iter()
            .any(|start| file[start..].starts_with(b"cpu,host="))
    };
    let is_padding = |position: usize| file[position..].iter().take(16).all(|byte| *byte == 0);
    let is_chosen = |position: &usize| {
        !is_in_key(*position) && (!is_padding(*position) || position.is_multiple_of(32))
    };
    (0..file.len()).filter(is_chosen).collect()
}

fn read_unless_reported(backup: &Path) -> Option<PointMap> {
    let dataset = open_path(backup).ok()?;
    let (content, corruptions) = read_dataset(&dataset).ok()?;
    let is_loss = dataset.unread.iter().any(|unread| unread.is_loss());
    (corruptions.is_empty() && !is_loss).then_some(content)
}
