//! Streaming CSV reader with bounded rows and line numbers.

use std::io::{self, BufRead, Read};

use csv_core::{ReadRecordResult, Reader, ReaderBuilder};

use super::{COLUMNS_MAX, LINE_BYTES_MAX};

/// A parse error and its line.
#[derive(Debug, PartialEq, Eq)]
pub struct LineError {
    /// From 1.
    pub line: u64,
    /// The violated rule.
    pub rule: String,
}

/// Reads rows, skipping blank lines.
pub struct Rows<R> {
    input: R,
    reader: Reader,
    text: Vec<u8>,
    ends: Vec<usize>,
}

/// One row.
#[derive(Debug, PartialEq, Eq)]
pub struct Row<'a> {
    /// The line in which it begins, from 1.
    pub line: u64,
    text: &'a str,
    ends: &'a [usize],
}

impl<'a> Row<'a> {
    /// Its cells, without quotes.
    pub fn cells(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let text = self.text;
        let begins = std::iter::once(0).chain(self.ends.iter().copied());
        begins.zip(self.ends).map(move |(begin, end)| &text[begin..*end])
    }

    /// Number of cells.
    pub fn len(&self) -> usize {
        self.ends.len()
    }
}

impl<R: BufRead> Rows<R> {
    /// Rows whose cells are separated by `separator`.
    pub fn new(input: R, separator: u8) -> Self {
        let reader = ReaderBuilder::new().delimiter(separator).build();
        Self { input, reader, text: vec![0; LINE_BYTES_MAX], ends: vec![0; COLUMNS_MAX] }
    }

    /// The next row; `None` after the last.
    pub fn read(&mut self) -> Result<Option<Row<'_>>, LineError> {
        let (mut bytes, mut cells) = (0, 0);
        loop {
            let input = self.input.fill_buf().map_err(|error| LineError { line: self.reader.line(), rule: error.to_string() })?;
            // An extra newline at EOF terminates the last row, unless a quote is still open.
            let is_eof = input.is_empty();
            let input = if is_eof { &b"\n"[..] } else { input };
            let (result, read, written, ended) = self.reader.read_record(input, &mut self.text[bytes..], &mut self.ends[cells..]);
            if !is_eof {
                self.input.consume(read);
            }
            (bytes, cells) = (bytes + written, cells + ended);
            match result {
                ReadRecordResult::Record => break,
                ReadRecordResult::InputEmpty if !is_eof => {}
                ReadRecordResult::InputEmpty | ReadRecordResult::End if bytes + cells == 0 => return Ok(None),
                ReadRecordResult::InputEmpty | ReadRecordResult::End => {
                    return Err(self.error(bytes, "quotes must be closed: a quote in this row is unterminated".to_owned()));
                }
                ReadRecordResult::OutputFull | ReadRecordResult::OutputEndsFull => {
                    let rule =
                        format!("row must be at most {LINE_BYTES_MAX} bytes in {COLUMNS_MAX} cells; is a quote left open?");
                    return Err(self.error(bytes, rule));
                }
            }
        }
        let line = self.begin(bytes) - 1;
        match std::str::from_utf8(&self.text[..bytes]) {
            Ok(text) => Ok(Some(Row { line, text, ends: &self.ends[..cells] })),
            Err(error) => {
                let byte = self.text[error.valid_up_to()];
                let rule = format!(
                    "byte 0x{byte:02X} is not UTF-8: save the list as \"CSV UTF-8\", or set --encoding, e.g. windows-1252"
                );
                Err(LineError { line, rule })
            }
        }
    }

    /// The first line of the current row, provided that its terminator has not been read.
    fn begin(&self, bytes: usize) -> u64 {
        let within = self.text[..bytes].iter().filter(|byte| **byte == b'\n').count();
        self.reader.line().saturating_sub(u64::try_from(within).unwrap_or(u64::MAX))
    }

    fn error(&self, bytes: usize, rule: String) -> LineError {
        LineError { line: self.begin(bytes), rule }
    }
}

/// A reader that converts CR and CRLF to LF.
pub struct LineEnds<R> {
    input: R,
    is_after_return: bool,
}

impl<R> LineEnds<R> {
    pub fn new(input: R) -> Self {
        Self { input, is_after_return: false }
    }
}

impl<R: Read> Read for LineEnds<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let read = self.input.read(buffer)?;
            let mut kept = 0;
            for at in 0..read {
                let byte = buffer[at];
                let is_second = byte == b'\n' && self.is_after_return;
                self.is_after_return = byte == b'\r';
                if !is_second {
                    buffer[kept] = if byte == b'\r' { b'\n' } else { byte };
                    kept += 1;
                }
            }
            if kept > 0 || read == 0 {
                return Ok(kept);
            }
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::io::BufReader;

    use super::*;

    fn rows(text: &str) -> Result<Vec<(u64, Vec<String>)>, LineError> {
        // A tiny buffer makes rows span several reads.
        let mut rows = Rows::new(BufReader::with_capacity(3, LineEnds::new(text.as_bytes())), b',');
        let mut all = Vec::new();
        while let Some(row) = rows.read()? {
            all.push((row.line, row.cells().map(str::to_owned).collect()));
        }
        Ok(all)
    }

    #[test]
    fn quoted_cells_and_line_numbers_survive_any_line_ending() {
        let cells = |cells: &[&str]| cells.iter().map(|cell| (*cell).to_owned()).collect::<Vec<_>>();
        for end in ["\n", "\r\n", "\r"] {
            let text = "a,b\n\n\"x,\"\"1\"\"\",\"two\nlines\"\n,\nlast,".replace('\n', end);
            let expected = vec![
                (1, cells(&["a", "b"])),
                (3, cells(&["x,\"1\"", "two\nlines"])),
                (5, cells(&["", ""])),
                (6, cells(&["last", ""])),
            ];
            assert_eq!(rows(&text), Ok(expected), "{end:?}");
        }
        assert_eq!(rows(""), Ok(Vec::new()));
    }

    #[test]
    fn an_open_quote_is_named_by_the_line_where_it_opens() {
        let error = rows("a\nb\n\"c\nd\ne\n").unwrap_err();
        assert!(error.line == 3 && error.rule.contains("must be closed"), "{error:?}");
        assert_eq!(rows("a\n\"").unwrap_err().line, 2);
        let error = rows(&format!("a\n{}", "x".repeat(LINE_BYTES_MAX + 1))).unwrap_err();
        assert!(error.line == 2 && error.rule.contains("must be at most"), "{error:?}");
    }
}
