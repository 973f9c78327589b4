//! Chooses the template of a name, exactly as InfluxDB's filter tree does.
//!
//! The walk takes the exact part at each level, else `*`, and never goes back. A name can therefore miss a filter that
//! matches it: with `a.b.c` and `a.*.d`, the name `a.b.d` matches neither. Existing series depend on this.

use foldhash::HashMap;

/// Maps filters to the indexes of their templates.
#[derive(Debug)]
pub(super) struct FilterTree {
    /// The first node is the root.
    nodes: Vec<FilterNode>,
}

#[derive(Debug, Default)]
struct FilterNode {
    children: HashMap<String, usize>,
    wildcard: Option<usize>,
    template: Option<usize>,
}

impl FilterTree {
    pub(super) fn new() -> Self {
        Self {
            nodes: vec![FilterNode::default()],
        }
    }

    pub(super) fn insert(&mut self, filter: &str, template: usize) {
        let mut index = 0;
        for part in filter.split('.') {
            let new_index = self.nodes.len();
            let parent = &mut self.nodes[index];
            // A new wildcard inherits the template that its parent has now, so the order of the entries matters.
            let (child, template) = if part == "*" {
                (*parent.wildcard.get_or_insert(new_index), parent.template)
            } else {
                let child = parent.children.entry(part.to_owned());
                (*child.or_insert(new_index), None)
            };
            if child == new_index {
                self.nodes.push(FilterNode {
                    template,
                    ..FilterNode::default()
                });
            }
            index = child;
        }
        self.nodes[index].template = Some(template);
    }

    /// The template of the node where the walk along `parts` stops.
    pub(super) fn find<'a>(&self, parts: impl Iterator<Item = &'a str>) -> Option<usize> {
        let mut node = &self.nodes[0];
        for part in parts {
            match node.children.get(part).copied().or(node.wildcard) {
                Some(child) => node = &self.nodes[child],
                None => break,
            }
        }
        node.template
    }
}
