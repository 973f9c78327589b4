//! Decides from what is on the volumes which directories a node uses, and whether it takes over InfluxDB's data.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SourceVersion {
    V1,
    V2,
}

/// What decides the directories of a node in our image. The usual ones are those that its settings give it.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct DirectoryFacts {
    /// The usual directories have a catalog or a WAL.
    pub has_usual_node: bool,
    /// InfluxDB's `meta.db` lies in the usual directory of the catalog.
    pub is_usual_node_mixed: bool,
    /// A volume has the subdirectory `hyperbytedb`, with a node's directories in it.
    pub has_subdirectory: bool,
    /// The owner has set a `storage.*_dir` key.
    pub has_own_keys: bool,
    pub source: Option<SourceVersion>,
    pub ignores_influxdb: bool,
    /// The settings and the mounts are those of InfluxDB 2.x.
    pub expects_v2: bool,
    /// The account to which the node will switch could not create the usual directories.
    pub is_volume_closed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DirectoryChoice {
    Usual,
    ExistingSubdirectory,
    /// A new subdirectory of the volume with InfluxDB's files.
    BesideInfluxDb,
    /// A new subdirectory of the closed volume.
    InClosedVolume,
}

pub(super) fn choose_directories(facts: DirectoryFacts) -> DirectoryChoice {
    if facts.has_usual_node && !facts.is_usual_node_mixed {
        return DirectoryChoice::Usual;
    }
    if facts.has_subdirectory {
        return DirectoryChoice::ExistingSubdirectory;
    }
    if facts.has_usual_node || facts.has_own_keys {
        return DirectoryChoice::Usual;
    }

    match facts.source {
        Some(_) if facts.ignores_influxdb => DirectoryChoice::Usual,
        Some(SourceVersion::V1) if facts.expects_v2 => DirectoryChoice::Usual,
        Some(_) => DirectoryChoice::BesideInfluxDb,
        None if facts.is_volume_closed => DirectoryChoice::InClosedVolume,
        None => DirectoryChoice::Usual,
    }
}

/// What decides the start of a node that has no catalog, and has found an InfluxDB's files. Its root is the directory
/// whose `files`, `wal` and `meta` it would use.
#[derive(Debug, Clone, Copy)]
pub(super) struct StartFacts {
    pub source: SourceVersion,
    /// The node runs in our image, and was not told to ignore InfluxDB's files.
    pub may_take_over: bool,
    /// The directory `migrated` has a catalog, which the settings do not name.
    pub has_unused_migration: bool,
    /// The node has a root, and that is missing or empty.
    pub is_root_vacant: bool,
    /// The root is the subdirectory `hyperbytedb` beside InfluxDB's files.
    pub is_root_subdirectory: bool,
    pub expects_v2: bool,
    pub has_cluster_or_s3: bool,
}

/// The reason why a node does not take over the files that it has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Obstacle {
    /// The node is not in our image, or the owner has made other arrangements for its directories.
    NotAutomatic,
    /// The files are those of 1.x, and may be left over from before an upgrade whose volume is missing.
    ExpectsV2,
    /// The node's directories have files, but no catalog. They may be all that is left of later points.
    LostCatalog,
    /// The copy would become a part of something that has data already.
    ClusterOrS3,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum StartChoice {
    TakeOver,
    /// The owner can migrate into the node's root.
    RefuseForRoot(Obstacle),
    /// The owner must migrate into another directory, and name it in the settings.
    Refuse(Obstacle),
}

impl StartChoice {
    pub fn obstacle(self) -> Obstacle {
        match self {
            Self::RefuseForRoot(obstacle) | Self::Refuse(obstacle) => obstacle,
            Self::TakeOver => Obstacle::NotAutomatic,
        }
    }
}

pub(super) fn choose_start(facts: StartFacts) -> StartChoice {
    if !facts.may_take_over || facts.has_unused_migration {
        return StartChoice::Refuse(Obstacle::NotAutomatic);
    }
    if facts.is_root_subdirectory && !facts.is_root_vacant {
        return StartChoice::RefuseForRoot(Obstacle::LostCatalog);
    }
    if facts.source == SourceVersion::V1 && facts.expects_v2 {
        return StartChoice::Refuse(Obstacle::ExpectsV2);
    }
    if !facts.is_root_vacant {
        return StartChoice::Refuse(Obstacle::NotAutomatic);
    }

    if facts.has_cluster_or_s3 {
        StartChoice::RefuseForRoot(Obstacle::ClusterOrS3)
    } else {
        StartChoice::TakeOver
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(words: &[&str]) -> Option<SourceVersion> {
        let v1 = words.contains(&"1.x").then_some(SourceVersion::V1);
        v1.or(words.contains(&"2.x").then_some(SourceVersion::V2))
    }

    #[test]
    fn node_keeps_the_directories_that_it_has_and_a_new_one_avoids_influxdb_and_closed_volumes() {
        use DirectoryChoice::{BesideInfluxDb, ExistingSubdirectory, InClosedVolume, Usual};

        let cases: [(&[&str], DirectoryChoice); 18] = [
            (&[], Usual),
            (&["closed"], InClosedVolume),
            (&["1.x"], BesideInfluxDb),
            (&["1.x", "mixed", "closed"], BesideInfluxDb),
            (&["2.x"], BesideInfluxDb),
            (&["2.x", "expects 2.x"], BesideInfluxDb),
            (&["1.x", "expects 2.x"], Usual),
            (&["1.x", "ignores", "closed"], Usual),
            (&["1.x", "keys"], Usual),
            (&["keys", "closed"], Usual),
            (&["node", "closed"], Usual),
            (&["node", "2.x"], Usual),
            (&["node", "subdirectory"], Usual),
            (&["node", "mixed", "1.x"], Usual),
            (&["node", "mixed", "subdirectory"], ExistingSubdirectory),
            (&["subdirectory"], ExistingSubdirectory),
            (&["subdirectory", "keys"], ExistingSubdirectory),
            (&["subdirectory", "ignores"], ExistingSubdirectory),
        ];
        for (words, expected) in cases {
            let facts = DirectoryFacts {
                has_usual_node: words.contains(&"node"),
                is_usual_node_mixed: words.contains(&"mixed"),
                has_subdirectory: words.contains(&"subdirectory"),
                has_own_keys: words.contains(&"keys"),
                source: source(words),
                ignores_influxdb: words.contains(&"ignores"),
                expects_v2: words.contains(&"expects 2.x"),
                is_volume_closed: words.contains(&"closed"),
            };
            assert_eq!(choose_directories(facts), expected, "{words:?}");
        }
    }

    #[test]
    fn node_takes_over_only_in_the_image_and_only_into_a_vacant_directory() {
        use Obstacle::{ClusterOrS3, ExpectsV2, LostCatalog, NotAutomatic};
        use StartChoice::{Refuse, RefuseForRoot, TakeOver};

        let cases: [(&[&str], StartChoice); 10] = [
            (&["1.x", "image", "vacant", "subdirectory"], TakeOver),
            (&["2.x", "image", "vacant", "expects 2.x"], TakeOver),
            (&["1.x", "image", "vacant"], TakeOver),
            (&["1.x", "vacant", "subdirectory"], Refuse(NotAutomatic)),
            (&["1.x", "image"], Refuse(NotAutomatic)),
            (
                &["2.x", "image", "vacant", "migrated"],
                Refuse(NotAutomatic),
            ),
            (&["1.x", "image", "expects 2.x"], Refuse(ExpectsV2)),
            (
                &["1.x", "image", "subdirectory"],
                RefuseForRoot(LostCatalog),
            ),
            (
                &["2.x", "image", "vacant", "cluster"],
                RefuseForRoot(ClusterOrS3),
            ),
            (&["2.x", "image", "cluster"], Refuse(NotAutomatic)),
        ];
        for (words, expected) in cases {
            let facts = StartFacts {
                source: source(words).unwrap(),
                may_take_over: words.contains(&"image"),
                has_unused_migration: words.contains(&"migrated"),
                is_root_vacant: words.contains(&"vacant"),
                is_root_subdirectory: words.contains(&"subdirectory"),
                expects_v2: words.contains(&"expects 2.x"),
                has_cluster_or_s3: words.contains(&"cluster"),
            };
            assert_eq!(choose_start(facts), expected, "{words:?}");
        }
    }
}
