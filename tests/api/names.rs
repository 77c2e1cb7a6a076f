//! Resolves paths to definitions.

use crate::source::{Id, Source};
use syn::Item;

/// What a path leads to.
#[derive(Clone)]
pub(crate) enum Target {
    Ours(Id),
    Outside,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Namespace {
    Types,
    Values,
}

pub(crate) struct Names<'a> {
    pub(crate) source: &'a Source,
}

impl Names<'_> {
    pub(crate) fn resolve(&self, module: Id, path: &[String], space: Namespace) -> Option<Target> {
        self.follow(module, path, space, &[])
    }

    /// `open` has the lookups in progress, because imports can form circles.
    fn follow(
        &self,
        module: Id,
        path: &[String],
        space: Namespace,
        open: &[(Id, &str)],
    ) -> Option<Target> {
        let mut current = Target::Ours(module);
        for (index, name) in path.iter().enumerate() {
            let space = if index + 1 == path.len() { space } else { Namespace::Types };
            current = match current {
                Target::Outside => break,
                // The remaining segments name a part of the item, such as a variant.
                Target::Ours(id) if self.source.definitions[id].item.is_some() => break,
                Target::Ours(id) => match self.find(id, name, space, open) {
                    Some(target) => target,
                    None if index > 0 => return None,
                    None => match self.source.crates.get(name) {
                        Some(root) => Target::Ours(*root),
                        None => Target::Outside,
                    },
                },
            };
        }
        Some(current)
    }

    fn find(&self, id: Id, name: &str, space: Namespace, open: &[(Id, &str)]) -> Option<Target> {
        let module = &self.source.definitions[id];
        let is_sought = |child: &Id| {
            let child = &self.source.definitions[*child];
            let home = match child.item {
                Some(Item::Fn(_) | Item::Const(_) | Item::Static(_)) => Namespace::Values,
                _ => Namespace::Types,
            };
            child.name == name && home == space
        };
        let local = match name {
            "crate" => Some(self.source.root(id)),
            "super" => Some(module.parent),
            "self" => Some(id),
            _ => module.children.iter().copied().find(is_sought),
        };
        if local.is_some() || open.contains(&(id, name)) {
            return local.map(Target::Ours);
        }
        let open = [open, &[(id, name)]].concat();
        let imports = |name| module.imports.iter().filter(move |import| import.name == name);
        imports(name).find_map(|import| self.follow(id, &import.path, space, &open)).or_else(|| {
            imports("*").find_map(|glob| {
                match self.follow(id, &glob.path, Namespace::Types, &open)? {
                    Target::Ours(inner) => self.find(inner, name, space, &open),
                    Target::Outside => None,
                }
            })
        })
    }
}
