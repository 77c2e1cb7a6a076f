//! Holds the imports between the folders of a crate to its table in `folders/`.
//!
//! A row is `FOLDER: FOLDER…`: a module, and the modules that its code may name. A row covers the
//! modules below it that have no row of their own. It can allow only rows above it, so folders
//! never form a circle; `*` allows all of those. A line that begins with a space continues a row.
//! `FOLDER + FOLDER: …` is a layer, whose modules may name each other. The first gives the row its name.
//!
//! Tests and the crate's root are free, and a module may export what lies below it. A name that the root exports counts for the folder that
//! defines it. A method call names no folder, so this test does not see it.

use crate::{
    Lines,
    names::{Names, Namespace, Target},
    source::{Id, Import, Source},
};
use proc_macro2::{Delimiter, TokenStream, TokenTree};
use quote::ToTokens;
use std::collections::BTreeSet;

/// Returns where a crate and its table disagree.
pub(crate) fn check(source: &Source, library: &str, table: &str) -> Vec<String> {
    let rows = rows(table);
    let root = source.crates[library];
    let mut findings = misplaced(&rows);
    let row_of = |module: &str| {
        let all = rows.iter().flat_map(|row| row.folders().map(move |folder| (folder, row)));
        let covering = all.filter(|(folder, _)| is_within(module, folder));
        covering.max_by_key(|(folder, _)| folder.len()).map(|(_, row)| row)
    };

    let modules = modules(source, root);
    for module in modules.iter().filter(|module| !module.contains("::")) {
        if row_of(module).is_none() {
            findings.push(format!("{} has no row", file(module)));
        }
    }
    let mut used = BTreeSet::new();
    for (module, path, target) in imports(source, root) {
        let (Some(from), Some(to)) = (row_of(&module), row_of(&target)) else { continue };
        let is_above = rows.iter().take_while(|row| *row != from).any(|row| row == to);
        let is_allowed = from.allowed.contains(&to.folder) || is_above && from.allowed == ["*"];
        if from != to && !is_allowed {
            let (file, from, to) = (file(&module), &from.folder, &to.folder);
            findings.push(format!("{file} names {path}, but `{from}` may not use `{to}`"));
        }
        used.insert((&from.folder, &to.folder));
    }
    for row @ Row { folder, allowed, .. } in &rows {
        for folder in row.folders().filter(|folder| !modules.contains(*folder)) {
            findings.push(format!("the row `{folder}` names no module"));
        }
        let unused = allowed.iter().filter(|to| *to != "*" && !used.contains(&(folder, to)));
        findings.extend(unused.map(|to| format!("`{folder}` does not use `{to}`: remove it")));
    }
    findings
}

/// Returns the paths of a crate's modules, from below its root.
pub(crate) fn modules(source: &Source, root: Id) -> Lines {
    let ids = (0..source.definitions.len()).filter(|id| *id != root && source.root(*id) == root);
    ids.filter(|id| source.definitions[*id].item.is_none()).map(|id| home(source, id)).collect()
}

#[derive(PartialEq)]
struct Row {
    folder: String,
    /// The other modules of a layer.
    beside: Vec<String>,
    allowed: Vec<String>,
}

impl Row {
    fn folders(&self) -> impl Iterator<Item = &String> {
        [&self.folder].into_iter().chain(&self.beside)
    }
}

fn is_within(module: &str, folder: &str) -> bool {
    format!("{module}::").starts_with(&format!("{folder}::"))
}

fn rows(table: &str) -> Vec<Row> {
    let lines = table.lines().map(|line| line.split('#').next().unwrap_or_default());
    let text = lines.collect::<Vec<_>>().join("\n").replace("\n ", " ");
    let row = |line: &str| {
        let mut words = line.split_whitespace().filter(|word| *word != "+").map(str::to_owned);
        let mut beside = vec![words.next()?];
        while !beside[beside.len() - 1].ends_with(':') {
            beside.push(words.next().expect("a row begins with `FOLDER:`"));
        }
        beside.last_mut()?.pop();
        Some(Row { folder: beside.remove(0), beside, allowed: words.collect() })
    };
    text.lines().filter_map(row).collect()
}

/// Returns each entry that points down the table. Every circle has one.
fn misplaced(rows: &[Row]) -> Vec<String> {
    let mut above = BTreeSet::from(["*"]);
    let mut findings = Vec::new();
    for Row { folder, allowed, .. } in rows {
        for to in allowed.iter().filter(|to| !above.contains(to.as_str())) {
            findings.push(format!("`{folder}` allows `{to}`, which is no row above it: a circle?"));
        }
        if !above.insert(folder) {
            findings.push(format!("`{folder}` has two rows"));
        }
    }
    findings
}

/// Returns each module, a path that its code names, and the module to which that path leads.
fn imports(source: &Source, root: Id) -> BTreeSet<(String, String, String)> {
    let is_ours = |id: Id| source.root(id) == root;
    let mut paths = Vec::new();
    let impls = source.impls.iter().filter(|(module, _)| is_ours(*module));
    let mut code = Vec::from_iter(impls.map(|(module, item)| (*module, item.to_token_stream())));
    for (id, definition) in source.definitions.iter().enumerate().filter(|(id, _)| is_ours(*id)) {
        let is_child = |name: &String| {
            name == "self"
                || definition.children.iter().any(|id| source.definitions[*id].name == *name)
        };
        let exports_child = |import: &Import| import.is_public && is_child(&import.path[0]);
        let needed = definition.imports.iter().filter(|import| !exports_child(import));
        paths.extend(needed.map(|import| (id, import.path.clone())));
        code.extend(definition.item.iter().map(|item| (definition.parent, item.to_token_stream())));
    }
    for (module, tokens) in code {
        paths.extend(scan(tokens, &[]).into_iter().map(|path| (module, path)));
    }
    let names = Names { source };
    let import = |(module, path): (Id, Vec<String>)| {
        let target = destination(&names, module, &path).filter(|id| is_ours(*id))?;
        Some((home(source, module), path.join("::"), home(source, target)))
    };
    paths.into_iter().filter_map(import).collect()
}

/// Returns the last module that a path names, or the definition if it names only the root. What a
/// folder exports again is thus a part of that folder.
fn destination(names: &Names<'_>, module: Id, path: &[String]) -> Option<Id> {
    let mut last = None;
    for length in 1..=path.len() {
        let resolve = |space| match names.resolve(module, &path[..length], space) {
            Some(Target::Ours(id)) => Some(id),
            _ => None,
        };
        let Some(id) = resolve(Namespace::Types).or_else(|| resolve(Namespace::Values)) else {
            break;
        };
        if names.source.definitions[id].item.is_some() {
            return last.filter(|last| *last != names.source.root(*last)).or(Some(id));
        }
        last = Some(id);
    }
    last
}

/// Returns the paths in code that begin with `crate` or `super`, also in macros and inner `use`s.
fn scan(tokens: TokenStream, prefix: &[String]) -> Vec<Vec<String>> {
    let (mut paths, mut path) = (Vec::new(), prefix.to_vec());
    let mut is_open = !prefix.is_empty();
    let mut tokens = tokens.into_iter();
    while let Some(token) = tokens.next() {
        match token {
            TokenTree::Ident(name) if is_open || name == "crate" || name == "super" => {
                if !is_open {
                    paths.push(std::mem::take(&mut path));
                }
                path.push(name.to_string());
                is_open = false;
            }
            TokenTree::Punct(mark) if mark.as_char() == ':' => is_open = !path.is_empty(),
            TokenTree::Group(group) if is_open => {
                paths.extend(scan(group.stream(), &std::mem::take(&mut path)));
                is_open = false;
            }
            TokenTree::Group(group)
                if group.delimiter() == Delimiter::Bracket
                    && group.stream().to_string() == "cfg (test)" =>
            {
                tokens.find(ends_item);
            }
            other => {
                // In the braces of a `use`, a comma begins the next path.
                is_open = !prefix.is_empty()
                    && matches!(&other, TokenTree::Punct(mark) if mark.as_char() == ',');
                let next = if is_open { prefix.to_vec() } else { Vec::new() };
                paths.push(std::mem::replace(&mut path, next));
                if let TokenTree::Group(group) = other {
                    paths.extend(scan(group.stream(), &[]));
                }
            }
        }
    }
    paths.push(path);
    // A single `super` is a visibility.
    paths.retain(|path| path.len() > prefix.len().max(1));
    paths
}

fn ends_item(token: &TokenTree) -> bool {
    match token {
        TokenTree::Group(group) => group.delimiter() == Delimiter::Brace,
        other => other.to_string() == ";",
    }
}

/// Returns the path of a module, or of an item's module, from below the crate's root.
fn home(source: &Source, id: Id) -> String {
    let definition = &source.definitions[id];
    if definition.parent == id {
        return String::new();
    }
    let above = home(source, definition.parent);
    match definition.item {
        Some(_) => above,
        None if above.is_empty() => definition.name.clone(),
        None => format!("{above}::{}", definition.name),
    }
}

fn file(module: &str) -> String {
    format!("src/{}.rs", module.replace("::", "/"))
}

mod tests {
    use super::*;

    /// Checks a crate in which the module `high::inner` has this code.
    fn findings(code: &str, table: &str) -> String {
        let text = format!(
            "mod low {{ pub struct S; pub fn f() {{}} }} pub use low::S;
             mod high {{ mod inner {{ {code} }} }}"
        );
        let mut source = Source::default();
        source.add_crate("a", "src/lib.rs".as_ref(), &|_| text.clone());
        check(&source, "a", table).join("\n")
    }

    #[test]
    fn every_way_to_name_a_folder_counts() {
        for code in [
            "use crate::low::f;",
            "use crate::{low::*};",
            "use crate::S;",
            "use super::super::low;",
            "fn g(_: crate::S) {}",
            "fn g() { use crate::{high, low::{f as h}}; }",
            "struct T; impl T { fn g() { assert!(crate::low::f()); } }",
        ] {
            let found = findings(code, "low:\nhigh:");
            assert!(found.starts_with("src/high/inner.rs names "), "{code}: {found}");
            assert!(found.ends_with("but `high` may not use `low`"), "{code}: {found}");
            assert_eq!(findings(code, "low: # comment\nhigh:\n  low"), "", "{code}");
            assert_eq!(findings(code, "low:\nhigh:\nhigh::inner: *"), "", "{code}");
        }
    }

    #[test]
    fn tests_may_name_any_folder() {
        let code = "#[cfg(test)] fn g() { crate::low::f() } #[cfg(test)] mod t { use crate::S; }";
        assert_eq!(findings(code, "low:\nhigh:"), "");
    }

    #[test]
    fn faults_of_a_table_are_found() {
        for (table, finding) in [
            ("low: high\nhigh: low", "`low` allows `high`, which is no row above it"),
            ("high: *\nlow:", "`high` may not use `low`"),
            ("low:\nhigh: low\nhigh::inner: low", "`high` does not use `low`"),
            ("high:", "src/low.rs has no row"),
            ("low:\nhigh: low\ngone:", "the row `gone` names no module"),
            ("low:\nhigh: low\nlow:", "`low` has two rows"),
        ] {
            let found = findings("use crate::S;", table);
            assert!(found.contains(finding), "{table}: {found}");
        }
    }
}
