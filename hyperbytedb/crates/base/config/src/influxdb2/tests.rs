use super::*;

fn settings_for(variables: &[(&str, &str)], mounts: &[&str]) -> (bool, Option<String>) {
    settings_with_data(variables, mounts, "/nowhere")
}

/// Whether authentication is on, and the catalog's directory if it moves. A mount that begins with `?` is anonymous, and
/// one that ends with `!` has InfluxDB's files.
fn settings_with_data(
    variables: &[(&str, &str)],
    mounts: &[&str],
    data: &str,
) -> (bool, Option<String>) {
    let image = DIRECTORIES
        .map(|(name, directory, _)| (name.into(), format!("{IMAGE_DATA_ROOT}/{directory}")));
    let mut environment = BTreeMap::from(image);
    environment.extend(
        variables
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string())),
    );
    let point = |mount: &str| PathBuf::from(mount.trim_matches(['?', '!']));
    let find = |path: &Path| mounts.iter().find(|mount| path.starts_with(point(mount)));
    let volumes = Volumes {
        backing: &|path| match find(path) {
            None => Backing::Container,
            Some(mount) if mount.starts_with('?') => Backing::AnonymousVolume,
            Some(_) => Backing::OwnersVolume,
        },
        has_catalog: &|path| path.starts_with(data),
        has_v2_data: &|path| find(path).is_some_and(|mount| mount.ends_with('!')),
        in_homes: mounts
            .iter()
            .map(|mount| point(mount))
            .filter(|point| point.ends_with(DEFAULT_DIRECTORY))
            .collect(),
    };

    let mut settings = Table::new();
    V2Container::from_mounts(&environment, V2Settings::new(), &volumes).apply(&mut settings);
    let directory = settings
        .get("storage")
        .and_then(|keys| keys["meta_dir"].as_str());
    (settings.contains_key("auth"), directory.map(str::to_string))
}

#[test]
fn volume_of_influxdb_2_requires_credentials_and_holds_the_data_unless_ours_is_mounted() {
    let volume = "/var/lib/influxdb2";
    let moved = |root: &str| (true, Some(format!("{root}/meta")));
    assert_eq!(settings_for(&[], &[]), (false, None));
    assert_eq!(settings_for(&[], &[IMAGE_DATA_ROOT]), (false, None));
    assert_eq!(settings_for(&[], &[volume]), moved(volume));
    assert_eq!(settings_for(&[], &[volume, IMAGE_DATA_ROOT]), (true, None));
    let elsewhere = [("INFLUXD_BOLT_PATH", "/data/influxd.bolt")];
    assert_eq!(settings_for(&elsewhere, &["/data"]), moved("/data"));
    let init = [("DOCKER_INFLUXDB_INIT_MODE", "setup")];
    assert_eq!(settings_for(&init, &[]), (true, None));
}

#[test]
fn variable_that_is_left_over_from_1x_opens_only_a_node_that_was_open_before() {
    let leftover = [
        (IMAGE_VARIABLE, "true"),
        ("INFLUXDB_DATA_DIR", "/var/lib/influxdb/data"),
    ];

    assert_eq!(settings_for(&leftover, &[IMAGE_VOLUME]), (true, None));
    assert_eq!(
        settings_with_data(&leftover, &[IMAGE_VOLUME], IMAGE_DATA_ROOT),
        (false, None)
    );
}

#[test]
fn node_with_data_keeps_its_directories_and_still_requires_credentials() {
    let elsewhere = [("INFLUXD_BOLT_PATH", "/data/influxd.bolt")];
    for (data, expected) in [
        ("/nowhere", Some("/data/meta")),
        (IMAGE_VOLUME, Some("/var/lib/influxdb2/meta")),
        (IMAGE_DATA_ROOT, None),
    ] {
        let settings = settings_with_data(&elsewhere, &["/data", IMAGE_VOLUME], data);
        assert_eq!(settings, (true, expected.map(str::to_string)));
    }
}

#[test]
fn anonymous_volume_means_influxdb_2_only_if_it_has_data() {
    let on_its_volume = (true, Some(format!("{IMAGE_VOLUME}/meta")));
    let [ours, empty, filled] = [
        "?/var/lib/hyperbytedb",
        "?/var/lib/influxdb2",
        "?/var/lib/influxdb2!",
    ];

    assert_eq!(settings_for(&[], &[ours, empty]), (false, None));
    assert_eq!(settings_for(&[], &[ours, filled]), on_its_volume);
    assert_eq!(settings_for(&[], &[ours, IMAGE_VOLUME]), on_its_volume);
    assert_eq!(
        settings_with_data(&[], &[ours, empty], IMAGE_VOLUME),
        on_its_volume
    );
    assert_eq!(
        settings_with_data(&[], &[ours, IMAGE_VOLUME], IMAGE_DATA_ROOT),
        (true, None)
    );
}

#[test]
fn volume_in_a_home_counts_only_with_influxdbs_files_and_without_other_data() {
    let filled = "/root/.influxdbv2!";

    assert_eq!(
        settings_for(&[], &[filled]),
        (true, Some("/root/.influxdbv2/meta".into()))
    );
    assert_eq!(settings_for(&[], &["/root/.influxdbv2"]), (false, None));
    assert_eq!(
        settings_with_data(&[], &[filled], IMAGE_DATA_ROOT),
        (false, None)
    );
    assert_eq!(
        settings_for(&[], &[filled, "/var/lib/influxdb2!"]),
        (true, Some(format!("{IMAGE_VOLUME}/meta")))
    );
}

#[test]
fn catalog_on_the_volume_of_influxdb_2_wins_over_an_empty_mount_and_an_anonymous_catalog() {
    for (ours, catalogs) in [
        (IMAGE_DATA_ROOT, IMAGE_VOLUME),
        ("?/var/lib/hyperbytedb", "/var/lib"),
    ] {
        let settings = settings_with_data(&[], &[ours, IMAGE_VOLUME], catalogs);

        assert_eq!(
            settings,
            (true, Some(format!("{IMAGE_VOLUME}/meta"))),
            "{ours}"
        );
    }
}
