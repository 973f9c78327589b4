//! `backup`.

use std::path::Path;

use daemon::private_files::set_private_umask;

use super::Result;
use super::buckets::{self, place};
use super::call::Call;
use super::command::{Command, Flag};
use crate::backup::{BackupCommand, BackupLayout, create_backup};
use crate::go_flags::FlagError;
use crate::store::FileStore;

#[rustfmt::skip]
pub(super) const COMMANDS: &[Command] = &[Command {
    words: &[&["backup"]],
    help: "Take a backup in our format, which InfluxDB cannot restore",
    operands: Some("DIRECTORY"),
    flags: &[
        Flag::value("bucket", "NAME", "back up only the database of this bucket").or(&["b"]),
        Flag::value("bucket-id", "ID", "the same, by the id of the bucket"),
        Flag::value("compression", "none|gzip", "has no effect; data files are compressed already"),
        Flag::value("gzip-compression-level", "default|none", "both copy the data files as they are; other levels are refused"),
    ],
    run: back_up,
}];

pub(super) fn directory<'a>(call: &'a Call<'_>) -> Result<&'a Path> {
    let operand = call.operand()?;
    Ok(Path::new(
        operand.ok_or("the directory of the backup must be given")?,
    ))
}

/// A backup of a bucket has its whole database.
fn back_up(call: &Call<'_>) -> Result {
    if !matches!(
        call.flags.get("gzip-compression-level"),
        None | Some("default" | "none")
    ) {
        let expected =
            "default or none, because data files are compressed already and copied as they are";
        return Err(FlagError::InvalidValue("gzip-compression-level", expected).into());
    }
    let store = FileStore::Directory(directory(call)?.into());

    let name = call.flags.get("bucket");
    let id = call.flags.get("bucket-id");
    let mut database = None;
    if name.or(id).is_some() {
        let bucket = buckets::select(call, name, id)?.swap_remove(0);
        database = Some(place(&bucket.name).database.to_string());
    }

    set_private_umask();
    let command = BackupCommand::new(call.connection()?, database);
    create_backup(&command, &store, BackupLayout::Flat)
}
