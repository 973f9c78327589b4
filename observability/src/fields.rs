//! Formats the fields of spans and events in text logs: `name=value`, without colours.

use std::error::Error;
use std::fmt::{self, Debug};

use tracing::field::{Field, Visit};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::Writer;

/// Writes the same format as `tracing_subscriber` without colours, in a fraction of the time. That matters because the
/// fields of each request's span are formatted even if no line is logged.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PlainFields;

impl<'writer> FormatFields<'writer> for PlainFields {
    fn format_fields<R: RecordFields>(&self, writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut visitor = LineVisitor {
            writer,
            is_empty: true,
            result: Ok(()),
        };
        fields.record(&mut visitor);
        visitor.result
    }
}

struct LineVisitor<'writer> {
    writer: Writer<'writer>,
    is_empty: bool,
    result: fmt::Result,
}

impl LineVisitor<'_> {
    fn write(&mut self, field: &Field, write_value: impl FnOnce(&mut Writer<'_>) -> fmt::Result) {
        if self.result.is_err() {
            return;
        }
        self.result = self
            .write_name(field.name())
            .and_then(|()| write_value(&mut self.writer));
    }

    fn write_name(&mut self, name: &str) -> fmt::Result {
        if !std::mem::replace(&mut self.is_empty, false) {
            self.writer.write_char(' ')?;
        }
        if name == "message" {
            return Ok(());
        }
        self.writer.write_str(name)?;
        self.writer.write_char('=')
    }
}

/// Returns true if the text needs no escaping between quotes, so nothing in it can be mistaken for another field.
fn is_plain(text: &str) -> bool {
    text.bytes()
        .all(|byte| matches!(byte, b' '..=b'~') && !matches!(byte, b'"' | b'\\'))
}

impl Visit for LineVisitor<'_> {
    fn record_str(&mut self, field: &Field, value: &str) {
        if field.name() == "message" {
            return self.record_debug(field, &format_args!("{value}"));
        }
        self.write(field, |writer| {
            if !is_plain(value) {
                return write!(writer, "{value:?}");
            }
            writer.write_char('"')?;
            writer.write_str(value)?;
            writer.write_char('"')
        });
    }

    fn record_error(&mut self, field: &Field, value: &(dyn Error + 'static)) {
        self.write(field, |writer| write!(writer, "{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.write(field, |writer| write!(writer, "{value:?}"));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tracing_subscriber::Registry;
    use tracing_subscriber::fmt::MakeWriter;
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[derive(Clone, Default)]
    struct LogBuffer(Arc<Mutex<Vec<u8>>>);

    impl std::io::Write for LogBuffer {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    impl<'a> MakeWriter<'a> for LogBuffer {
        type Writer = Self;

        fn make_writer(&'a self) -> Self {
            self.clone()
        }
    }

    /// Logs some spans and events, with [`PlainFields`] if `plain` is set, and returns the output.
    fn log_output(plain: bool) -> String {
        let log = LogBuffer::default();
        let layer = tracing_subscriber::fmt::layer()
            .with_ansi(false)
            .without_time()
            .with_writer(log.clone());
        let subscriber: Box<dyn tracing::Subscriber + Send + Sync> = if plain {
            Box::new(Registry::default().with(layer.fmt_fields(PlainFields)))
        } else {
            Box::new(Registry::default().with(layer))
        };
        tracing::subscriber::with_default(subscriber, || {
            let forged = "a\" path=\"/b";
            let path = "/wr\u{1b}ite\nline";
            let span =
                tracing::info_span!("request", id = forged, path, status = tracing::field::Empty);
            let _guard = span.enter();
            span.record("status", 204);
            let error: &(dyn Error + 'static) = &std::fmt::Error;
            tracing::info!(
                ratio = 0.5,
                error,
                count = 3_u64,
                on = true,
                "done {}",
                "so"
            );
            tracing::warn!(shown = %"a b", debugged = ?Some("x"), empty = "");
        });
        let bytes = log.0.lock().unwrap().clone();
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn output_matches_tracing_subscriber() {
        let plain = log_output(true);
        assert_eq!(plain, log_output(false));
        assert!(plain.contains(r#"id="a\" path=\"/b""#), "{plain}");
        assert_eq!(plain.lines().count(), 2);
    }
}
