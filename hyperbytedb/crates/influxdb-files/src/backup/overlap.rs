//! Counts how many points of a TSM file are in the output of a later compaction.

use std::path::PathBuf;

use super::archive::Member;
use crate::field::Field;
use crate::files::Files;
use crate::log::Log;
use crate::tsm::TsmFile;
use crate::{FieldType, Values};

/// Values that were overwritten with different ones are in neither count.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Overlap {
    pub equal: u64,
    pub absent: u64,
}

/// `None` if a file cannot be opened. Corruption within files is reported when the shard is read.
pub(super) fn measure(input: &Member, outputs: &[&Member]) -> Option<Overlap> {
    let (mut old_files, mut new_files) = (open(&[input])?, open(outputs)?);
    let mut overlap = Overlap::default();
    while let Some(key) = old_files.current().map(<[u8]>::to_vec) {
        while let Some(skipped) = new_files.current().filter(|other| *other < key.as_slice()) {
            let skipped = skipped.to_vec();
            new_files.take(&skipped, None);
        }
        let (mut old, mut new) = (
            take_field(&mut old_files, &key),
            take_field(&mut new_files, &key),
        );
        loop {
            old.refill(&mut old_files);
            new.refill(&mut new_files);
            let Some(time) = old.times().first() else {
                break;
            };
            match new.times().first() {
                Some(other) if other < time => new.next += 1,
                Some(other) if other == time => {
                    overlap.equal += u64::from(is_next_value_equal(&old, &new));
                    old.next += 1;
                }
                _ => {
                    overlap.absent += 1;
                    old.next += 1;
                }
            }
        }
    }
    Some(overlap)
}

fn open(members: &[&Member]) -> Option<Files> {
    let open = |member: &&Member| {
        let (path, file) = (member.path.clone(), member.file.try_clone().ok()?);
        TsmFile::new(path, file, member.stamp.modified, member.tombstones.clone()).ok()
    };
    let files = members.iter().map(open).collect::<Option<_>>()?;
    Some(Files::new(
        files,
        Log::default(),
        PathBuf::new(),
        Vec::new(),
    ))
}

/// The values of a key, which has one type within a generation.
fn take_field(files: &mut Files, key: &[u8]) -> Field {
    let origins = files.take(key, None);
    let field_type = origins
        .first()
        .map_or(FieldType::Float, |(field_type, _)| *field_type);
    let mut field = Field::new(String::new(), String::new(), field_type);
    origins
        .into_iter()
        .for_each(|(_, origin)| field.add(origin));
    field
}

fn is_next_value_equal(a: &Field, b: &Field) -> bool {
    match (&a.points.values, &b.points.values) {
        (Values::Float(x), Values::Float(y)) => x[a.next].to_bits() == y[b.next].to_bits(),
        (Values::Integer(x), Values::Integer(y)) => x[a.next] == y[b.next],
        (Values::Boolean(x), Values::Boolean(y)) => x[a.next] == y[b.next],
        (Values::Unsigned(x), Values::Unsigned(y)) => x[a.next] == y[b.next],
        (Values::String(x), Values::String(y)) => x.get(a.next) == y.get(b.next),
        _ => false,
    }
}
