//! Decodes random and mutated bodies. `FUZZ_ITERATIONS` sets the number of bodies, and `TEST_SEED` the seed.

use test_support::random::{SeededRng, seed};
use test_support::setting;

use super::*;

const FRAGMENTS: [&[u8]; 32] = [
    b"m",
    b",",
    b" ",
    b"=",
    b"\"",
    b"\\",
    b"\n",
    b"\t",
    b"\0",
    b"\r",
    b"#",
    b"1",
    b"i",
    b"u",
    b".",
    b"-",
    b"+",
    b"e",
    b"t",
    b"true",
    b"time",
    b"\\\"",
    b"\\ ",
    b"\\,",
    b"\\=",
    b"\xff",
    "é".as_bytes(),
    b"a=1i",
    b",a=b",
    b" v=1 1\n",
    b"m,a=b v=\"x\",w=2 3\n",
    b"9223372036854775808",
];

const SEED_BODIES: [&[u8]; 4] = [
    b"cpu,host=a,region=b value=1i,other=2.5,on=t 1000000000\ncpu,host=b value=2i 5\n",
    b"m\\ x,t\\,k=v\\=w f\\ k=\"a \\\"b\\\" \\\\ c\",g=1u -5\n",
    b"m v=\"line\nbreak\",w=1 1\n# comment\n\n m v=2\n",
    b"m a=1,b=2i,c=3u,d=t,e=\"s\" 1\nm a=1i,b=2u,c=t,d=\"s\",e=3 2\nm f=1 3\n",
];

fn random_body(rng: &mut SeededRng) -> Vec<u8> {
    if rng.below(4) == 0 {
        let count = rng.below(24);
        let part = |_| FRAGMENTS[rng.below(FRAGMENTS.len())];
        return (0..count).flat_map(part).copied().collect();
    }
    let mut body = SEED_BODIES[rng.below(SEED_BODIES.len())].to_vec();
    for _ in 0..1 + rng.below(4) {
        let start = rng.below(body.len() + 1);
        let end = (start + rng.below(4)).min(body.len());
        let part = FRAGMENTS[rng.below(FRAGMENTS.len())];
        match rng.below(3) {
            0 => drop(body.splice(start..start, part.iter().copied())),
            1 => drop(body.splice(start..end, part.iter().copied())),
            _ => drop(body.drain(start..end)),
        }
    }
    body
}

/// Checks the properties that hold for every body.
fn check_invariants(body: &[u8]) {
    let decoded = decode(body, &DecodeOptions::default());
    let rows = decoded.batch.rows();
    assert_eq!(decoded.lines, decoded.points + decoded.failed_lines);
    assert!(rows + decoded.dropped.points <= decoded.points);
    for table in &decoded.batch.tables {
        assert_eq!(table.series_indexes.len(), table.rows());
        for tags in &table.series {
            assert!(tags.0.windows(2).all(|pair| pair[0].0 < pair[1].0));
            assert!(tags.0.iter().all(|(_, value)| !value.is_empty()));
        }
        for column in &table.fields {
            assert_eq!(column.values.len(), table.rows());
            if let Some(present) = &column.present {
                assert_eq!(present.len(), table.rows());
            }
        }
    }
    // This panics unless all strings are UTF-8.
    assert_eq!(points(&decoded.batch).len(), rows);
    let bytes = decoded.batch.encode();
    assert_eq!(Batch::decode(&bytes).as_ref(), Ok(&decoded.batch));
}

#[test]
fn random_strings_with_latin_1_are_stored_like_those_with_replacement_characters() {
    let parts: [(&[u8], &str); 7] = [
        (b"a", "a"),
        (b"\\\"", "\\\""),
        (b"\n", "\n"),
        ("é".as_bytes(), "é"),
        (b"\xfc", "\u{fffd}"),
        (b"\\\xe4", "\\\u{fffd}"),
        (b"\xe2\x82", "\u{fffd}\u{fffd}"),
    ];
    let mut rng = SeededRng::new(seed());
    let mut body = Vec::new();
    let mut wanted = String::new();
    let mut repaired_lines = 0;
    for time in 0..2000 {
        let (bytes, texts): (Vec<_>, String) = (0..rng.below(5))
            .map(|_| parts[rng.below(parts.len())])
            .unzip();
        let before = format!("m n=1,{}{}=\"", ["s", "s\\ "][rng.below(2)], rng.below(300));
        let after = format!("\" {time}\n");

        body.extend([before.as_bytes(), &bytes.concat(), after.as_bytes()].concat());
        wanted += &format!("{before}{texts}{after}");
        repaired_lines += usize::from(texts.contains('\u{fffd}'));
    }

    let decoded = decode(&body, &DecodeOptions::default());
    assert_eq!(
        (decoded.points, decoded.repaired_lines),
        (2000, repaired_lines)
    );
    assert_eq!(decoded.batch, decode_text(&wanted).batch);
}

#[test]
fn random_bodies_decode_without_panic() {
    let mut rng = SeededRng::new(seed());
    for _ in 0..setting::env_number("FUZZ_ITERATIONS", setting::size(60_000, 200_000)) {
        let body = random_body(&mut rng);
        check_invariants(&body);
    }
}
