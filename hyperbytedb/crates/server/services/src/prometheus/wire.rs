//! Reads the series of a remote write of version 1 without copying their labels. It knows the forms that senders use,
//! and leaves all others, including invalid ones, to the general decoder.

use points::varint::take_varint;

use super::messages::{LabelRef, Sample};

/// The number of the field in which a message of version 2 has its series.
const V2_SERIES_FIELD: u64 = 5;

/// The value of a field, by its wire type.
enum Value<'a> {
    Varint(u64),
    Fixed64([u8; 8]),
    Bytes(&'a [u8]),
}

/// The latest label at each position of a series, with its encoding. Neighbouring series share most labels, and to
/// compare one is quicker than to read it and check its UTF-8.
#[derive(Default)]
struct RecentLabels<'a>(Vec<(&'a [u8], LabelRef<'a>)>);

impl<'a> RecentLabels<'a> {
    fn read(&mut self, position: usize, message: &'a [u8]) -> Option<LabelRef<'a>> {
        if position >= self.0.len() {
            self.0.resize(position + 1, Default::default());
        }

        let recent = &mut self.0[position];
        if recent.0 != message {
            *recent = (message, read_label(message)?);
        }
        Some(recent.1)
    }
}

/// Calls `visit` with the labels and samples of each series. Returns `None` if the general decoder is needed, possibly
/// after some calls.
pub fn visit_series<'a>(
    mut message: &'a [u8],
    mut visit: impl FnMut(&[LabelRef<'a>], &[Sample]),
) -> Option<()> {
    let mut labels = Vec::new();
    let mut samples = Vec::new();
    let mut recent = RecentLabels::default();
    while !message.is_empty() {
        match take_field(&mut message)? {
            (1, Value::Bytes(series)) => {
                labels.clear();
                samples.clear();
                read_series(series, &mut recent, &mut labels, &mut samples)?;
                visit(&labels, &samples);
            }
            (1 | V2_SERIES_FIELD, _) => return None,
            _ => {}
        }
    }
    Some(())
}

fn read_series<'a>(
    mut message: &'a [u8],
    recent: &mut RecentLabels<'a>,
    labels: &mut Vec<LabelRef<'a>>,
    samples: &mut Vec<Sample>,
) -> Option<()> {
    while !message.is_empty() {
        match take_field(&mut message)? {
            (1, Value::Bytes(label)) => labels.push(recent.read(labels.len(), label)?),
            (2, Value::Bytes(sample)) => samples.push(read_sample(sample)?),
            (1 | 2, _) => return None,
            _ => {}
        }
    }
    Some(())
}

fn read_label(mut message: &[u8]) -> Option<LabelRef<'_>> {
    let mut label = LabelRef::default();
    while !message.is_empty() {
        match take_field(&mut message)? {
            (1, Value::Bytes(name)) => label.name = str::from_utf8(name).ok()?,
            (2, Value::Bytes(value)) => label.value = str::from_utf8(value).ok()?,
            _ => return None,
        }
    }
    Some(label)
}

fn read_sample(mut message: &[u8]) -> Option<Sample> {
    let mut sample = Sample::default();
    while !message.is_empty() {
        match take_field(&mut message)? {
            (1, Value::Fixed64(bytes)) => sample.value = f64::from_le_bytes(bytes),
            (2, Value::Varint(time)) => sample.timestamp = time.cast_signed(),
            _ => return None,
        }
    }
    Some(sample)
}

/// Takes the number and the value of a field from the front of a message.
#[inline(always)]
fn take_field<'a>(message: &mut &'a [u8]) -> Option<(u64, Value<'a>)> {
    let key = take_varint(message).filter(|key| (8..=u64::from(u32::MAX)).contains(key))?;

    let (value, rest) = match key & 7 {
        0 => (Value::Varint(take_varint(message)?), *message),
        1 => {
            let (bytes, rest) = message.split_first_chunk()?;
            (Value::Fixed64(*bytes), rest)
        }
        2 => {
            let length = usize::try_from(take_varint(message)?).ok()?;
            let (bytes, rest) = message.split_at_checked(length)?;
            (Value::Bytes(bytes), rest)
        }
        _ => return None,
    };

    *message = rest;
    Some((key >> 3, value))
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use test_support::random::{SeededRng, seed};

    use super::super::messages::{Label, TimeSeries, WriteRequest};
    use super::*;

    fn random_request(rng: &mut SeededRng) -> Vec<u8> {
        let text = |rng: &mut SeededRng| ["", "a", "job", "é☃"][rng.below(4)].to_string();
        let series = |rng: &mut SeededRng| TimeSeries {
            labels: (0..rng.below(4))
                .map(|_| Label {
                    name: text(rng),
                    value: text(rng),
                })
                .collect(),
            samples: (0..rng.below(3))
                .map(|_| Sample {
                    value: rng.below(5) as f64 / 2.0,
                    timestamp: rng.below(2_000) as i64 - 1_000,
                })
                .collect(),
        };

        let request = WriteRequest {
            timeseries: (0..rng.below(4)).map(|_| series(rng)).collect(),
            v2_timeseries: None,
        };
        request.encode_to_vec()
    }

    fn read(message: &[u8]) -> Option<WriteRequest> {
        let mut request = WriteRequest::default();
        visit_series(message, |labels, samples| {
            let label = |label: &LabelRef<'_>| Label {
                name: label.name.to_string(),
                value: label.value.to_string(),
            };
            request.timeseries.push(TimeSeries {
                labels: labels.iter().map(label).collect(),
                samples: samples.to_vec(),
            });
        })?;
        Some(request)
    }

    #[test]
    fn random_and_mutated_messages_are_read_like_the_general_decoder_or_left_to_it() {
        let mut rng = SeededRng::new(seed());
        for _ in 0..20_000 {
            let mut message = random_request(&mut rng);
            assert_eq!(read(&message).unwrap().encode_to_vec(), message);

            for _ in 0..=rng.below(3) {
                let start = rng.below(message.len() + 1);
                let end = message.len().min(start + rng.below(2));
                message.splice(start..end, [rng.below(256) as u8]);
            }
            if let Some(request) = read(&message) {
                let expected = WriteRequest::decode(&message[..]).unwrap();
                assert_eq!(request.encode_to_vec(), expected.encode_to_vec());
            }
        }
    }
}
