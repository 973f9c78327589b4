//! The owner copies the directories of the running node, and later puts such a copy back.

use std::fs;

use test_support::random::SeededRng;

use super::disk::points_in_files;
use super::live_trees::{read_tree, unpack};
use super::{ALL_FILES, DIRECTORIES, Outcome, Owner, Points, add_points, those_in};
use crate::common::list_files_recursively;
use crate::trees::{Tree, read_file_bytes};

pub struct Archive {
    trees: Vec<(&'static str, Tree)>,
    /// The node's points before the first directory was copied.
    acknowledged: Points,
    /// The points that were not flushed when the WAL was copied.
    in_wal: Points,
    last_step: i64,
    history: usize,
}

impl Owner {
    pub fn make_archive(&mut self) {
        let mut archive = Archive {
            trees: Vec::new(),
            acknowledged: self.points.clone(),
            in_wal: Points::new(),
            last_step: 0,
            history: self.history,
        };
        let mut names = DIRECTORIES.to_vec();
        let is_file_by_file = self.rng.below(2) == 0;
        while !names.is_empty() {
            let name = names.remove(self.rng.below(names.len()));
            let last_logged = self.engine().positions().visible;
            let tree = if is_file_by_file {
                self.copy_file_by_file(name)
            } else {
                read_tree(&self.path(name))
            };
            archive.trees.push((name, tree));
            archive.last_step = self.step;
            if name == "wal" {
                archive.in_wal = self
                    .logged
                    .range(self.engine().positions().flushed + 1..)
                    .filter(|(position, _)| **position <= last_logged)
                    .flat_map(|(_, points)| points.clone())
                    .collect();
            }
            self.work(4);
        }
        self.archives.push(archive);
    }

    /// As `tar` does, while the node goes on. It lacks the files that appear or disappear meanwhile.
    fn copy_file_by_file(&mut self, name: &str) -> Tree {
        let directory = self.path(name);
        let mut files = Vec::from_iter(list_files_recursively(&directory));
        // The number of files depends on background threads, and must not change the later steps of a seed.
        let mut order = SeededRng::new(self.rng.below(1 << 30) as u64);

        let mut tree = Tree::new();
        for parts_left in (1..=3).rev() {
            for _ in 0..files.len() / parts_left {
                let file = files.swap_remove(order.below(files.len()));
                tree.extend(read_file_bytes(&directory, &file));
            }
            self.work_without_restart();
        }
        tree
    }

    pub fn go_back(&mut self) -> Outcome {
        self.kill();
        let archive = self.archives.remove(self.rng.below(self.archives.len()));
        let is_unpacked_over = self.rng.below(2) == 0;
        for (name, tree) in &archive.trees {
            if !is_unpacked_over {
                fs::remove_dir_all(self.path(name)).unwrap();
            }
            unpack(tree, &self.path(name));
        }
        self.has_mixed_histories |= is_unpacked_over && archive.history != self.history;

        let in_files = points_in_files(&self.path("data"), &ALL_FILES);
        let mut on_disk = archive.in_wal.clone();
        add_points(&mut on_disk, in_files.clone());
        let recoverable = those_in(&archive.acknowledged, &on_disk);

        let outcome = self.follow_advice(&recoverable);
        let points = self.read_all();
        self.assert_has(&points, &recoverable, "the advice loses a point");
        if outcome == Outcome::RebuiltFromMixture {
            self.assert_has(
                &points,
                &those_in(&self.points, &in_files),
                "a later point is lost",
            );
        }
        if outcome == Outcome::Started {
            self.assert_has(
                &points,
                &archive.acknowledged,
                "a healthy node lacks a point",
            );
            self.assert_no_hole(&points, archive.last_step);
        }

        self.take_in_orphans();
        self.history += 1;
        outcome
    }

    /// A node that has a point from after its archive must also have those in between.
    fn assert_no_hole(&self, points: &Points, archived_step: i64) {
        let newest = points.values().copied().max().unwrap_or(0);
        let mut in_between = self.points.clone();
        in_between.retain(|_, value| (archived_step + 1..=newest).contains(value));
        self.assert_has(points, &in_between, "a healthy node has a hole");
    }
}
