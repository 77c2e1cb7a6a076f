//! Writes types and signatures so that only a change of their meaning changes the text.
//!
//! Paths are resolved, `Self` and private aliases are replaced, parameters lose their names, generic
//! parameters are numbered, and all bounds are sorted into one `where`.

use crate::{
    names::{Names, Namespace, Target},
    source::Id,
};
use quote::{ToTokens, format_ident};
use std::collections::{BTreeMap, BTreeSet};
use syn::{
    Expr, FnArg, GenericArgument, GenericParam, Generics, Item, Lifetime, PathArguments,
    ReturnType, Signature, Type, WherePredicate, parse_quote,
    visit_mut::{self, VisitMut},
};

/// The place in the source at which types are read.
#[derive(Clone)]
pub(crate) struct Scope<'a> {
    names: &'a Names<'a>,
    module: Id,
    /// The replacements of `Self` and of type parameters.
    types: BTreeMap<String, Type>,
    lifetimes: Vec<String>,
    /// Our definitions that the rendered texts name.
    pub(crate) mentioned: BTreeSet<Id>,
}

impl<'a> Scope<'a> {
    pub(crate) fn new(names: &'a Names<'a>, module: Id) -> Self {
        let (types, lifetimes, mentioned) = Default::default();
        Self { names, module, types, lifetimes, mentioned }
    }

    /// Brings generic parameters into scope, and returns them as `<…>` and their bounds as ` where …`.
    pub(crate) fn enter(&mut self, generics: &Generics) -> (String, String) {
        let mut predicates: Vec<WherePredicate> = Vec::new();
        let mut parameters = Vec::new();
        for parameter in &generics.params {
            parameters.push(match parameter {
                GenericParam::Lifetime(syn::LifetimeParam { lifetime, bounds, .. }) => {
                    self.lifetimes.push(lifetime.ident.to_string());
                    predicates.extend(bounds.iter().map(|bound| parse_quote!(#lifetime: #bound)));
                    format!("'l{}", self.lifetimes.len() - 1)
                }
                GenericParam::Type(syn::TypeParam { ident, bounds, default, .. }) => {
                    predicates.extend(bounds.iter().map(|bound| parse_quote!(#ident: #bound)));
                    let default = default.as_ref().map(|(_, ty)| format!(" = {}", self.ty(ty)));
                    self.number(ident) + &default.unwrap_or_default()
                }
                GenericParam::Const(constant) => {
                    format!("const {}: {}", self.number(&constant.ident), self.ty(&constant.ty))
                }
            });
        }
        predicates
            .extend(generics.where_clause.iter().flat_map(|clause| clause.predicates.clone()));
        let mut bounds = BTreeSet::new();
        for mut predicate in predicates {
            self.visit_where_predicate_mut(&mut predicate);
            if let WherePredicate::Type(syn::PredicateType { bounded_ty, bounds: all, .. }) =
                &predicate
            {
                bounds.extend(all.iter().map(|one| format!("{}: {}", text(bounded_ty), text(one))));
            } else {
                bounds.insert(text(&predicate));
            }
        }
        (enclose("<", parameters, ">"), enclose(" where ", bounds, ""))
    }

    pub(crate) fn set_self(&mut self, ty: &Type) {
        let mut ty = ty.clone();
        self.visit_type_mut(&mut ty);
        self.types.insert("Self".to_owned(), ty);
    }

    pub(crate) fn ty(&mut self, ty: &Type) -> String {
        let mut ty = ty.clone();
        self.visit_type_mut(&mut ty);
        text(&ty)
    }

    pub(crate) fn bound(&mut self, bound: &syn::TypeParamBound) -> String {
        let mut bound = bound.clone();
        self.visit_type_param_bound_mut(&mut bound);
        text(&bound)
    }

    /// Renders all but the function's name and `const`.
    pub(crate) fn signature(&mut self, signature: &Signature) -> String {
        let mut inner = self.clone();
        let (parameters, bounds) = inner.enter(&signature.generics);
        let inputs = signature.inputs.iter().map(|input| match input {
            FnArg::Receiver(receiver) => format!("self: {}", inner.ty(&receiver_type(receiver))),
            FnArg::Typed(typed) => inner.ty(&typed.ty),
        });
        let inputs = inputs.collect::<Vec<_>>().join(", ");
        let output = match &signature.output {
            ReturnType::Default => String::new(),
            ReturnType::Type(_, ty) => format!(" -> {}", inner.ty(ty)),
        };
        self.mentioned = inner.mentioned;
        let Signature { asyncness, safety, abi, .. } = signature;
        let kind = text(&quote::quote!(#asyncness #safety #abi fn));
        format!("{kind}{parameters}({inputs}){output}{bounds}")
    }

    fn number(&mut self, parameter: &syn::Ident) -> String {
        let name = format_ident!("T{}", self.types.keys().filter(|key| *key != "Self").count());
        self.types.insert(parameter.to_string(), parse_quote!(#name));
        name.to_string()
    }

    /// Replaces a path's start with its name in listings. Returns the target.
    fn rename(&mut self, path: &mut syn::Path, space: Namespace) -> Option<Id> {
        let written = segments(path);
        let (mut id, mut full) = (None, written.clone());
        if let Some(parameter) = self.types.get(&written[0]) {
            if written[0] != "Self"
                && let Type::Path(parameter) = parameter
            {
                full.splice(..1, segments(&parameter.path));
            }
        } else {
            match self.names.resolve(self.module, &written, space) {
                Some(Target::Ours(target, rest)) => {
                    id = Some(target);
                    full = self.names.name(target).split("::").map(str::to_owned).collect();
                    full.extend(rest);
                }
                Some(Target::Outside(outside)) => full = standard(outside),
                None => {}
            }
        }
        let arguments = path.segments.pop().expect("a path has an end").arguments;
        let segment = |name: &String| syn::PathSegment::from(format_ident!("{name}"));
        *path = syn::Path { leading_colon: None, segments: full.iter().map(segment).collect() };
        path.segments.last_mut().expect("a path has an end").arguments = arguments;
        id
    }

    /// Returns what an alias without a public path stands for, with the arguments of `path`.
    fn expand_alias(&mut self, id: Id, path: &syn::Path) -> Option<Type> {
        let definition = &self.names.source.definitions[id];
        let (Some(Item::Type(alias)), None) = (&definition.item, self.names.exposure(id)) else {
            return None;
        };
        let mut inner = Scope::new(self.names, definition.parent);
        if let PathArguments::AngleBracketed(list) = &path.segments.last()?.arguments {
            let arguments = list.args.iter().filter_map(|argument| match argument {
                GenericArgument::Type(ty) => Some(ty.clone()),
                _ => None,
            });
            let parameters = alias.generics.type_params().map(|p| p.ident.to_string());
            inner.types.extend(parameters.zip(arguments));
        }
        let mut ty = (*alias.ty).clone();
        inner.visit_type_mut(&mut ty);
        self.mentioned.append(&mut inner.mentioned);
        Some(ty)
    }
}

impl VisitMut for Scope<'_> {
    fn visit_type_mut(&mut self, ty: &mut Type) {
        let Type::Path(syn::TypePath { qself, path, .. }) = ty else {
            return visit_mut::visit_type_mut(self, ty);
        };
        if let Some(qself) = qself {
            // `<T as Trait>::Name`: only the trait is a path.
            self.visit_type_mut(&mut qself.ty);
            if qself.position > 0 {
                let name = path.segments.pop().expect("a path has an end");
                path.segments.pop_punct();
                self.visit_path_mut(path);
                qself.position = path.segments.len();
                path.segments.push(name);
            }
        } else if let Some(known) = path.get_ident().and_then(|n| self.types.get(&n.to_string())) {
            *ty = known.clone();
        } else {
            visit_mut::visit_path_mut(self, path);
            let id = self.rename(path, Namespace::Types);
            match id.and_then(|id| self.expand_alias(id, path)) {
                Some(expanded) => *ty = expanded,
                None => self.mentioned.extend(id),
            }
        }
    }

    fn visit_path_mut(&mut self, path: &mut syn::Path) {
        visit_mut::visit_path_mut(self, path);
        let id = self.rename(path, Namespace::Types);
        self.mentioned.extend(id);
    }

    /// The value of a constant is part of an array's type.
    fn visit_expr_mut(&mut self, expression: &mut Expr) {
        let Expr::Path(syn::ExprPath { path, .. }) = expression else {
            return visit_mut::visit_expr_mut(self, expression);
        };
        let id = self.rename(path, Namespace::Values);
        if let Some(definition) = id.map(|id| &self.names.source.definitions[id])
            && let Some(Item::Const(constant)) = &definition.item
        {
            *expression = (*constant.expr).clone();
            Scope::new(self.names, definition.parent).visit_expr_mut(expression);
        }
    }

    fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
        if let Some(index) = self.lifetimes.iter().rposition(|name| lifetime.ident == name) {
            lifetime.ident = format_ident!("l{index}");
        }
    }

    fn visit_named_arg_mut(&mut self, argument: &mut syn::NamedArg) {
        argument.name = None;
        self.visit_type_mut(&mut argument.ty);
    }
}

/// Spells out the type that `self`, `&self` or `&mut self` stands for.
fn receiver_type(receiver: &syn::Receiver) -> Type {
    match &receiver.kind {
        syn::ReceiverKind::Value => parse_quote!(Self),
        syn::ReceiverKind::Reference(_, lifetime, mutable) => {
            parse_quote!(&#lifetime #mutable Self)
        }
        syn::ReceiverKind::Typed(_, ty) => (**ty).clone(),
        _ => panic!("`{}` is a receiver of an unknown kind", text(receiver)),
    }
}

pub(crate) fn segments(path: &syn::Path) -> Vec<String> {
    path.segments.iter().map(|segment| segment.ident.to_string()).collect()
}

/// Gives an item of the standard library one spelling.
fn standard(mut path: Vec<String>) -> Vec<String> {
    const PRELUDE: &str = "boxed::Box clone::Clone cmp::Eq cmp::Ord cmp::PartialEq cmp::PartialOrd \
        convert::AsRef convert::From convert::Into convert::TryFrom default::Default \
        future::Future iter::Iterator marker::Copy marker::Send marker::Sync option::Option \
        result::Result string::String vec::Vec";
    if path.starts_with(&["prost".to_owned(), "alloc".to_owned()]) {
        path.remove(0);
    }
    if path.len() > 1 && ["std", "core", "alloc"].contains(&path[0].as_str()) {
        path[0] = "std".to_owned();
        if PRELUDE.split(' ').any(|known| known == path[1..].join("::")) {
            path.drain(..2);
        }
    }
    path
}

/// Joins a list between two texts, which an empty list does not get.
fn enclose(open: &str, list: impl IntoIterator<Item = String>, close: &str) -> String {
    let list = list.into_iter().collect::<Vec<_>>().join(", ");
    if list.is_empty() { list } else { format!("{open}{list}{close}") }
}

/// Prints tokens with spaces of our own, so that neither rustfmt nor a release of `syn` changes a line.
pub(crate) fn text(tokens: &impl ToTokens) -> String {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut text = String::new();
    for word in tokens.to_token_stream().to_string().split_whitespace() {
        if text.ends_with(is_word) && word.starts_with(is_word) {
            text.push(' ');
        }
        text.push_str(word);
    }
    let text = text.replace(",>", ">").replace(",)", ")");
    [(",", ", "), (";", "; "), ("+", " + "), ("=", " = "), ("->", " -> ")]
        .iter()
        .fold(text, |text, (tight, spaced)| text.replace(tight, spaced))
}
