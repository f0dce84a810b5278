//! CSV that spreadsheets read as text.

/// Appends a record. A field that a spreadsheet would evaluate gets a leading apostrophe.
pub fn record(out: &mut String, fields: &[&str]) {
    for (index, field) in fields.iter().enumerate() {
        out.push_str(if index == 0 { "\"" } else { ",\"" });
        // Where the list separator is a semicolon, a spreadsheet ignores our quotes and may begin a cell within the field.
        for part in field.split_inclusive([';', '\t', '\n', '\r']) {
            if part
                .trim_start_matches(|c: char| c.is_whitespace() || c == '"')
                .starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
            {
                out.push('\'');
            }
            out.push_str(&part.replace('"', "\"\""));
        }
        out.push('"');
    }
    out.push_str("\r\n");
}

/// A whole file, whose first record is the [`header`].
pub fn document(records: &[Vec<String>]) -> String {
    let mut fields = records.iter().map(|own| Vec::from_iter(own.iter().map(String::as_str)));
    let mut out = header(&fields.next().unwrap_or_default());
    fields.for_each(|fields| record(&mut out, &fields));
    out
}

/// The first record, after the byte order mark by which Excel recognizes UTF-8.
pub fn header(names: &[&str]) -> String {
    format!("\u{feff}{}\r\n", names.join(","))
}

#[cfg(test)]
mod tests {
    #[test]
    fn no_cell_begins_a_formula() {
        let mut out = String::new();
        super::record(&mut out, &["=1+1", " @x", "a;-1", "say \"a,b\"", "a-b", ""]);
        assert_eq!(out.trim_end(), r#""'=1+1","' @x","a;'-1","say ""a,b""","a-b","""#);
    }
}
