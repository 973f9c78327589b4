//! Names the command that deletes by value, when the node has refused to. The node's own message is InfluxDB's.

const REFUSAL: &str = "fields not supported in WHERE clause during deletion";

/// A sentence for the user, if a statement has failed with `message` because its condition has a field.
pub(crate) fn delete_hint(message: &str) -> Option<&'static str> {
    message.contains(REFUSAL).then_some(
        "To delete points by their values, give a DELETE with that condition to `hyperbytedb correct`, which shows a \
         preview first.",
    )
}
