//! What an owner does to a node's directories, and what they hold according to the Parquet library.

use std::fs::File;
use std::path::Path;

use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, TimestampNanosecondType};
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

use super::live_trees::{read_tree, unpack};
use super::{Key, Points, add_points};
use crate::common::list_files_recursively;
use crate::trees::Tree;

/// Part of the path of every file that the owner has put into the data directory.
const OWNER: &str = "mine";

fn is_owners(path: &Path) -> bool {
    path.to_string_lossy().contains(OWNER)
}

pub fn owners_files(data_dir: &Path) -> Tree {
    let mut tree = read_tree(data_dir);
    tree.retain(|path, _| is_owners(path));
    tree
}

/// Puts a backup of the data files below the data directory, and files whose names end like the node's.
pub fn add_owners_files(data_dir: &Path) {
    let mut files = Tree::new();
    for (path, bytes) in read_tree(data_dir) {
        if !is_owners(&path) {
            files.insert(
                path.with_file_name(format!("{OWNER}.parquet")),
                bytes.clone(),
            );
            files.insert(Path::new(OWNER).join("files/ID").join(path), bytes);
        }
    }
    for suffix in [
        "parquet",
        "part",
        "parquet.tmp",
        "parquet.away",
        "parquet.orphan",
    ] {
        files.insert(format!("{OWNER}/report.{suffix}").into(), b"text".into());
    }
    unpack(&files, data_dir);
}

/// The points in those of the node's files whose names end in one of the suffixes.
pub fn points_in_files(data_dir: &Path, suffixes: &[&str]) -> Points {
    let mut points = Points::new();
    for file in list_files_recursively(data_dir) {
        let path = file.strip_prefix(data_dir).unwrap();
        let name = path.to_string_lossy();
        if !is_owners(path) && suffixes.iter().any(|suffix| name.ends_with(suffix)) {
            add_points(
                &mut points,
                read_file(&file, name.split('/').nth(2).unwrap()),
            );
        }
    }
    points
}

fn read_file(path: &Path, measurement: &str) -> Points {
    let reader = ParquetRecordBatchReaderBuilder::try_new(File::open(path).unwrap()).unwrap();
    let mut points = Points::new();
    for batch in reader.build().unwrap() {
        let batch = batch.unwrap();
        let times = batch["time"].as_primitive::<TimestampNanosecondType>();
        let values = batch["v"].as_primitive::<Int64Type>();
        for (time, value) in times.values().iter().zip(values.values()) {
            let measurement = measurement.to_string();
            points.insert(
                Key {
                    measurement,
                    time: *time,
                },
                *value,
            );
        }
    }
    points
}
