//! Names a series in a message. A long subject is reduced to the tags that tell it from the alert's other series.
//!
//! This works on the text of subjects, because that is all that is left of a series that is gone.

use std::cell::OnceCell;
use std::cmp::Reverse;

use foldhash::{HashMap, HashSet};

use super::message::shorten;

const MAX_LABEL_CHARS: usize = 100;
/// For the key of a tag, and for its value.
const MAX_PART_CHARS: usize = 40;

/// The labels for the subjects of one alert.
pub(super) struct SubjectLabels<'a> {
    subjects: HashSet<&'a str>,
    /// For each tag, the number of its distinct values. Few messages need it.
    value_counts: OnceCell<HashMap<&'a str, usize>>,
}

impl<'a> SubjectLabels<'a> {
    pub fn new(subjects: HashSet<&'a str>) -> Self {
        Self {
            subjects,
            value_counts: OnceCell::new(),
        }
    }

    pub fn label(&self, subject: &str) -> String {
        if char_count(subject) <= MAX_LABEL_CHARS {
            return subject.to_string();
        }

        let (names, tags) = split_subject(subject);
        let tags = self.most_telling_first(&tags);
        // The first tag says more than the end of a long measurement or field, which is the same in every line.
        let reserved = tags.first().map_or(0, |tag| char_count(tag));
        let mut label = shorten(names, MAX_LABEL_CHARS - reserved - 1);

        let mut is_complete = true;
        for tag in tags {
            if char_count(&label) + char_count(&tag) <= MAX_LABEL_CHARS {
                label += &tag;
            } else {
                is_complete = false;
            }
        }
        if !is_complete {
            label += " …";
        }
        label
    }

    /// Each tag as ` key=value`. Those with more distinct values come first, and then shorter ones.
    fn most_telling_first(&self, tags: &[(&str, &str)]) -> Vec<String> {
        let counts = self
            .value_counts
            .get_or_init(|| count_values(&self.subjects));

        let mut ranked = Vec::new();
        for (key, value) in tags {
            let text = format!(" {}={}", shorten(key, MAX_PART_CHARS), shorten_value(value));
            ranked.push((Reverse(counts.get(*key).copied()), char_count(&text), text));
        }
        ranked.sort_unstable();
        ranked.into_iter().map(|(_, _, text)| text).collect()
    }
}

/// Keeps both ends, because URLs, paths and the names of replicas often differ only at the end.
fn shorten_value(value: &str) -> String {
    let count = char_count(value);
    if count <= MAX_PART_CHARS {
        return value.to_string();
    }

    let half = MAX_PART_CHARS / 2;
    let end: String = value.chars().skip(count - half).collect();
    shorten(value, half) + &end
}

fn char_count(text: &str) -> usize {
    text.chars().count()
}

/// The absence of a tag counts as one of its values.
fn count_values<'a>(subjects: &HashSet<&'a str>) -> HashMap<&'a str, usize> {
    let mut tags = HashMap::<&str, (HashSet<&str>, usize)>::default();
    for subject in subjects {
        for (key, value) in split_subject(subject).1 {
            let (values, uses) = tags.entry(key).or_default();
            values.insert(value);
            *uses += 1;
        }
    }

    tags.into_iter()
        .map(|(key, (values, uses))| (key, values.len() + usize::from(uses < subjects.len())))
        .collect()
}

/// The measurement with the field, and the tags. A word without `=` continues the value before it.
fn split_subject(subject: &str) -> (&str, Vec<(&str, &str)>) {
    let mut tags = Vec::new();
    let mut end = subject.len();
    for (space, _) in subject.rmatch_indices(' ') {
        let rest = &subject[space + 1..end];
        let word = rest.split(' ').next().unwrap_or(rest);
        if let Some(equals) = word.find('=').filter(|index| *index > 0) {
            tags.push((&rest[..equals], &rest[equals + 1..]));
            end = space;
        }
    }
    (&subject[..end], tags)
}

#[cfg(test)]
mod tests {
    use test_support::random::{SeededRng, seeds};

    use super::*;

    fn first_label(subjects: &[String]) -> String {
        SubjectLabels::new(subjects.iter().map(String::as_str).collect()).label(&subjects[0])
    }

    #[test]
    fn long_subject_shows_the_tags_with_the_most_values_and_then_the_shortest() {
        let subject = |name: &str| {
            let hash = name.repeat(16);
            format!(
                "mem used config-hash={hash} container={name} host=nas note=a b = c project=shop"
            )
        };
        assert_eq!(
            first_label(&[subject("post"), subject("ngin")]),
            format!(
                "mem used container=post config-hash={0}…{0} host=nas note=a b = c …",
                "post".repeat(5)
            )
        );
    }

    #[test]
    fn tag_that_other_series_lack_tells_a_series_apart() {
        let common = format!("m v a={0} b={0}", "x".repeat(60));
        let label = first_label(&[format!("{common} zone={}", "y".repeat(60)), common]);
        assert!(label.starts_with("m v zone=y"), "{label}");
    }

    #[test]
    fn long_value_keeps_the_end_in_which_it_differs() {
        let subject = |path: &str| format!("m v server=https://{}/{path}", "x".repeat(100));
        let label = first_label(&[subject("cart"), subject("checkout")]);
        assert!(label.ends_with("x/cart"), "{label}");
    }

    fn random_text(rng: &mut SeededRng, letters: &[char]) -> String {
        (0..rng.below(120))
            .map(|_| letters[rng.below(letters.len())])
            .collect()
    }

    #[test]
    fn label_of_any_series_is_short_and_has_the_only_tag_that_differs() {
        for seed in seeds(200) {
            let mut rng = SeededRng::new(seed);
            let mut common = random_text(&mut rng, &['m', '温', ' ']);
            for number in 0..rng.below(6) {
                let key = random_text(&mut rng, &['k', '温']);
                let value = random_text(&mut rng, &['v', '温', ' ']);
                common += &format!(" {key}{number}={value}");
            }
            let subjects = ["one", "two"].map(|name| format!("{common} unit={name}"));

            let label = first_label(&subjects);
            assert!(char_count(&label) <= MAX_LABEL_CHARS + 2, "seed {seed}");
            assert!(label.contains(" unit=one"), "seed {seed}: {label}");
        }
    }
}
