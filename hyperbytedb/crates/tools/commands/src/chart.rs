//! Draws series as lines on a terminal with Braille characters, each of which has two by four dots.

use std::fmt::Write;

/// The maximum number of lines that can still be told apart in a chart.
pub const MAX_CHART_LINES: usize = 8;

/// A line with its name and its points, sorted by time.
pub struct ChartLine {
    pub name: String,
    /// Times in milliseconds since 1970, and values.
    pub points: Vec<(f64, f64)>,
}

/// Returns the smallest and the largest value. If they are equal, the range is widened on both sides.
fn bounds(values: impl Iterator<Item = f64>) -> [f64; 2] {
    let values = values.filter(|value| value.is_finite());
    let (low, high) = values.fold((f64::MAX, f64::MIN), |(low, high), value| {
        (low.min(value), high.max(value))
    });
    match low < high {
        true => [low, high],
        false if low == f64::MAX => [0.0, 1.0],
        false => [low - 0.5, high + 0.5],
    }
}

/// Draws lines into the given number of columns and rows, with colours if the terminal supports them.
#[must_use]
pub fn draw(lines: &[ChartLine], (width, height): (u16, u16), is_coloured: bool) -> String {
    let points = || lines.iter().flat_map(|line| &line.points);
    let times = bounds(points().map(|(time, _)| *time));
    let values = bounds(points().map(|(_, value)| *value));
    let format_label =
        |value: f64| format!("{value:.*}", usize::from(values[1] - values[0] < 100.0) * 2);
    let labels = [values[1], f64::midpoint(values[0], values[1]), values[0]].map(format_label);
    let margin = labels.iter().map(String::len).max().unwrap_or_default();
    let mut canvas = Canvas::new(
        usize::from(width).saturating_sub(margin + 1),
        usize::from(height).saturating_sub(2),
    );
    for (line, colour) in lines.iter().zip(1..) {
        canvas.draw(&line.points, times, values, colour);
    }
    let legend = legend_entries(lines, &canvas);
    let mut text = String::new();
    for row in 0..canvas.height {
        let label = match row {
            0 => &labels[0],
            _ if row + 1 == canvas.height => &labels[2],
            _ if row == canvas.height / 2 => &labels[1],
            _ => "",
        };
        let _ = write!(text, "{label:>margin$}│");
        push_row(&mut text, &canvas, row, legend.get(row), is_coloured);
    }
    let _ = writeln!(text, "{:>margin$}└{}", "", "─".repeat(canvas.width));
    let [from, to] = times.map(format_time);
    let _ = writeln!(
        text,
        "{from}{to:>0$}",
        usize::from(width).saturating_sub(from.len())
    );
    text
}

/// The names and colours for the legend in the top right corner; empty if they do not fit.
fn legend_entries<'a>(lines: &'a [ChartLine], canvas: &Canvas) -> Vec<(&'a str, u8)> {
    let widest = lines.iter().map(|line| line.name.chars().count()).max();
    if lines.len() <= canvas.height / 2 && widest.unwrap_or_default() <= canvas.width / 2 {
        lines
            .iter()
            .map(|line| line.name.as_str())
            .zip(1..)
            .collect()
    } else {
        Vec::new()
    }
}

fn push_row(
    text: &mut String,
    canvas: &Canvas,
    row: usize,
    name: Option<&(&str, u8)>,
    is_coloured: bool,
) {
    let (name, name_colour) = name.copied().unwrap_or_default();
    let plot_width = canvas.width - name.chars().count();
    let cells = &canvas.cells[row * canvas.width..][..plot_width];
    let glyphs = cells.iter().map(|cell| (cell.to_char(), cell.colour));
    let mut colour = 0;
    let start = text.len();
    for (character, glyph_colour) in
        glyphs.chain(name.chars().map(|character| (character, name_colour)))
    {
        if is_coloured && glyph_colour != colour {
            let _ = match glyph_colour {
                0 => write!(text, "\x1b[0m"),
                _ => write!(text, "\x1b[38;5;{glyph_colour}m"),
            };
            colour = glyph_colour;
        }
        text.push(character);
    }
    if colour != 0 {
        text.push_str("\x1b[0m");
    }
    text.truncate(start + text[start..].trim_end().len());
    text.push('\n');
}

fn format_time(milliseconds: f64) -> String {
    let time = chrono::DateTime::from_timestamp_millis(milliseconds as i64);
    time.unwrap_or_default()
        .format("%Y-%m-%d %H:%M:%S")
        .to_string()
}

/// One character of the chart: a bit mask of its dots, and the colour of the last line drawn through it (0 for none).
#[derive(Debug, Clone, Copy, Default)]
struct BrailleCell {
    dots: u8,
    colour: u8,
}

impl BrailleCell {
    fn to_char(self) -> char {
        match self.dots {
            0 => ' ',
            dots => char::from_u32(0x2800 + u32::from(dots)).unwrap_or(' '),
        }
    }
}

struct Canvas {
    width: usize,
    height: usize,
    cells: Vec<BrailleCell>,
}

impl Canvas {
    fn new(width: usize, height: usize) -> Self {
        Self {
            width,
            height,
            cells: vec![BrailleCell::default(); width * height],
        }
    }

    /// Connects points. A point without a value interrupts the line.
    fn draw(&mut self, points: &[(f64, f64)], times: [f64; 2], values: [f64; 2], colour: u8) {
        let scale = |value: f64, [low, high]: [f64; 2], dots: usize| {
            (value - low) / (high - low) * dots.saturating_sub(1) as f64
        };
        let mut previous: Option<(f64, f64)> = None;
        for (time, value) in points {
            let x = scale(*time, times, self.width * 2);
            let y = scale(*value, values, self.height * 4);
            if !(x.is_finite() && y.is_finite()) {
                previous = None;
                continue;
            }
            let (from_x, from_y) = previous.unwrap_or((x, y));
            let steps = (x - from_x).abs().max((y - from_y).abs()).ceil().max(1.0);
            for step in 0..=steps as usize {
                let fraction = step as f64 / steps;
                self.set_dot(
                    from_x + (x - from_x) * fraction,
                    from_y + (y - from_y) * fraction,
                    colour,
                );
            }
            previous = Some((x, y));
        }
    }

    /// Sets a dot. The origin is the lower left corner.
    fn set_dot(&mut self, x: f64, y: f64, colour: u8) {
        const BITS: [[u8; 4]; 2] = [[0x40, 0x04, 0x02, 0x01], [0x80, 0x20, 0x10, 0x08]];
        let x = x.round() as usize;
        let y = y.round() as usize;
        let row = self.height.wrapping_sub(1 + y / 4);
        if let Some(cell) = self.cells.get_mut(row.saturating_mul(self.width) + x / 2) {
            cell.dots |= BITS[x % 2][y % 4];
            cell.colour = colour;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rising_line_is_drawn_within_axes() {
        let line = ChartLine {
            name: "v".into(),
            points: (0..100)
                .map(|second| (f64::from(second) * 1000.0, f64::from(second)))
                .collect(),
        };
        let text = draw(&[line], (60, 12), false);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 12);
        assert!(lines.iter().all(|line| line.chars().count() <= 60));
        assert!(lines[0].starts_with("99.00"), "{text}");
        assert!(text.contains("1970-01-01 00:00:00"), "{text}");
        let is_dot = |character: char| ('\u{2801}'..='\u{28ff}').contains(&character);
        let first_dot = |line: &str| line.chars().position(is_dot);
        let (high, low) = (first_dot(lines[2]).unwrap(), first_dot(lines[8]).unwrap());
        assert!(high > low, "{text}");
        assert!(draw(&[], (40, 5), false).lines().count() == 5);
        assert_eq!(draw(&[], (3, 1), false).lines().count(), 2);
    }

    #[test]
    fn chart_has_legend_colours_and_gaps() {
        let line = |name: &str, value: f64| ChartLine {
            name: name.into(),
            points: vec![(0.0, value), (1e3, f64::NAN), (2e3, value)],
        };
        let text = draw(&[line("low", 0.0), line("high", 9.0)], (40, 10), true);
        let rows: Vec<&str> = text.lines().collect();
        assert!(rows[0].contains("\x1b[38;5;1mlow\x1b[0m"), "{text}");
        assert!(rows[1].contains("\x1b[38;5;2mhigh\x1b[0m"), "{text}");
        let is_dot = |character: &char| ('\u{2801}'..='\u{28ff}').contains(character);
        assert_eq!(rows[7].chars().filter(is_dot).count(), 2, "{text}");
    }
}
