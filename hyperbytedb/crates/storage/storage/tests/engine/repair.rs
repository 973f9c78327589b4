//! The steps of a repair on a running single node.

use std::fs;
use std::path::PathBuf;

use storage::backup::recover;
use storage::{DamagedFile, Engine, Obstacle, RepairError, TimeSpan};
use test_support::random::SeededRng;

use crate::common::{Value, batch, float, list_files_recursively, table, visible_values, write};
use crate::covered_files::{Home, corrupt, flush, flush_field, flush_other_files};

/// A node whose only file of `m` has ten rows that are not in the WAL.
fn home_with_file() -> (Home, Engine, PathBuf) {
    let (home, engine) = Home::new();
    flush(&engine, 0..10);
    drop(engine);

    let engine = home.start_with_empty_wal();
    let path = home.files("m").remove(0);
    (home, engine, path)
}

fn find_damage(engine: &Engine) -> Vec<DamagedFile> {
    assert_eq!(engine.verify_files(0).unwrap().next_id, None);
    engine.report_damage().unwrap().files
}

fn find_only_path(engine: &Engine) -> String {
    let [damaged] = <[_; 1]>::try_from(find_damage(engine)).unwrap();
    damaged.entry.path
}

#[test]
fn verification_of_many_files_takes_several_steps_and_misses_none() {
    let (home, engine) = Home::new();
    flush_other_files(&engine, 300);
    let files = list_files_recursively(&home.config().data_dir.join("db"));
    files.iter().for_each(|path| corrupt(path));

    let first = engine.verify_files(0).unwrap();
    let second = engine.verify_files(first.next_id.unwrap()).unwrap();

    assert_eq!(second.next_id, None);
    assert_eq!(first.remaining_bytes, second.bytes);
    assert_eq!(first.files + second.files, 300);
    assert_eq!(engine.report_damage().unwrap().files.len(), 300);
}

#[test]
fn node_without_files_has_nothing_to_repair() {
    let (_home, engine) = Home::new();

    assert_eq!(find_damage(&engine), []);
}

#[test]
fn upload_is_refused_for_a_path_that_is_not_known_to_be_damaged() {
    let (home, engine, path) = home_with_file();
    let content = fs::read(&path).unwrap();
    let data_dir = home.config().data_dir;
    let intact = path.strip_prefix(&data_dir).unwrap().to_str().unwrap();

    for refused in [intact, "../outside.parquet", ""] {
        let error = engine.upload_copy(refused, 0, &content).unwrap_err();
        assert!(matches!(error, RepairError::NotDamaged(_)), "{error}");
    }
    assert_eq!(Vec::from_iter(list_files_recursively(&data_dir)), [path]);
}

#[test]
fn upload_takes_the_place_of_a_file_only_if_it_is_whole_and_intact() {
    let (home, engine, path) = home_with_file();
    let intact = fs::read(&path).unwrap();
    corrupt(&path);
    let damaged = fs::read(&path).unwrap();
    let name = find_only_path(&engine);

    let too_long = [&intact[..], b"x"].concat();
    let zeros = vec![0; intact.len()];
    for copy in [too_long, zeros] {
        let error = engine.upload_copy(&name, 0, &copy).unwrap_err();
        assert!(matches!(error, RepairError::BadCopy { .. }), "{error}");
        assert_eq!(home.files("m"), std::slice::from_ref(&path));
    }

    assert!(!engine.upload_copy(&name, 0, &intact[..50]).unwrap());
    assert!(!engine.upload_copy(&name, 0, &intact[..100]).unwrap());
    let error = engine.upload_copy(&name, 50, &intact[50..]).unwrap_err();
    assert!(
        matches!(error, RepairError::UnexpectedOffset { .. }),
        "{error}"
    );
    assert_eq!(fs::read(&path).unwrap(), damaged);

    assert!(engine.upload_copy(&name, 100, &intact[100..]).unwrap());
    assert_eq!(engine.corrupt_files(), None);
    assert_eq!(visible_values(&engine, "m").len(), 10);
    assert_eq!(home.files("m"), [path]);
}

#[test]
fn upload_to_a_full_disk_fails_before_anything_changes() {
    let (home, engine, path) = home_with_file();
    drop(engine);
    let intact = fs::read(&path).unwrap();
    corrupt(&path);
    let mut config = home.config();
    config.disk_free_bytes_min = u64::MAX / 2;
    let engine = Engine::open(config).unwrap();

    let error = engine
        .upload_copy(&find_only_path(&engine), 0, &intact)
        .unwrap_err();

    assert!(matches!(error, RepairError::NoRoom { .. }), "{error}");
    assert_ne!(fs::read(&path).unwrap(), intact);
    assert_eq!(home.files("m"), [path]);
}

#[test]
fn file_that_is_intact_again_is_not_given_up() {
    let (_home, engine, path) = home_with_file();
    corrupt(&path);
    let name = find_only_path(&engine);
    // The same change undoes the first one.
    corrupt(&path);

    assert_eq!(engine.give_up_files(&[name]).unwrap(), [""; 0]);
    assert_eq!(visible_values(&engine, "m").len(), 10);
}

#[test]
fn given_up_file_is_renamed_and_its_series_leave_the_index() {
    let (home, engine, path) = home_with_file();
    corrupt(&path);
    let damaged = fs::read(&path).unwrap();
    write(&engine, batch("m", &[("b", 5, &[("v", Value::Int(2))])]));
    let name = find_only_path(&engine);

    assert_eq!(
        engine.give_up_files(std::slice::from_ref(&name)).unwrap(),
        [name]
    );

    let assert_is_given_up = |engine: &Engine| {
        assert_eq!(engine.corrupt_files(), None);
        engine.check_nothing_missing().unwrap();
        assert_eq!(visible_values(engine, "m").len(), 1);
        assert_eq!(engine.with_schema(|schema| schema.series_count("db")), 1);
        assert_eq!(engine.loss_warnings().len(), 1);
        assert_eq!(
            fs::read(path.with_extension("parquet.damaged")).unwrap(),
            damaged
        );
    };
    assert_is_given_up(&engine);
    drop(engine);
    assert_is_given_up(&home.start());
}

#[test]
fn missing_file_that_turns_up_after_it_was_given_up_is_kept_as_an_orphan() {
    let (home, engine, path) = home_with_file();
    let content = fs::read(&path).unwrap();
    fs::remove_file(&path).unwrap();
    engine.give_up_files(&[find_only_path(&engine)]).unwrap();
    fs::write(&path, content).unwrap();
    drop(engine);

    assert!(home.start().orphan_warning().is_some());
    assert_eq!(home.files("m"), [path.with_extension("parquet.kept")]);
}

#[test]
fn no_file_is_given_up_if_the_wal_covers_one_and_the_wal_then_outlasts_large_flushes() {
    let (home, engine, uncovered) = home_with_file();
    flush_field(&engine, "recent", "v", 0..10);
    corrupt(&uncovered);
    corrupt(&home.files("recent")[0]);
    let paths: Vec<String> = find_damage(&engine)
        .into_iter()
        .map(|file| file.entry.path)
        .collect();

    let error = engine.give_up_files(&paths).unwrap_err();
    assert!(
        matches!(
            error,
            RepairError::Obstructed {
                obstacle: Obstacle::CoveredByWal,
                ..
            }
        ),
        "{error}"
    );
    assert_eq!(engine.corrupt_files().unwrap().0, 2);

    // This is enough for its segment of the WAL to be removed.
    let text = [("v", Value::Text("x".repeat(2 << 20)))];
    write(&engine, batch("large", &[("a", 1, &text)]));
    engine.flush().unwrap();
    drop(engine);
    recover(&home.config()).unwrap();
    assert_eq!(visible_values(&home.start(), "recent").len(), 10);
}

#[test]
fn nothing_is_given_up_while_the_data_directory_is_empty_as_without_its_disk() {
    let (home, engine, path) = home_with_file();
    corrupt(&path);
    let name = find_only_path(&engine);
    let data_dir = home.config().data_dir;
    fs::rename(data_dir.join("db"), data_dir.with_file_name("elsewhere")).unwrap();

    let errors = [
        engine.verify_files(0).unwrap_err(),
        engine.upload_copy(&name, 0, b"PAR1").unwrap_err(),
        engine.give_up_files(&[name]).unwrap_err(),
    ];

    for error in errors {
        assert!(
            error.to_string().contains("is its disk mounted?"),
            "{error}"
        );
    }
    assert_eq!(engine.loss_warnings(), []);
}

#[test]
fn file_whose_checksums_are_those_of_its_damage_is_given_up_and_not_replaced() {
    let (home, engine) = Home::new();
    let mut rng = SeededRng::new(1);
    let values: Vec<_> = (0..1_000)
        .map(|_| [("v", float(rng.next_u64() as f64))])
        .collect();
    let points: Vec<_> = (0..)
        .zip(&values)
        .map(|(time, fields)| ("a", time, &fields[..]))
        .collect();
    write(&engine, batch("m", &points));
    engine.flush().unwrap();
    drop(engine);

    let path = home.files("m").remove(0);
    let mut content = fs::read(&path).unwrap();
    content[4..2_000].fill(0xFF);
    fs::write(&path, content).unwrap();
    fs::remove_dir_all(home.config().meta_dir).unwrap();
    fs::remove_dir_all(home.config().wal_dir).unwrap();
    recover(&home.config()).unwrap();
    let engine = home.start();
    let view = engine
        .read_view(&table("m"), TimeSpan::ALL)
        .unwrap()
        .unwrap();
    view.read_file(&view.files[0], &[0]).unwrap_err();

    let [damaged] = <[_; 1]>::try_from(find_damage(&engine)).unwrap();

    assert!(!damaged.is_replaceable);
    assert_eq!(
        engine.give_up_files(&[damaged.entry.path]).unwrap().len(),
        1
    );
}
