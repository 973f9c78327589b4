//! The tables and the JSON of InfluxData's program. Scripts cut them up, so tabs and keys must be exact.

use client::output::print;
use serde::Serialize;
use serde_json::ser::{PrettyFormatter, Serializer};

use super::Result;
use super::call::Call;

const TAB_WIDTH: usize = 8;

/// How one kind of resource is printed.
pub(super) struct Layout<T> {
    pub headers: &'static [&'static str],
    pub cells: fn(&T) -> Vec<String>,
    /// False for JSON that is not a route's, and keeps its own order.
    pub sorts_keys: bool,
}

/// The cell of a member that may be missing.
pub(super) fn optional_cell(member: Option<&impl ToString>) -> String {
    member.map(ToString::to_string).unwrap_or_default()
}

/// A column ends at the first tab stop after its longest cell.
fn format_table(rows: &[Vec<String>]) -> String {
    let length = |cell: &String| cell.chars().count();
    let columns = rows.first().map_or(0, Vec::len);
    let longest = |column: usize| {
        rows.iter()
            .map(|row| length(&row[column]))
            .max()
            .unwrap_or(0)
    };
    let stops: Vec<usize> = (0..columns)
        .map(|column| longest(column) / TAB_WIDTH + 1)
        .collect();
    let mut table = String::new();
    for row in rows {
        for (column, cell) in row.iter().enumerate() {
            table.push_str(cell);
            if column + 1 < columns {
                table.push_str(&"\t".repeat(stops[column] - length(cell) / TAB_WIDTH));
            }
        }
        table.push('\n');
    }
    table
}

impl<T: Serialize> Layout<T> {
    pub fn print_json(&self, value: &impl Serialize) -> Result {
        let mut value = serde_json::to_value(value)?;
        if self.sorts_keys {
            value.sort_all_objects();
        }
        let mut json = Vec::new();
        value.serialize(&mut Serializer::with_formatter(
            &mut json,
            PrettyFormatter::with_indent(b"\t"),
        ))?;
        print(&format!("{}\n", String::from_utf8(json)?));
        Ok(())
    }

    pub fn print_table(&self, call: &Call<'_>, items: &[T], is_deleted: bool) {
        let headers = self
            .headers
            .iter()
            .copied()
            .chain(is_deleted.then_some("Deleted"));
        let headers = (!call.is_on("hide-headers")).then(|| headers.map(str::to_string).collect());
        let rows = items.iter().map(|item| {
            let mut row = (self.cells)(item);
            row.extend(is_deleted.then(|| "true".to_string()));
            row
        });
        print(&format_table(
            &headers.into_iter().chain(rows).collect::<Vec<_>>(),
        ));
    }

    pub fn print_list(&self, call: &Call<'_>, items: &[T]) -> Result {
        if call.is_on("json") {
            return self.print_json(&items);
        }
        self.print_table(call, items, false);
        Ok(())
    }

    pub fn print(&self, call: &Call<'_>, item: &T) -> Result {
        self.print_item(call, item, false)
    }

    pub fn print_deleted(&self, call: &Call<'_>, item: &T) -> Result {
        self.print_item(call, item, true)
    }

    fn print_item(&self, call: &Call<'_>, item: &T, is_deleted: bool) -> Result {
        if call.is_on("json") {
            return self.print_json(item);
        }
        self.print_table(call, std::slice::from_ref(item), is_deleted);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_are_filled_with_tabs_to_the_stop_after_the_longest() {
        let rows = [["ID", "", "x"], ["0123456789abcdef", "1234567", ""]];
        let rows = rows.map(|row| row.map(String::from).to_vec());
        assert_eq!(
            format_table(&rows),
            "ID\t\t\t\tx\n0123456789abcdef\t1234567\t\n"
        );
        assert_eq!(format_table(&rows[..1]), "ID\t\tx\n");
    }
}
