//! Counts how many points of a TSM file are in the output of a later compaction.

use std::path::PathBuf;

use super::archive::UnpackedTsm;
use crate::field::FieldCursor;
use crate::files::ShardFiles;
use crate::tsm::TsmFile;
use crate::wal::ShardWal;
use crate::{FieldType, Values};

/// Counts of equal and absent points. Points that were overwritten with a different value are in neither count.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Overlap {
    pub equal: u64,
    pub absent: u64,
}

/// Compares the points of `input` with those of `outputs`. Returns `None` if a file cannot be opened. Corruption within
/// a file is reported later, when the shard is read.
pub(super) fn measure(input: &UnpackedTsm, outputs: &[&UnpackedTsm]) -> Option<Overlap> {
    let mut old_files = open(&[input])?;
    let mut new_files = open(outputs)?;
    let mut overlap = Overlap::default();
    while let Some(key) = old_files.current_key().map(<[u8]>::to_vec) {
        while let Some(skipped) = new_files
            .current_key()
            .filter(|other| *other < key.as_slice())
        {
            let skipped = skipped.to_vec();
            new_files.take(&skipped, None);
        }
        let mut old = take_field(&mut old_files, &key);
        let mut new = take_field(&mut new_files, &key);
        loop {
            old.refill(&mut old_files);
            new.refill(&mut new_files);
            let Some(time) = old.times().first() else {
                break;
            };
            match new.times().first() {
                Some(other) if other < time => new.position += 1,
                Some(other) if other == time => {
                    overlap.equal += u64::from(is_next_value_equal(&old, &new));
                    old.position += 1;
                }
                _ => {
                    overlap.absent += 1;
                    old.position += 1;
                }
            }
        }
    }
    Some(overlap)
}

fn open(members: &[&UnpackedTsm]) -> Option<ShardFiles> {
    let open = |member: &&UnpackedTsm| {
        let path = member.path.clone();
        let file = member.file.try_clone().ok()?;
        TsmFile::new(path, file, member.tombstones.clone()).ok()
    };
    let files = members.iter().map(open).collect::<Option<_>>()?;
    Some(ShardFiles::new(
        files,
        ShardWal::default(),
        PathBuf::new(),
        Vec::new(),
    ))
}

/// Returns a cursor over the values of a key. Within one generation, a key has only one type.
fn take_field(files: &mut ShardFiles, key: &[u8]) -> FieldCursor {
    let origins = files.take(key, None);
    let field_type = origins
        .first()
        .map_or(FieldType::Float, |(field_type, _)| *field_type);
    let mut field = FieldCursor::new(String::new(), String::new(), field_type);
    origins
        .into_iter()
        .for_each(|(_, origin)| field.add(origin));
    field
}

fn is_next_value_equal(a: &FieldCursor, b: &FieldCursor) -> bool {
    match (&a.points.values, &b.points.values) {
        (Values::Float(x), Values::Float(y)) => x[a.position].to_bits() == y[b.position].to_bits(),
        (Values::Integer(x), Values::Integer(y)) => x[a.position] == y[b.position],
        (Values::Boolean(x), Values::Boolean(y)) => x[a.position] == y[b.position],
        (Values::Unsigned(x), Values::Unsigned(y)) => x[a.position] == y[b.position],
        (Values::String(x), Values::String(y)) => x.get(a.position) == y.get(b.position),
        _ => false,
    }
}
