//! Signatures, encryption and the auth file.

use super::*;
use crate::collectd::auth_file::RELOAD_INTERVAL_NS;
use crate::collectd::datagram::MAX_NESTING;

const LEVELS: [SecurityLevel; 3] = [
    SecurityLevel::None,
    SecurityLevel::Sign,
    SecurityLevel::Encrypt,
];
const INTERVAL_NS: i64 = RELOAD_INTERVAL_NS.cast_signed();

fn accepts(fixture: &mut Fixture, user: &str, password: &str, now_ns: i64) -> bool {
    let (lines, _) = fixture.parse_at(&sign(user, password, &simple_list()), now_ns);
    !lines.is_empty()
}

#[test]
fn level_accepts_equal_or_stronger_protection() {
    for (required_rank, required) in LEVELS.into_iter().enumerate() {
        for (sent_rank, sent) in LEVELS.into_iter().enumerate() {
            let datagram = protect(sent, "secret", &simple_list());
            let result = Fixture::with_level(required).parse(&datagram);
            if sent_rank >= required_rank {
                assert_eq!(result, (vec![SIMPLE_LINE.into()], ParseReport::default()));
            } else {
                assert_rejected(result, "less protection");
            }
        }
    }
}

#[test]
fn wrong_credentials_drop_the_datagram_at_every_level() {
    for required in LEVELS {
        let mut fixture = Fixture::with_level(required);
        for protect in [sign, encrypt] {
            for (user, password, reason) in [
                ("alice", "guess", "its password differs"),
                ("bob", "secret", "\"bob\" is not in"),
                ("", "", "\"\" is not in"),
            ] {
                let valid = encrypt("alice", "secret", &simple_list());
                let datagram = [valid, protect(user, password, &simple_list())].concat();
                assert_rejected(fixture.parse(&datagram), reason);
            }
        }
    }
}

#[test]
fn unprotected_parts_neither_relabel_protected_lists_nor_gain_their_level() {
    let prefix = [
        name(HOST, "forged"),
        part(TIME_SECONDS, &[0; 8]),
        simple_list(),
    ]
    .concat();
    let signed = sign("alice", "secret", &simple_list());
    let encrypted = encrypt("alice", "secret", &simple_list());
    for (parts, rejected) in [
        (vec![prefix.clone(), signed], 1),
        (vec![prefix, encrypted, values(&[gauge(9.0)])], 2),
    ] {
        let (lines, report) = Fixture::with_level(SecurityLevel::Sign).parse(&parts.concat());
        assert_eq!(lines, [SIMPLE_LINE]);
        assert_eq!(report.rejected, rejected);
    }
}

#[test]
fn nesting_is_accepted_up_to_the_limit() {
    let mut fixture = Fixture::with_level(SecurityLevel::Encrypt);
    for outer in [sign, encrypt] {
        // A signature inside an encrypted part does not lower its level.
        let mut datagram = encrypt("alice", "secret", &sign("alice", "secret", &simple_list()));
        for _ in 2..MAX_NESTING {
            datagram = outer("alice", "secret", &datagram);
        }
        assert_eq!(fixture.parse(&datagram).0, [SIMPLE_LINE]);
        let too_deep = outer("alice", "secret", &datagram);
        assert_rejected(fixture.parse(&too_deep), "levels of signatures");
    }
}

#[test]
fn auth_file_allows_comments_blanks_and_an_unterminated_last_line() {
    let mut fixture = Fixture::with_level(SecurityLevel::Sign);
    let content =
        "# a: comment\n\nno colon\nempty:\n\t bob :  a: b#c \r\ntwice: 1\ntwice: 2\nlast:z";
    fs::write(&fixture.options.auth_path, content).unwrap();
    for (user, password, expected) in [
        ("# a", "comment", false),
        ("empty", "", false),
        ("bob", "a: b#c", true),
        ("twice", "1", false),
        ("twice", "2", true),
        ("last", "z", true),
    ] {
        assert_eq!(accepts(&mut fixture, user, password, 0), expected, "{user}");
    }
}

#[test]
fn changed_auth_file_is_read_once_per_interval_even_if_the_clock_goes_back() {
    for later_ns in [INTERVAL_NS, -INTERVAL_NS] {
        let mut fixture = Fixture::with_level(SecurityLevel::Sign);
        assert!(accepts(&mut fixture, "alice", "secret", 0));
        fs::write(&fixture.options.auth_path, "alice: second\n").unwrap();
        assert!(accepts(&mut fixture, "alice", "secret", INTERVAL_NS - 1));
        assert!(!accepts(&mut fixture, "alice", "secret", later_ns));
        assert!(accepts(&mut fixture, "alice", "second", later_ns));
    }
}

#[test]
fn unreadable_auth_file_admits_nobody_until_it_is_back() {
    let mut fixture = Fixture::with_level(SecurityLevel::Sign);
    let moved = fixture.directory.path().join("moved");
    fs::rename(&fixture.options.auth_path, &moved).unwrap();
    assert!(!accepts(&mut fixture, "alice", "secret", 0));
    assert!(!accepts(&mut fixture, "alice", "", 0));
    assert_rejected(fixture.parse_at(&simple_list(), 0), "less protection");
    fs::rename(&moved, &fixture.options.auth_path).unwrap();
    assert!(accepts(&mut fixture, "alice", "secret", INTERVAL_NS));
}

#[test]
fn debug_output_and_errors_omit_passwords() {
    let mut fixture = Fixture::with_level(SecurityLevel::Sign);
    let (_, report) = fixture.parse(&sign("alice", "guess", &simple_list()));
    let output = format!("{:?} {report:?}", fixture.parser);
    let as_bytes = format!("{:?}", b"secret");
    assert!(output.contains("alice"), "{output}");
    assert!(!output.contains("secret"), "{output}");
    assert!(
        !output.contains(as_bytes.trim_matches(['[', ']'])),
        "{output}"
    );
}
