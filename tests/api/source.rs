//! Reads crates into one table of items, as a build on Linux without features sees them.
//!
//! What this module cannot read fails the test: to skip it would leave items unguarded.

use crate::macros::Macro;
use quote::ToTokens;
use std::{collections::BTreeMap, path::Path};
use syn::{Attribute, Item, Meta, Token, UseTree, Visibility, punctuated::Punctuated};

/// The index of a definition in [`Source::definitions`].
pub(crate) type Id = usize;

/// Returns the text of a file.
pub(crate) type Read<'a> = &'a dyn Fn(&Path) -> String;

#[derive(Default)]
pub(crate) struct Source {
    pub(crate) definitions: Vec<Definition>,
    pub(crate) crates: BTreeMap<String, Id>,
    /// Each `impl` block with its module.
    pub(crate) impls: Vec<(Id, syn::ItemImpl)>,
    macros: BTreeMap<String, Macro>,
}

/// A module or another item with a name.
#[derive(Default)]
pub(crate) struct Definition {
    pub(crate) name: String,
    /// The enclosing module; a crate's root is its own parent.
    pub(crate) parent: Id,
    /// `None` for a module.
    pub(crate) item: Option<Item>,
    pub(crate) children: Vec<Id>,
    pub(crate) imports: Vec<Import>,
}

/// One name that a `use` brings into a module; `*` for a glob.
pub(crate) struct Import {
    pub(crate) name: String,
    pub(crate) path: Vec<String>,
    pub(crate) is_public: bool,
}

impl Source {
    pub(crate) fn add_crate(&mut self, name: &str, library: &Path, read: Read<'_>) {
        let root = self.definitions.len();
        let name = name.to_owned();
        self.crates.insert(name.clone(), root);
        self.definitions.push(Definition { name, parent: root, ..Default::default() });
        let folder = library.parent().expect("a file has a folder");
        self.add_items(root, parse(library, read).items, folder, read);
    }

    /// Returns the root of the crate that contains a definition.
    pub(crate) fn root(&self, id: Id) -> Id {
        let parent = self.definitions[id].parent;
        if parent == id { id } else { self.root(parent) }
    }

    fn add_items(&mut self, module: Id, items: Vec<Item>, folder: &Path, read: Read<'_>) {
        for item in items {
            let name = match &item {
                Item::Const(item) => &item.ident,
                Item::Enum(item) => &item.ident,
                Item::Fn(item) => &item.sig.ident,
                Item::Static(item) => &item.ident,
                Item::Struct(item) => &item.ident,
                Item::Trait(item) => &item.ident,
                Item::Type(item) => &item.ident,
                _ => {
                    self.add_other(module, item, folder, read);
                    continue;
                }
            };
            self.define(module, name.to_string(), Some(item));
        }
    }

    fn add_other(&mut self, module: Id, item: Item, folder: &Path, read: Read<'_>) {
        match item {
            Item::Mod(item) if is_built(&item.attrs) => self.add_module(module, item, folder, read),
            Item::Macro(item) if is_built(&item.attrs) => {
                self.add_macro(module, item, folder, read)
            }
            Item::Impl(item) if is_built(&item.attrs) => self.impls.push((module, item)),
            Item::Use(item) if is_built(&item.attrs) => {
                let is_public = matches!(item.vis, Visibility::Public(_));
                flatten(&item.tree, &[], is_public, &mut self.definitions[module].imports);
            }
            Item::Mod(_) | Item::Macro(_) | Item::Impl(_) | Item::Use(_) | Item::ForeignMod(_) => {}
            // A private one only brings macros into scope.
            Item::ExternCrate(item) if item.vis == syn::Visibility::Inherited => {}
            other => panic!("tests/api/source.rs cannot read `{}`", other.to_token_stream()),
        }
    }

    fn define(&mut self, parent: Id, name: String, item: Option<Item>) -> Id {
        let id = self.definitions.len();
        self.definitions[parent].children.push(id);
        self.definitions.push(Definition { name, parent, item, ..Default::default() });
        id
    }

    fn add_module(&mut self, parent: Id, mut item: syn::ItemMod, folder: &Path, read: Read<'_>) {
        let name = item.ident.to_string();
        let folder = folder.join(&name);
        let items = item.content.map(|(_, items)| items).unwrap_or_else(|| {
            let file = parse(&folder.with_extension("rs"), read);
            item.attrs.extend(file.attrs);
            file.items
        });
        if is_built(&item.attrs) {
            let module = self.define(parent, name, None);
            self.add_items(module, items, &folder, read);
        }
    }

    fn add_macro(&mut self, module: Id, item: syn::ItemMacro, folder: &Path, read: Read<'_>) {
        let input = item.mac.tokens;
        if let Some(name) = item.ident {
            self.macros.insert(name.to_string(), Macro::new(input));
            return;
        }
        let name = item.mac.path.segments.last().expect("a macro has a name").ident.to_string();
        match name.as_str() {
            "include_proto" | "thread_local" | "task_local" => {}
            _ => {
                let output = self.macros.get(&name).and_then(|rules| rules.expand(&input));
                let file: syn::File = (output.and_then(|output| syn::parse2(output).ok()))
                    .unwrap_or_else(|| panic!("cannot expand `{name}!` in {}", folder.display()));
                self.add_items(module, file.items, folder, read);
            }
        }
    }
}

fn parse(path: &Path, read: Read<'_>) -> syn::File {
    syn::parse_file(&read(path)).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

fn flatten(tree: &UseTree, prefix: &[String], is_public: bool, imports: &mut Vec<Import>) {
    let below = |name: &syn::Ident| {
        let last = (name != "self" || prefix.is_empty()).then(|| name.to_string());
        prefix.iter().cloned().chain(last).collect::<Vec<_>>()
    };
    let (name, path) = match tree {
        UseTree::Path(path) => return flatten(&path.tree, &below(&path.ident), is_public, imports),
        UseTree::Group(group) => {
            return group.items.iter().for_each(|tree| flatten(tree, prefix, is_public, imports));
        }
        UseTree::Name(name) => {
            let path = below(&name.ident);
            (path.last().cloned().unwrap_or_default(), path)
        }
        UseTree::Rename(rename) => (rename.rename.to_string(), below(&rename.ident)),
        UseTree::Glob(_) => ("*".to_owned(), prefix.to_vec()),
    };
    imports.push(Import { name, path, is_public });
}

/// Returns whether all `cfg` attributes hold.
fn is_built(attributes: &[Attribute]) -> bool {
    let mut conditions = attributes.iter().filter(|attribute| attribute.path().is_ident("cfg"));
    conditions.all(|attribute| holds(&attribute.meta))
}

fn holds(condition: &Meta) -> bool {
    let Meta::List(list) = condition else {
        let text = condition.to_token_stream().to_string();
        return text == "unix" || text == "target_os = \"linux\"";
    };
    let parts = list.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated);
    let parts = parts.expect("the compiler accepts the condition");
    match list.path.to_token_stream().to_string().as_str() {
        "any" => parts.iter().any(holds),
        "not" => !parts.iter().all(holds),
        _ => parts.iter().all(holds),
    }
}
