//! The code of all functions and constants, private ones too, under names that survive a move
//! between modules.

use crate::{
    render::text,
    source::{Id, Source, is_built},
};
use syn::{Attribute, Expr, ImplItem, Item, ReturnType};

pub(crate) struct Body {
    /// `crate::function`, `crate::CONSTANT` or `crate::Type::method`.
    pub(crate) owner: String,
    pub(crate) module: Id,
    pub(crate) code: Expr,
    /// Whether the result is a string that the code spells out.
    pub(crate) returns_text: bool,
}

pub(crate) fn all(source: &Source) -> Vec<Body> {
    let mut bodies = Vec::new();
    let mut add = |module, name: String, (code, returns_text)| {
        bodies.push(Body { owner: owner(source, module, &name), module, code, returns_text });
    };
    for definition in source.definitions.iter().filter(|definition| !definition.is_generated) {
        let body = match &definition.item {
            Some(Item::Fn(item)) if is_built(&item.attrs) => function(&item.sig, &item.block),
            Some(Item::Const(item)) if is_built(&item.attrs) => (Expr::clone(&item.expr), false),
            Some(Item::Static(item)) if is_built(&item.attrs) => (Expr::clone(&item.expr), false),
            _ => continue,
        };
        add(definition.parent, definition.name.clone(), body);
    }
    for (module, block) in source.impls.iter().filter(|(module, _)| !is_generated(source, *module))
    {
        for member in &block.items {
            let (name, body) = match member {
                ImplItem::Fn(item) if is_built(&item.attrs) => {
                    (&item.sig.ident, function(&item.sig, &item.block))
                }
                ImplItem::Const(item) if is_built(&item.attrs) => {
                    (&item.ident, (Expr::clone(&item.expr), false))
                }
                _ => continue,
            };
            add(*module, format!("{}::{name}", type_name(&block.self_ty)), body);
        }
    }
    bodies
}

/// Prefixes a name with the crate that contains a definition.
pub(crate) fn owner(source: &Source, id: Id, name: &str) -> String {
    format!("{}::{name}", source.released_crate(id))
}

/// Returns a type's name without its module and its arguments.
pub(crate) fn type_name(ty: &syn::Type) -> String {
    match ty {
        syn::Type::Path(ty) => ty.path.segments.last().map(|last| last.ident.to_string()),
        syn::Type::Group(ty) => Some(type_name(&ty.elem)),
        _ => None,
    }
    .unwrap_or_else(|| "_".to_owned())
}

pub(crate) fn derives(attributes: &[Attribute], name: &str) -> bool {
    let lists = attributes.iter().filter(|attribute| attribute.path().is_ident("derive"));
    lists.map(text).any(|list| list.split(|c: char| !c.is_alphanumeric()).any(|word| word == name))
}

/// Returns the text of the `serde` attributes, with a space before each.
pub(crate) fn serde_attributes(attributes: &[Attribute]) -> String {
    let ours = attributes.iter().filter(|attribute| attribute.path().is_ident("serde"));
    ours.flat_map(|attribute| [" ".to_owned(), text(&attribute.meta)]).collect()
}

/// The listing of protocols covers generated code.
fn is_generated(source: &Source, module: Id) -> bool {
    source.definitions[module].children.iter().any(|id| source.definitions[*id].is_generated)
}

fn function(signature: &syn::Signature, block: &syn::Block) -> (Expr, bool) {
    let returns_text =
        matches!(&signature.output, ReturnType::Type(_, ty) if text(ty).contains("&'static str"));
    let block = syn::ExprBlock { attrs: Vec::new(), label: None, block: block.clone() };
    (syn::Expr::Block(block), returns_text)
}
