//! Random input. `PROPTEST_CASES` sets the number of cases, and `PROPTEST_RNG_SEED` the seed.

use std::cell::RefCell;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::*;

/// The bytes of one value in a datagram: its kind and its number.
const VALUE_BYTES: usize = 9;

#[derive(Debug, Clone)]
enum Mutation {
    FlipBit(Index, u8),
    Replace(Index, u8),
    Insert(Index, Vec<u8>),
    Remove(Index),
    Truncate(Index),
}

fn mutations() -> impl Strategy<Value = Vec<Mutation>> {
    let index = any::<Index>;
    let inserted = prop_oneof![vec(any::<u8>(), 1..9), valid_parts()];
    let mutation = prop_oneof![
        (index(), 0..8u8).prop_map(|(at, bit)| Mutation::FlipBit(at, bit)),
        (index(), select(&[0, 1, 4, 5, 16, 255][..]))
            .prop_map(|(at, byte)| Mutation::Replace(at, byte)),
        (index(), inserted).prop_map(|(at, bytes)| Mutation::Insert(at, bytes)),
        index().prop_map(Mutation::Remove),
        index().prop_map(Mutation::Truncate),
    ];
    vec(mutation, 1..4)
}

fn mutate(mut bytes: Vec<u8>, mutations: &[Mutation]) -> Vec<u8> {
    for mutation in mutations {
        let length = bytes.len();
        match mutation {
            _ if length == 0 => break,
            Mutation::FlipBit(at, bit) => bytes[at.index(length)] ^= 1 << bit,
            Mutation::Replace(at, byte) => bytes[at.index(length)] = *byte,
            Mutation::Insert(at, inserted) => {
                let (before, after) = bytes.split_at(at.index(length + 1));
                bytes = [before, inserted, after].concat();
            }
            Mutation::Remove(at) => _ = bytes.remove(at.index(length)),
            Mutation::Truncate(at) => bytes.truncate(at.index(length)),
        }
    }
    bytes
}

/// Lists that each yield at least one point.
fn valid_parts() -> impl Strategy<Value = Vec<u8>> {
    let type_name = select(&["gauge", "derive", "counter", "pair"][..]);
    let one_list = ("\\PC{0,6}", any::<u32>(), type_name, 0..4u8, any::<u32>());
    let one_list = one_list.prop_map(|(host, seconds, type_name, kind, number)| {
        let value = match kind {
            1 => gauge(number.into()),
            _ => (kind, u64::from(number).to_be_bytes()),
        };
        let count = if type_name == "pair" { 2 } else { 1 };
        let time = part(TIME_SECONDS, &u64::from(seconds).to_be_bytes());
        [name(HOST, host), time, list(type_name, &vec![value; count])].concat()
    });
    vec(one_list, 1..4).prop_map(|lists| lists.concat())
}

/// Parts with correct lengths and arbitrary content, which get past the checks that stop random bytes.
fn arbitrary_parts() -> impl Strategy<Value = Vec<u8>> {
    let part_type = prop_oneof![0..10u16, Just(0x200), Just(0x210)];
    let time_type = select(&[TIME_SECONDS, TIME_HIGH_RESOLUTION][..]);
    let one_part = prop_oneof![
        1 => (part_type, vec(any::<u8>(), 0..60)).prop_map(|(kind, content)| part(kind, &content)),
        1 => vec(any::<u8>(), 0..60).prop_map(|tail| part(0x210, &[b"\0\x05alice", &tail[..]].concat())),
        2 => (time_type, any::<[u8; 8]>()).prop_map(|(kind, bytes)| part(kind, &bytes)),
        2 => (2..6u16, vec(any::<u8>(), 0..4)).prop_map(|(kind, text)| name(kind, text)),
        6 => vec((0..4u8, any::<[u8; 8]>()), 0..4).prop_map(|numbers| values(&numbers)),
        6 => valid_parts(),
    ];
    vec(one_part, 0..8).prop_map(|parts| parts.concat())
}

fn protected_level() -> impl Strategy<Value = SecurityLevel> {
    select(&[SecurityLevel::Sign, SecurityLevel::Encrypt][..])
}

#[test]
fn any_datagram_yields_at_most_one_point_per_value() {
    let modes = [MultiValueMode::Split, MultiValueMode::Join];
    let fixtures = RefCell::new(modes.map(Fixture::with_mode));
    let parts = prop_oneof![
        vec(any::<u8>(), 0..200),
        arbitrary_parts(),
        (valid_parts(), mutations()).prop_map(|(parts, changes)| mutate(parts, &changes)),
    ];
    proptest!(|(mut datagram in parts, layers in vec(protected_level(), 0..3))| {
        for level in layers {
            datagram = protect(level, "secret", &datagram);
        }
        for fixture in fixtures.borrow_mut().iter_mut() {
            let (lines, report) = fixture.parse(&datagram);
            prop_assert!(lines.len() + report.dropped_points <= datagram.len() / VALUE_BYTES);
            prop_assert!(report.rejected <= datagram.len());
            prop_assert_eq!(report.errors.is_empty(), report.rejected == 0);
            prop_assert_eq!(report.losses(), report.rejected);
        }
    });
}

#[test]
fn protection_does_not_change_the_points() {
    let fixture = RefCell::new(Fixture::with_level(SecurityLevel::None));
    proptest!(|(parts in arbitrary_parts(), level in protected_level())| {
        let mut fixture = fixture.borrow_mut();
        prop_assert_eq!(fixture.parse(&protect(level, "secret", &parts)), fixture.parse(&parts));
    });
}

/// Parts may be added before a signature or around an encrypted part. They must not add or change a point.
#[test]
fn altered_datagram_yields_its_original_points_or_none() {
    let fixture = RefCell::new(Fixture::with_level(SecurityLevel::Sign));
    proptest!(|(parts in valid_parts(), level in protected_level(), changes in mutations())| {
        let mut fixture = fixture.borrow_mut();
        let original = protect(level, "secret", &parts);
        let (expected, _) = fixture.parse(&original);
        prop_assert!(!expected.is_empty());
        let altered = mutate(original.clone(), &changes);
        let is_intact = altered.windows(original.len()).any(|bytes| bytes == original);
        let (lines, _) = fixture.parse(&altered);
        prop_assert!(lines.is_empty() || (is_intact && lines == expected), "{lines:?}");
    });
}

#[test]
fn every_flipped_bit_and_truncation_of_a_protected_datagram_yields_no_point() {
    for level in [SecurityLevel::Sign, SecurityLevel::Encrypt] {
        let mut fixture = Fixture::with_level(level);
        let original = protect(level, "secret", &simple_list());
        assert_eq!(fixture.parse(&original).0, [SIMPLE_LINE]);
        for offset in 0..original.len() {
            assert!(fixture.parse(&original[..offset]).0.is_empty(), "{offset}");
            for bit in 0..8 {
                let mut altered = original.clone();
                altered[offset] ^= 1 << bit;
                assert!(fixture.parse(&altered).0.is_empty(), "{offset} {bit}");
            }
        }
    }
}

#[test]
fn sender_without_the_password_stores_nothing() {
    let fixture = RefCell::new(Fixture::with_level(SecurityLevel::Sign));
    let layers = vec((protected_level(), "[a-z]{0,5}|secret[a-z]"), 0..3);
    proptest!(|(mut datagram in arbitrary_parts(), layers in layers)| {
        for (level, password) in layers {
            datagram = protect(level, &password, &datagram);
        }
        prop_assert_eq!(fixture.borrow_mut().parse(&datagram).0, Vec::<String>::new());
    });
}

#[test]
fn corrupt_types_db_loses_only_the_corrupt_lines() {
    let corrupt = prop_oneof![
        vec(any::<u8>(), 0..200),
        "[a:, \n#U0]{0,40}".prop_map(String::into_bytes),
        mutations().prop_map(|changes| mutate(TYPES.into(), &changes)),
    ];
    proptest!(|(corrupt in corrupt)| {
        let content = [b"first x:GAUGE:U:U\n", &corrupt[..], b"\nlast y:GAUGE:U:U"].concat();
        let mut types = TypesDb::default();
        types.add_definitions(&content);
        prop_assert!(types.sources("first").is_some() && types.sources("last").is_some());
    });
}
