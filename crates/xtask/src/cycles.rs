//! Finds import cycles between the source files of a crate.
//!
//! A file depends on the file that defines an item that it imports by name or writes with a module path; re-exports are
//! followed. `mod` and `pub use` lines and `#[cfg(test)]` items add no dependency. Neither does an item defined in an ancestor
//! module: a child is part of its parent.
//! The analysis works on tokens, so it sees paths in macro calls, but no method calls.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow};
use proc_macro2::{Delimiter, TokenStream, TokenTree};

use crate::workspace::{manifests, relative};

/// Longest chain of re-exports that is followed. Glob imports can form loops.
const HOPS_MAX: usize = 6;

/// The segments of a Rust path. Those of a module start below the crate root.
type Segments = Vec<String>;
type Graph = BTreeMap<Segments, BTreeSet<Segments>>;

#[derive(Default)]
struct Module {
    file: PathBuf,
    children: Vec<String>,
    defined: BTreeSet<String>,
    /// Imports by local name, which is `*` for a glob.
    imports: Vec<(String, Segments)>,
    used: Vec<Segments>,
}

/// Describes every cycle in the workspace.
///
/// # Errors
/// A source file is not valid Rust.
pub fn violations(root: &Path) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for (dir, _) in manifests(root)? {
        for file in ["src/lib.rs", "src/main.rs", "lib.rs"] {
            let file = relative(root, &dir.join(file));
            found.extend(Crate::load(Path::new(&file), |path| fs::read_to_string(root.join(path)).ok())?.cycles());
        }
    }
    Ok(found)
}

struct Crate(BTreeMap<Segments, Module>);

impl Crate {
    fn load(root_file: &Path, read: impl Fn(&Path) -> Option<String>) -> Result<Self> {
        let mut modules = BTreeMap::new();
        let mut pending = vec![(Segments::new(), root_file.to_owned())];
        while let Some((name, file)) = pending.pop() {
            let Some(text) = read(&file) else { continue };
            let tokens = text.parse().map_err(|error| anyhow!("cannot parse {}: {error}", file.display()))?;
            let mut module = Module { file, ..Module::default() };
            module.scan(tokens);
            for child in &module.children {
                let child = joined(&name, child);
                let stem = root_file.with_file_name(child.join("/"));
                pending.extend([(child.clone(), stem.with_extension("rs")), (child, stem.join("mod.rs"))]);
            }
            modules.insert(name, module);
        }
        Ok(Self(modules))
    }

    /// Describes each strongly connected component by its edges.
    fn cycles(&self) -> BTreeSet<String> {
        let dependencies = |name: &Segments| {
            let targets = self.0[name].used.iter().filter_map(|path| self.resolve(name, path, HOPS_MAX));
            targets.filter(|target| !name.starts_with(target)).collect()
        };
        let edges: Graph = self.0.keys().map(|name| (name.clone(), dependencies(name))).collect();
        let closure: Graph = edges.keys().map(|name| (name.clone(), reachable(&edges, name))).collect();
        let describe = |name: &Segments| {
            let members: BTreeSet<_> = closure[name].iter().filter(|other| closure[*other].contains(name)).cloned().collect();
            let file = |name: &Segments| self.0[name].file.display();
            let mut text = format!("a cycle of {} files:", members.len());
            for from in &members {
                text.extend(edges[from].intersection(&members).map(|to| format!("\n    {} -> {}", file(from), file(to))));
            }
            text
        };
        edges.keys().filter(|name| closure[*name].contains(*name)).map(describe).collect()
    }

    /// The module that defines the item at `path`, or `None` for a module or an item of another crate.
    fn resolve(&self, from: &[String], path: &[String], hops: usize) -> Option<Segments> {
        let (first, rest) = path.split_first()?;
        let next = match first.as_str() {
            "crate" => Segments::new(),
            "super" => from.split_last()?.1.to_vec(),
            "self" => from.to_vec(),
            child => joined(from, child),
        };
        if self.0.contains_key(&next) {
            return self.resolve(&next, rest, hops);
        }
        let (module, hops) = (&self.0[from], hops.checked_sub(1)?);
        if let Some((_, import)) = module.imports.iter().find(|(name, _)| name == first) {
            return self.resolve(from, &[import, rest].concat(), hops);
        }
        if module.defined.contains(first) {
            return Some(from.to_vec());
        }
        let mut globs = module.imports.iter().filter(|(name, _)| name == "*");
        globs.find_map(|(_, glob)| self.resolve(from, &[glob, path].concat(), hops))
    }
}

impl Module {
    fn scan(&mut self, tokens: TokenStream) {
        let mut tokens = tokens.into_iter().peekable();
        let mut is_public = false;
        while let Some(token) = tokens.next() {
            if let TokenTree::Group(group) = &token {
                if group.delimiter() == Delimiter::Bracket && group.to_string().replace(' ', "") == "[cfg(test)]" {
                    tokens.find(|token| is_punct(token, ';') || is_block(token));
                } else {
                    self.scan(group.stream());
                }
                continue;
            }
            let word = token.to_string();
            match word.as_str() {
                // `use<..>` is a bound, not an import.
                "use" if !tokens.peek().is_some_and(|next| is_punct(next, '<')) => {
                    self.import(&[], tokens.by_ref().take_while(|token| !is_punct(token, ';')).collect(), is_public);
                }
                "mod" => self.children.extend(tokens.peek().map(ToString::to_string)),
                "fn" | "struct" | "enum" | "const" | "static" | "type" | "trait" => {
                    self.defined.extend(tokens.peek().map(ToString::to_string));
                }
                _ => {
                    let mut path = vec![word.clone()];
                    while (0..2).all(|_| tokens.next_if(|next| is_punct(next, ':')).is_some()) {
                        path.extend(tokens.next().map(|segment| segment.to_string()));
                    }
                    self.used.extend((path.len() > 1 && word.starts_with(char::is_lowercase)).then_some(path));
                }
            }
            is_public = word == "pub";
        }
    }

    /// Records a comma-separated list of `use` trees below `prefix`.
    fn import(&mut self, prefix: &[String], trees: TokenStream, is_public: bool) {
        for tree in Vec::from_iter(trees).split(|token| is_punct(token, ',')) {
            let words = tree.iter().filter(|token| matches!(token, TokenTree::Ident(_))).map(ToString::to_string);
            let segments = words.take_while(|word| word != "as").filter(|word| word != "self");
            let path: Segments = prefix.iter().cloned().chain(segments).collect();
            match tree.last() {
                None => {}
                Some(TokenTree::Group(group)) => self.import(&path, group.stream(), is_public),
                Some(last) => {
                    let name = Some(last.to_string()).filter(|name| name != "self").or_else(|| path.last().cloned());
                    self.used.extend((!is_public).then(|| path.clone()));
                    self.imports.extend(name.map(|name| (name, path)));
                }
            }
        }
    }
}

fn reachable(edges: &Graph, from: &Segments) -> BTreeSet<Segments> {
    let (mut found, mut pending) = (BTreeSet::new(), vec![from]);
    while let Some(name) = pending.pop() {
        pending.extend(edges[name].iter().filter(|next| found.insert((*next).clone())));
    }
    found
}

fn joined(parent: &[String], child: &str) -> Segments {
    [parent, &[child.to_owned()]].concat()
}

fn is_punct(token: &TokenTree, character: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == character)
}

fn is_block(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The cycles of a crate in which `a` uses `b`, `c` uses `a`, and `b` contains `code`.
    fn cycles(code: &str) -> Vec<String> {
        let b = format!("pub struct B; {code}");
        let files = BTreeMap::from([
            ("lib.rs", "mod a; mod b; mod c; pub use a::A as Alias; pub use c::*; struct Root(b::B);"),
            ("a.rs", "use crate::b::B; pub struct A(B);"),
            ("b/mod.rs", &b),
            ("c.rs", "pub const fn make() -> crate::a::A {}"),
        ]);
        let read = |path: &Path| files.get(path.to_str()?).map(|text| (*text).to_owned());
        Vec::from_iter(Crate::load(Path::new("lib.rs"), read).expect("the files are valid").cycles())
    }

    #[test]
    fn an_import_or_a_module_path_closes_a_cycle() {
        for code in [
            "use crate::a::A;",
            "use super::{Root, a::{A as _}};",
            "use crate::Alias;",
            "use crate::a::{self}; fn f(x: a::A) {}",
            "fn f() { assert!(crate::a::A::IS_SET) }",
            "#[cfg(test)] mod tests {} use crate::a::A;",
        ] {
            assert_eq!(cycles(code), ["a cycle of 2 files:\n    a.rs -> b/mod.rs\n    b/mod.rs -> a.rs"], "{code}");
        }
        assert!(cycles("use crate::make;")[0].starts_with("a cycle of 3 files"));
    }

    #[test]
    fn re_exports_ancestors_tests_and_text_close_none() {
        for code in [
            "pub(crate) use crate::a::A;",
            "use crate::Root;",
            "use other::a::A;",
            "#[cfg(test)] mod tests { use crate::a::A; }",
            "/// [`crate::a::A`]\nconst TEXT: &str = \"crate::a::A\";",
        ] {
            assert_eq!(cycles(code), [""; 0], "{code}");
        }
    }
}
