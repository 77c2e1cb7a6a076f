//! Lists the public API: one fact a line, which begins with the path of the item that it is about.

use crate::{
    Lines,
    names::{Names, Namespace, Target},
    render::{Scope, segments, text},
    rules::CLOSED,
    source::{Exposure, Id, Source, has, is_built},
};
use quote::quote;
use std::collections::BTreeSet;
use syn::{
    Attribute, Fields, Generics, ImplItem, Item, ItemImpl, Token, TraitItem, Type, parse_quote,
    punctuated::Punctuated,
};

#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) lines: Lines,
    /// The enums and structs that cannot grow, and are neither hidden nor generated.
    pub(crate) closed_types: Vec<String>,
    /// The definitions that have a public path, or that a listed line names.
    reached: BTreeSet<Id>,
}

/// Lists all crates. `released` only decides which of an item's paths is its name.
pub(crate) fn list(source: &Source, released: &Lines) -> Listing {
    let names = Names::new(source, released);
    let mut listing = Listing::default();
    listing.lines.extend(source.exported_macros.iter().cloned());
    listing.add_exports(&names);

    let mut impls = source.impls.clone();
    let mut listed = BTreeSet::new();
    // A signature can return a type without a public path, whose methods can then be called.
    while listed != listing.reached {
        for id in &listing.reached - &listed {
            listed.insert(id);
            listing.add_item(&names, id);
            let module = source.definitions[id].parent;
            impls.extend(derived(&names, id).into_iter().map(|block| (module, block)));
        }
        impls.retain(|(module, block)| !listing.add_impl(&names, *module, block));
    }
    listing
}

impl Listing {
    fn add(&mut self, path: &str, fact: impl AsRef<str>) {
        self.lines.insert(format!("{path} {}", fact.as_ref()));
    }

    /// Records that other crates can match, construct or implement an item with these members alone.
    fn close(&mut self, path: &str, members: impl IntoIterator<Item = String>) {
        let members: String = BTreeSet::from_iter(members).iter().flat_map(|m| [" ", m]).collect();
        self.lines.insert(format!("{path}{CLOSED}{members}"));
    }

    fn add_exports(&mut self, names: &Names<'_>) {
        for export in names.exports.iter().filter(|export| export.exposure >= Exposure::Hidden) {
            let name = match &export.target {
                Target::Outside(path) => path.join("::"),
                Target::Ours(id, _) if names.source.definitions[*id].item.is_none() => {
                    self.add(&export.path, "mod");
                    continue;
                }
                Target::Ours(id, rest) => {
                    self.reached.insert(*id);
                    rest.iter().fold(names.name(*id), |path, name| format!("{path}::{name}"))
                }
            };
            if name != export.path {
                self.add(&export.path, format!("= use {name}"));
            }
        }
    }

    fn add_item(&mut self, names: &Names<'_>, id: Id) {
        let definition = &names.source.definitions[id];
        let (path, mut scope) = (names.name(id), Scope::new(names, definition.parent));
        let mut declare = |kind: &str, generics: &Generics| {
            let (parameters, bounds) = scope.enter(generics);
            format!("{kind}{parameters}{bounds}")
        };
        let mut is_closed = false;
        match &definition.item {
            Some(Item::Struct(item)) => {
                self.add(&path, declare("struct", &item.generics));
                is_closed = self.add_fields(&path, &item.fields, &item.attrs, false, &mut scope);
            }
            Some(Item::Enum(item)) => {
                self.add(&path, declare("enum", &item.generics));
                is_closed = self.add_variants(&path, item, &mut scope);
            }
            Some(Item::Trait(item)) => {
                let kind = if item.unsafety.is_some() { "unsafe trait" } else { "trait" };
                let head = declare(kind, &item.generics);
                self.add_trait(&path, &head, item, &mut scope);
            }
            Some(Item::Type(item)) => {
                let head = declare("type", &item.generics);
                self.add(&path, format!("{head} = {}", scope.ty(&item.ty)));
            }
            Some(Item::Fn(item)) => self.add_function(&path, &item.sig, "", &mut scope),
            Some(Item::Const(item)) => self.add(&path, format!("const: {}", scope.ty(&item.ty))),
            Some(Item::Static(item)) => self.add(&path, format!("static: {}", scope.ty(&item.ty))),
            _ => {}
        }
        let exposure = names.exposure(id).unwrap_or(definition.exposure);
        if is_closed && exposure == Exposure::Documented && !definition.is_generated {
            self.closed_types.push(path);
        }
        self.reached.append(&mut scope.mentioned);
    }

    /// Lists the fields of a struct or a variant, and returns whether it is closed.
    fn add_fields(
        &mut self,
        path: &str,
        fields: &Fields,
        attributes: &[Attribute],
        is_variant: bool,
        scope: &mut Scope<'_>,
    ) -> bool {
        let mut is_closed = !has(attributes, "non_exhaustive");
        let mut members = Vec::new();
        for (index, field) in fields.iter().filter(|field| is_built(&field.attrs)).enumerate() {
            let name = field.ident.as_ref().map_or(index.to_string(), ToString::to_string);
            if is_variant || matches!(field.vis, syn::Visibility::Public(_)) {
                self.add(&format!("{path}::{name}"), format!("field: {}", scope.ty(&field.ty)));
            } else {
                is_closed = false;
            }
            members.push(name);
        }
        if is_closed && !(is_variant && matches!(fields, Fields::Unit)) {
            self.close(path, members);
        }
        if matches!(fields, Fields::Unit) && is_closed {
            self.add(path, "unit");
        }
        is_closed
    }

    fn add_variants(&mut self, path: &str, item: &syn::ItemEnum, scope: &mut Scope<'_>) -> bool {
        let variants = || item.variants.iter().filter(|variant| is_built(&variant.attrs));
        for variant in variants() {
            let path = format!("{path}::{}", variant.ident);
            let is_closed = self.add_fields(&path, &variant.fields, &variant.attrs, true, scope);
            if !is_closed {
                self.add(&path, "variant");
            }
            if let Some((_, value)) = &variant.discriminant {
                self.add(&path, format!("= {}", text(value)));
            }
        }
        let is_closed = !has(&item.attrs, "non_exhaustive");
        if is_closed {
            self.close(path, variants().map(|variant| variant.ident.to_string()));
        }
        is_closed
    }

    fn add_trait(&mut self, path: &str, head: &str, item: &syn::ItemTrait, scope: &mut Scope<'_>) {
        let mut bounds = |bounds: &Punctuated<syn::TypeParamBound, Token![+]>| {
            let sorted: BTreeSet<_> = bounds.iter().map(|bound| scope.bound(bound)).collect();
            let list = Vec::from_iter(sorted).join(" + ");
            if list.is_empty() { list } else { format!(": {list}") }
        };
        self.add(path, format!("{head}{}", bounds(&item.supertraits)));
        for member in &item.items {
            if let TraitItem::Type(ty) = member {
                self.add(&format!("{path}::{}", ty.ident), format!("type{}", bounds(&ty.bounds)));
            }
        }
        let mut required = Vec::new();
        for member in &item.items {
            let (name, has_default) = match member {
                TraitItem::Fn(function) if is_built(&function.attrs) => {
                    let name = &function.sig.ident;
                    self.add_function(&format!("{path}::{name}"), &function.sig, "", scope);
                    (name, function.default.is_some())
                }
                TraitItem::Const(constant) => {
                    let fact = format!("const: {}", scope.ty(&constant.ty));
                    self.add(&format!("{path}::{}", constant.ident), fact);
                    (&constant.ident, constant.default.is_some())
                }
                TraitItem::Type(ty) => (&ty.ident, ty.default.is_some()),
                TraitItem::Fn(_) => continue,
                _ => panic!("cannot read a member of {path}"),
            };
            required.extend((!has_default).then(|| name.to_string()));
        }
        self.close(path, required);
    }

    fn add_function(
        &mut self,
        path: &str,
        sig: &syn::Signature,
        note: &str,
        scope: &mut Scope<'_>,
    ) {
        self.add(path, scope.signature(sig) + note);
        // On a line of its own, because a function may become `const`.
        if sig.constness.is_some() {
            self.add(path, "is const");
        }
    }

    /// Lists a block and returns `true`, if all our types and traits in its head are reached.
    fn add_impl(&mut self, names: &Names<'_>, module: Id, block: &ItemImpl) -> bool {
        let mut scope = Scope::new(names, module);
        let (parameters, bounds) = scope.enter(&block.generics);
        // A bound may be a private trait, as in a sealed `impl`.
        scope.mentioned.clear();
        scope.set_self(&block.self_ty);
        let ty = scope.ty(&block.self_ty);
        let implemented = block.trait_.as_ref().map(|(path, _)| scope.bound(&parse_quote!(#path)));
        if !scope.mentioned.is_subset(&self.reached) {
            return false;
        }
        let owner = ty.split('<').next().unwrap_or_default();
        if let Some(implemented) = implemented {
            let head = format!("impl{parameters} {implemented}{bounds}");
            self.add(&ty, &head);
            for member in &block.items {
                if let ImplItem::Type(member) = member {
                    let value = scope.ty(&member.ty);
                    self.add(&ty, format!("{head} {{ type {} = {value} }}", member.ident));
                }
            }
        } else {
            let note = if owner == ty { String::new() } else { format!(" in {ty}{bounds}") };
            self.add_methods(owner, &note, block, &mut scope);
        }
        self.reached.append(&mut scope.mentioned);
        true
    }

    fn add_methods(&mut self, owner: &str, note: &str, block: &ItemImpl, scope: &mut Scope<'_>) {
        let is_stable = |visibility, attributes: &[Attribute]| {
            Exposure::new(visibility, &[attributes, &block.attrs].concat()) >= Exposure::Hidden
        };
        for member in &block.items {
            match member {
                ImplItem::Fn(item) if is_stable(&item.vis, &item.attrs) => {
                    let path = format!("{owner}::{}", item.sig.ident);
                    self.add_function(&path, &item.sig, note, scope);
                }
                ImplItem::Const(item) if is_stable(&item.vis, &item.attrs) => {
                    let fact = format!("const: {}{note}", scope.ty(&item.ty));
                    self.add(&format!("{owner}::{}", item.ident), fact);
                }
                ImplItem::Fn(_) | ImplItem::Const(_) => {}
                _ => panic!("cannot read a member of {owner}"),
            }
        }
    }
}

/// Returns the heads of a type's derived `impl` blocks, so that a written one can replace each.
fn derived(names: &Names<'_>, id: Id) -> Vec<ItemImpl> {
    let definition = &names.source.definitions[id];
    let (name, generics, attributes, fields): (_, _, _, Vec<_>) = match &definition.item {
        Some(Item::Struct(item)) => {
            (&item.ident, &item.generics, &item.attrs, item.fields.iter().collect())
        }
        Some(Item::Enum(item)) => {
            let fields = item.variants.iter().flat_map(|variant| &variant.fields);
            (&item.ident, &item.generics, &item.attrs, fields.collect())
        }
        _ => return Vec::new(),
    };
    let mut traits = Vec::new();
    for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("derive")) {
        let list = attribute.parse_args_with(Punctuated::<syn::Path, Token![,]>::parse_terminated);
        for path in list.expect("the compiler accepts the list") {
            let full = match names.resolve(definition.parent, &segments(&path), Namespace::Macros) {
                Some(Target::Outside(full)) => full.join("::"),
                _ => text(&path),
            };
            traits.extend(match full.as_str() {
                "Debug" => vec![(quote!(std::fmt::Debug), true)],
                "Hash" => vec![(quote!(std::hash::Hash), true)],
                "thiserror::Error" => {
                    vec![(quote!(std::error::Error), false), (quote!(std::fmt::Display), false)]
                }
                _ => vec![(full.parse().expect("a path consists of tokens"), true)],
            });
        }
    }
    let sources = fields.into_iter().filter(|field| has(&field.attrs, "from"));
    traits.extend(sources.map(|syn::Field { ty, .. }| (quote!(From<#ty>), false)));

    let block = |(implemented, bounds_parameters)| {
        let mut generics = generics.clone();
        if bounds_parameters {
            generics.type_params_mut().for_each(|p| p.bounds.push(parse_quote!(#implemented)));
        }
        let (parameters, arguments, bounds) = generics.split_for_impl();
        let ty: Type = parse_quote!(#name #arguments);
        let head = quote!(impl #parameters #implemented for #ty #bounds {});
        parse_quote!(#head)
    };
    traits.into_iter().map::<ItemImpl, _>(block).collect()
}
