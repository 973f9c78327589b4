//! Options, `types.db`, and the reasons not to start.

use std::os::unix::fs::symlink;

use super::*;

fn open_error(options: &CollectdOptions) -> String {
    CollectdParser::open(options).unwrap_err().to_string()
}

fn source_names(types: &TypesDb, type_name: &str) -> Vec<String> {
    let sources = types.sources(type_name).unwrap_or_default();
    sources.iter().map(|source| source.name.clone()).collect()
}

#[test]
fn unknown_option_value_is_refused_with_the_valid_ones() {
    let error = "signed".parse::<SecurityLevel>().unwrap_err().to_string();
    assert!(error.contains(r#""none", "sign" or "encrypt""#), "{error}");
    let error = "".parse::<MultiValueMode>().unwrap_err().to_string();
    assert!(error.contains(r#""split" or "join""#), "{error}");
}

#[test]
fn open_fails_without_types() {
    let fixture = Fixture::with_level(SecurityLevel::None);
    let path = &fixture.options.types_path;
    fs::write(path, "# only a comment\nand nonsense\n").unwrap();
    assert!(open_error(&fixture.options).contains("defines none"));
    let file = File::create(path).unwrap();
    file.set_len(MAX_FILE_BYTES + 1).unwrap();
    assert!(open_error(&fixture.options).contains("larger than 16 MiB"));
    fs::remove_file(path).unwrap();
    assert!(open_error(&fixture.options).contains("set collectd.typesdb"));
    // Docker creates an empty directory when the source of a mount is missing.
    fs::create_dir(path).unwrap();
    assert!(open_error(&fixture.options).contains("defines none"));
}

#[test]
fn open_needs_an_auth_file_only_above_level_none() {
    let fixture = Fixture::with_level(SecurityLevel::None);
    let mut options = fixture.options.clone();
    let directory = fixture.directory.path();
    for auth_path in [directory.join("missing"), directory.to_owned()] {
        options.auth_path = auth_path;
        options.security_level = SecurityLevel::None;
        assert!(CollectdParser::open(&options).is_ok());
        for level in [SecurityLevel::Sign, SecurityLevel::Encrypt] {
            options.security_level = level;
            assert!(open_error(&options).contains("set collectd.auth_file"));
        }
    }
}

#[test]
fn invalid_definitions_are_reported_and_replace_nothing() {
    let lines: [&[u8]; 10] = [
        b"  # a comment",
        b"t\ta:GAUGE:-1.5:1e9,  b:DERIVE:U:U\r",
        b"",
        b"t",
        b"t c:GAUGE:U",
        b"t c:FLOAT:U:U",
        b"t c:GAUGE:low:U",
        b"t :GAUGE:U:U",
        b"t \xff:GAUGE:U:U",
        b"last c:COUNTER:U:U",
    ];
    let mut types = TypesDb::default();
    assert_eq!(
        types.add_definitions(&lines.join(&b'\n')),
        [4, 5, 6, 7, 8, 9]
    );
    assert_eq!(source_names(&types, "t"), ["a", "b"]);
    assert_eq!(source_names(&types, "last"), ["c"]);
}

#[test]
fn directory_is_read_recursively_in_name_order_despite_bad_links() {
    let directory = TempDir::new().unwrap();
    let root = directory.path().join("types");
    fs::create_dir_all(root.join("b")).unwrap();
    fs::write(root.join("c"), "t c:GAUGE:U:U").unwrap();
    fs::write(root.join("a"), "t a:GAUGE:U:U\nu a:GAUGE:U:U").unwrap();
    fs::write(root.join("b/nested"), "t b:GAUGE:U:U\nu b:GAUGE:U:U").unwrap();
    fs::write(directory.path().join("outside"), "v linked:GAUGE:U:U").unwrap();
    symlink("../outside", root.join("link")).unwrap();
    symlink("..", root.join("b/parent")).unwrap();
    symlink("missing", root.join("broken")).unwrap();
    let types = TypesDb::load(&root).unwrap();
    let names = ["t", "u", "v"].map(|type_name| source_names(&types, type_name));
    assert_eq!(names, [["c"], ["b"], ["linked"]]);
}
