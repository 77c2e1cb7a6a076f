//! Resolves paths to definitions, and gives each definition one name that no private module is part of.

use crate::{
    Lines,
    source::{Exposure, Id, Source},
};
use std::collections::{BTreeMap, BTreeSet};
use syn::Item;

/// What a path leads to.
#[derive(Clone)]
pub(crate) enum Target {
    /// A definition of ours, and the segments after it, such as a variant.
    Ours(Id, Vec<String>),
    Outside(Vec<String>),
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Namespace {
    Types,
    Values,
    Macros,
}

/// A path that other crates can write.
pub(crate) struct Export {
    pub(crate) path: String,
    pub(crate) target: Target,
    /// The lowest exposure along the path.
    pub(crate) exposure: Exposure,
}

pub(crate) struct Names<'a> {
    pub(crate) source: &'a Source,
    pub(crate) exports: Vec<Export>,
    /// The indexes in `exports` of each definition's paths.
    paths: BTreeMap<Id, Vec<usize>>,
    /// The paths under which the released listing has the items themselves, not re-exports.
    released: BTreeSet<&'a str>,
}

impl<'a> Names<'a> {
    pub(crate) fn new(source: &'a Source, released: &'a Lines) -> Self {
        let released = released.iter().filter(|line| !line.contains(" = use "));
        let released = released.filter_map(|line| line.split(' ').next()).collect();
        let mut names = Self { source, exports: Vec::new(), paths: BTreeMap::new(), released };
        for (name, root) in &source.crates {
            names.export(*root, name, Exposure::Documented, &[]);
        }
        names
    }

    /// Returns a definition's name in listings. A released name stays when a new path is shorter.
    pub(crate) fn name(&self, id: Id) -> String {
        let home = self.source.released_crate(id);
        let pathless = format!("{home}::_::{}", self.source.definitions[id].name);
        let stable = self.paths_of(id).filter(|export| export.exposure >= Exposure::Hidden);
        let best = stable.map(|export| export.path.as_str()).min_by_key(|path| {
            let is_abroad = path.split("::").next() != Some(home);
            (!self.released.contains(path), is_abroad, path.matches("::").count(), *path)
        });
        match best {
            Some(path) if self.released.contains(path) || !self.released.contains(&*pathless) => {
                path.to_owned()
            }
            _ => pathless,
        }
    }

    /// Returns the highest exposure among a definition's paths; `None` if it has no public path.
    pub(crate) fn exposure(&self, id: Id) -> Option<Exposure> {
        self.paths_of(id).map(|export| export.exposure).max()
    }

    pub(crate) fn resolve(&self, module: Id, path: &[String], space: Namespace) -> Option<Target> {
        self.follow(module, path, space, &[])
    }

    fn paths_of(&self, id: Id) -> impl Iterator<Item = &Export> {
        self.paths.get(&id).into_iter().flatten().map(|index| &self.exports[*index])
    }

    fn export(&mut self, module: Id, prefix: &str, exposure: Exposure, above: &[Id]) {
        if above.contains(&module) {
            return;
        }
        let (source, above) = (self.source, [above, &[module]].concat());
        let module = &source.definitions[module];
        let mut members = Vec::new();
        for id in &module.children {
            let child = &source.definitions[*id];
            members.push((&child.name, Target::Ours(*id, Vec::new()), child.exposure));
        }
        for import in module.imports.iter().filter(|import| import.exposure > Exposure::Private) {
            let resolve = |space| self.resolve(above[above.len() - 1], &import.path, space);
            let mut targets = Vec::from_iter(
                [Namespace::Types, Namespace::Values].into_iter().filter_map(resolve),
            );
            // A name of ours in one namespace looks like a foreign one in the other.
            if targets.iter().any(|target| matches!(target, Target::Ours(..))) {
                targets.retain(|target| matches!(target, Target::Ours(..)));
            }
            assert!(!targets.is_empty(), "cannot resolve {:?}", import.path);
            members
                .extend(targets.into_iter().map(|target| (&import.name, target, import.exposure)));
        }
        for (name, target, own) in members {
            let mut exposure = exposure.min(own);
            let mut inner = None;
            if let Target::Ours(id, _) = target {
                // A glob exports a module's members, even if the module is private.
                if name != "*" {
                    exposure = exposure.min(source.definitions[id].exposure);
                }
                inner = source.definitions[id].item.is_none().then_some(id);
            }
            if exposure == Exposure::Private {
                continue;
            }
            let is_flat = name == "*" && inner.is_some();
            let path = if is_flat { prefix.to_owned() } else { format!("{prefix}::{name}") };
            if let Some(inner) = inner {
                self.export(inner, &path, exposure, &above);
            }
            if let Target::Ours(id, rest) = &target
                && rest.is_empty()
                && name != "*"
            {
                self.paths.entry(*id).or_default().push(self.exports.len());
            }
            if !is_flat {
                self.exports.push(Export { path, target, exposure });
            }
        }
    }

    /// `open` has the lookups in progress, because imports can form circles.
    fn follow(
        &self,
        module: Id,
        path: &[String],
        space: Namespace,
        open: &[(Id, &str)],
    ) -> Option<Target> {
        let mut current = Target::Ours(module, Vec::new());
        for (index, name) in path.iter().enumerate() {
            let space = if index + 1 == path.len() { space } else { Namespace::Types };
            current = match current {
                Target::Outside(start) => Target::Outside([&start, &path[index..=index]].concat()),
                Target::Ours(id, rest) if self.source.definitions[id].item.is_some() => {
                    Target::Ours(id, [&rest, &path[index..=index]].concat())
                }
                Target::Ours(id, _) => match self.find(id, name, space, open) {
                    Some(target) => target,
                    None if index > 0 => return None,
                    None => match self.source.crates.get(name) {
                        Some(root) => Target::Ours(*root, Vec::new()),
                        None => Target::Outside(vec![name.clone()]),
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
            return local.map(|id| Target::Ours(id, Vec::new()));
        }
        let open = [open, &[(id, name)]].concat();
        let imports = |name| module.imports.iter().filter(move |import| import.name == name);
        imports(name).find_map(|import| self.follow(id, &import.path, space, &open)).or_else(|| {
            imports("*").find_map(|glob| {
                match self.follow(id, &glob.path, Namespace::Types, &open)? {
                    Target::Ours(inner, _) => self.find(inner, name, space, &open),
                    Target::Outside(_) => None,
                }
            })
        })
    }
}
