//! Parses the Dockerfile to find out how each image runs its program.

use std::collections::BTreeMap;
use std::fs;

/// A target of the Dockerfile, including the settings that it inherits.
#[derive(Debug, Clone, Default)]
pub struct ImageConfig {
    pub variables: BTreeMap<String, String>,
    pub entrypoint: Vec<String>,
    pub command: Vec<String>,
    /// The working directory.
    pub working_dir: String,
    pub user: String,
}

/// Reads a target.
///
/// # Panics
/// When the target does not exist, or contains an unsupported instruction.
#[must_use]
pub fn read(target: &str) -> ImageConfig {
    let text = fs::read_to_string(crate::tests_path("../Dockerfile")).expect("the Dockerfile");
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let text = lines.collect::<Vec<_>>().join("\n").replace("\\\n", "");
    let mut stages = BTreeMap::<&str, ImageConfig>::new();
    let mut name = "";
    for (instruction, arguments) in text.lines().filter_map(|line| line.split_once(' ')) {
        if instruction == "FROM" {
            let (base, stage_name) = arguments.split_once(" AS ").expect("a name of each stage");
            let image = stages.get(base).cloned().unwrap_or_default();
            stages.insert(stage_name, image);
            name = stage_name;
        }
        let Some(image) = stages.get_mut(name) else {
            continue;
        };
        let parse_words = || serde_json::from_str(arguments).expect("words as JSON");
        match instruction {
            "WORKDIR" => image.working_dir = arguments.to_string(),
            "USER" => image.user = arguments.to_string(),
            "ENTRYPOINT" => image.entrypoint = parse_words(),
            "CMD" => image.command = parse_words(),
            "ENV" => {
                let pairs = arguments
                    .split_whitespace()
                    .filter_map(|pair| pair.split_once('='));
                let pairs = pairs.map(|(name, value)| (name.to_string(), value.to_string()));
                image.variables.extend(pairs);
            }
            _ => {}
        }
    }
    stages.remove(target).expect("a target of the Dockerfile")
}

#[cfg(test)]
mod tests {
    #[test]
    fn last_stage_which_docker_builds_by_default_is_the_image_without_root() {
        let text = std::fs::read_to_string(crate::tests_path("../Dockerfile")).unwrap();
        let last_stage = text
            .lines()
            .rfind(|line| line.starts_with("FROM "))
            .unwrap();

        assert!(last_stage.ends_with(" AS hyperbytedb"), "{last_stage}");
        assert_eq!(super::read("hyperbytedb").user, "1500:1500");
        assert_eq!(super::read("drop-in").user, "0:0");
    }

    #[test]
    fn target_inherits_from_base_stage() {
        let image = super::read("hyperbytedb");
        assert_eq!(image.entrypoint, ["/entrypoint.sh"]);
        assert_eq!(image.command, ["serve"]);
        assert_eq!(image.working_dir, "/var/lib/hyperbytedb");
        let socket = &image.variables["HYPERBYTEDB__CLUSTER__SOCKET_DIR"];
        assert_eq!(socket, "/run/hyperbytedb");
    }
}
