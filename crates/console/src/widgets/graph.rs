//! A release graph as lanes beside the rows of a table, like a commit graph.
//!
//! Each release has at most one successor, so the graph is a tree below the latest. The largest subtree keeps the lane of its parent,
//! which bounds the lanes by the logarithm of the releases.

use askama::Template;

use super::Tone;

/// The part of the drawing in one row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Template)]
#[template(path = "widgets/graph.html")]
pub struct Node {
    /// All lower lanes pass this row.
    pub lane: usize,
    /// The lane of its successor.
    pub up: Option<usize>,
    pub predecessors: usize,
    /// `None` stands for several releases.
    pub tone: Option<Tone>,
}

/// Orders releases, given by the index of their successor, so that each is below it.
pub fn layout(successors: &[Option<usize>]) -> Vec<(usize, Node)> {
    let (mut children, mut roots) = (vec![Vec::new(); successors.len()], Vec::new());
    for (index, successor) in successors.iter().enumerate() {
        successor.map_or(&mut roots, |successor| &mut children[successor]).push(index);
    }
    let (mut order, mut sizes, mut visited) = (roots.clone(), vec![1; successors.len()], 0);
    while let Some(index) = order.get(visited) {
        order.extend(&children[*index]);
        visited += 1;
    }
    for index in order.into_iter().rev() {
        children[index].sort_by_key(|child| std::cmp::Reverse(sizes[*child]));
        sizes[index] += children[index].iter().map(|child| sizes[*child]).sum::<usize>();
    }
    let (mut rows, mut stack): (_, Vec<_>) = (Vec::new(), roots.into_iter().map(|root| (root, 0, None)).collect());
    while let Some((index, lane, up)) = stack.pop() {
        rows.push((index, Node { lane, up, predecessors: children[index].len(), tone: None }));
        stack.extend(children[index].iter().enumerate().map(|(rank, child)| (*child, lane + usize::from(rank > 0), Some(lane))));
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_side_branch_comes_first_and_the_main_line_keeps_its_lane() {
        let rows = layout(&[Some(1), Some(3), Some(3), None]);
        let places: Vec<_> = rows.iter().map(|(index, node)| (*index, node.lane, node.up)).collect();
        assert_eq!(places, [(3, 0, None), (2, 1, Some(0)), (1, 0, Some(0)), (0, 0, Some(0))]);
    }

    #[test]
    fn a_hundred_hotfix_branches_need_two_lanes() {
        let rows = layout(&(0..201).map(|index| (index < 200).then_some(index / 2 * 2 + 2)).collect::<Vec<_>>());
        assert_eq!((rows.len(), rows.iter().map(|(_, node)| node.lane).max()), (201, Some(1)));
    }
}
