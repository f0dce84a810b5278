//! Prints results.

use comfy_table::{ContentArrangement, Table, presets};

/// Prints a titled table to standard output.
#[allow(clippy::print_stdout, reason = "the results are the output of this binary")]
pub fn print(title: &str, header: &[&str], rows: &[Vec<String>]) {
    let mut table = Table::new();
    table.load_style(presets::ASCII_MARKDOWN).set_content_arrangement(ContentArrangement::Disabled).set_header(header);
    rows.iter().for_each(|row| {
        table.add_row(row);
    });
    println!("\n## {title}\n\n{table}");
}

/// Prints one line to standard output.
#[allow(clippy::print_stdout, reason = "the results are the output of this binary")]
pub fn print_line(text: impl std::fmt::Display) {
    println!("{text}");
}
