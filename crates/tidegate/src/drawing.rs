//! Text bars and sparklines.

/// A bar for `count` out of `total`. Any non-zero count is visible.
pub fn bar(mark: char, count: u64, total: u64, width: usize) -> String {
    if count == 0 || total == 0 {
        return String::new();
    }
    let length = (count as f64 / total as f64 * width as f64).round() as usize;
    std::iter::repeat_n(mark, length.clamp(1, width)).collect()
}

/// A sparkline of a step function of `(time, count)`, scaled to `max`.
pub fn sparkline(steps: &[(i64, u64)], (begin, end): (i64, i64), max: u64, width: usize) -> String {
    const HEIGHTS: [char; 9] = [' ', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let column = |number: usize| {
        let at = begin + ((end - begin) as f64 * (number + 1) as f64 / width as f64) as i64;
        let count = steps.iter().take_while(|(from, _)| *from <= at).last().map_or(0, |(_, count)| *count);
        let height = (count as f64 / max.max(1) as f64 * 8.0).round() as usize;
        HEIGHTS[height.clamp(usize::from(count > 0), 8)]
    };
    (0..width).map(column).collect()
}

/// A stacked bar. Any non-zero part is visible.
pub fn stacked(parts: &[(char, u64)], width: usize) -> String {
    let total: u64 = parts.iter().map(|(_, count)| count).sum();
    let present = || parts.iter().filter(|(_, count)| *count > 0);
    let mut lengths: Vec<(char, usize)> =
        present().map(|(mark, count)| (*mark, ((*count as f64 / total as f64 * width as f64).round() as usize).max(1))).collect();
    // The longest part absorbs the rounding error.
    let used: usize = lengths.iter().map(|(_, length)| length).sum();
    if let Some((_, longest)) = lengths.iter_mut().max_by_key(|(_, length)| *length) {
        *longest = (*longest + width).saturating_sub(used);
    }
    lengths.into_iter().flat_map(|(mark, length)| std::iter::repeat_n(mark, length)).collect()
}
