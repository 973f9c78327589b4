//! What a node in a container says about its volumes when it starts.

use std::path::Path;

use plumbing::files::may_exist;

use super::layout::{DirectoryKind, InfluxDbLayout};
use super::{existing_subdirectory, has_store, is_in_image};
use crate::Config;
use crate::mounts::{Backing, backing};

const ON_LOST_VOLUMES: &str = "docs/reference/drop-in.md#a-service-without-a-volume";

/// Warnings about the volumes of a container, for a node that is about to start.
#[must_use]
pub fn warnings(config: &Config) -> Vec<String> {
    if !is_in_image() {
        return Vec::new();
    }

    let layout = InfluxDbLayout::read(config);
    let mut warnings = Vec::from_iter(describe_other_node(config, &layout));
    warnings.extend(describe_weakest_directory(&layout));
    if !config.storage.has_catalog() {
        warnings.extend(describe_absent_v2(config));
    }
    warnings
}

fn describe_weakest_directory(layout: &InfluxDbLayout) -> Option<String> {
    let (backing, directory) = DirectoryKind::ALL
        .into_iter()
        .map(|kind| (backing(layout.node_dir(kind)), layout.node_dir(kind)))
        .min_by_key(|(backing, _)| *backing)?;

    let directory = directory.display();
    match backing {
        Backing::Container if has_store(layout.node_dir(DirectoryKind::Meta)) => None,
        Backing::Container => Some(format!(
            "{directory} is not on a volume, so this node's data will be lost with the container. If the container has run \
             InfluxDB before, its data is still on an anonymous volume: see {ON_LOST_VOLUMES}"
        )),
        Backing::AnonymousVolume => Some(format!(
            "{directory} is on an anonymous volume, which only `docker compose up` hands to the next container. After `docker \
             compose down`, `docker run` or in Kubernetes, the node starts empty: see {ON_LOST_VOLUMES}"
        )),
        Backing::OwnersVolume => None,
    }
}

/// A service of 2.x that has mounted only the path of 1.x has kept its data on a volume that this container may lack.
fn describe_absent_v2(config: &Config) -> Option<String> {
    let bolt = config.influxdb2.bolt_path.as_deref()?;
    let volume: &Path = bolt.parent()?;

    let is_absent =
        config.influxdb2.is_replaced && !may_exist(bolt) && backing(volume) < Backing::OwnersVolume;
    is_absent.then(|| {
        format!(
            "the node starts empty in place of InfluxDB 2.x, because no volume with its files is mounted on {}. If the service \
             has run InfluxDB before, its data is still on an anonymous volume: see {ON_LOST_VOLUMES}",
            volume.display()
        )
    })
}

fn describe_other_node(config: &Config, layout: &InfluxDbLayout) -> Option<String> {
    let root = existing_subdirectory(config, layout)?;

    let is_other =
        has_store(&root.join("meta")) && !layout.node_dir(DirectoryKind::Meta).starts_with(&root);
    is_other.then(|| {
        format!(
            "{} has the data of another node, which this one does not serve; `hyperbytedb restore --merge --from` can add its points",
            root.display()
        )
    })
}
