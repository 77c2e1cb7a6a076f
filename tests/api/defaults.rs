//! Lists what applies where a user states nothing, as the sources have it, and the values of public constants.

use crate::{
    Lines,
    bodies::{self, Body, derives, type_name},
    constants::{self, EMPTY},
    names::Names,
    render::text,
    source::{Exposure, Id, Source, has, is_built},
};
use std::collections::{BTreeMap, BTreeSet};
use syn::{
    Attribute, Expr, Item, Meta, Stmt, Token,
    punctuated::Punctuated,
    visit::{self, Visit},
};

/// Longer values are documents or tables.
const MAX_VALUE: usize = 120;

/// `public` is today's listing of the libraries.
pub(crate) fn list(source: &Source, public: &Lines) -> Lines {
    let names = Names::new(source, public);
    let mut defaults = Defaults {
        names: &names,
        lines: Lines::new(),
        types: Lines::new(),
        inputs: BTreeMap::new(),
    };
    (0..source.definitions.len()).for_each(|id| defaults.add_type(id));
    let constants = public.iter().filter_map(|line| line.split_once(" const: "));
    // Lists of all variants grow, and advice is text.
    let constants =
        constants.filter(|(path, ty)| !path.ends_with("::ALL") && !ty.ends_with("::Advice"));
    let constants: BTreeSet<_> = constants.map(|(path, _)| without_modules(path)).collect();
    for body in bodies::all(source) {
        let name = body.owner.rsplit("::").next().unwrap_or_default();
        if constants.contains(&body.owner) || name.contains("DEFAULT") {
            defaults.add(&format!("{} is", body.owner), body.module, &body.code);
        }
        if body.owner.strip_suffix("::default").is_some_and(|ty| defaults.types.contains(ty)) {
            defaults.add_written_default(&body);
        }
        Fallbacks { defaults: &mut defaults, body: &body }.visit_expr(&body.code);
    }
    defaults.lines
}

struct Defaults<'a> {
    names: &'a Names<'a>,
    lines: Lines,
    /// The types that are public, or that are parsed from a command line or a file.
    types: Lines,
    /// For each crate, the fields of these types that a user can leave out.
    inputs: BTreeMap<&'a str, Lines>,
}

impl Defaults<'_> {
    fn add(&mut self, subject: &str, module: Id, code: &Expr) {
        let value = constants::value(self.names, module, code);
        let value = value.filter(|value| value.len() <= MAX_VALUE);
        self.lines.extend(value.map(|value| format!("{subject} {value}")));
    }

    fn add_type(&mut self, id: Id) {
        let definition = &self.names.source.definitions[id];
        let (attributes, fields): (_, Vec<_>) = match &definition.item {
            Some(Item::Struct(item)) => (&item.attrs, item.fields.iter().collect()),
            Some(Item::Enum(item)) => {
                (&item.attrs, item.variants.iter().flat_map(|v| &v.fields).collect())
            }
            _ => return,
        };
        let parsers = ["Args", "Parser", "Subcommand", "ValueEnum", "Deserialize"];
        let is_input = parsers.iter().any(|name| derives(attributes, name));
        let is_public = self.names.exposure(id) >= Some(Exposure::Hidden);
        if !(is_input || is_public) || !is_built(attributes) || definition.is_generated {
            return;
        }
        let owner = bodies::owner(self.names.source, id, &definition.name);
        if let Some(Item::Enum(item)) = &definition.item {
            let chosen = item.variants.iter().filter(|variant| has(&variant.attrs, "default"));
            self.lines
                .extend(chosen.map(|variant| format!("{owner} defaults to {}", variant.ident)));
        }
        for field in fields {
            let Some(name) = &field.ident else { continue };
            let is_offered = is_input || matches!(field.vis, syn::Visibility::Public(_));
            // The SDK takes options in builders, and in structs that can grow.
            let is_option = is_input
                || definition.name.ends_with("Builder")
                || is_offered && has(attributes, "non_exhaustive");
            if is_option && type_name(&field.ty) == "Option" {
                let inputs = self.inputs.entry(self.names.source.released_crate(id)).or_default();
                inputs.insert(name.to_string());
            }
            if !is_offered {
                continue;
            }
            let subject = format!("{owner} {name} defaults to");
            let stated = stated_default(&field.attrs);
            if let Some(Meta::NameValue(stated)) = stated {
                self.add(&subject, definition.parent, &value_of(stated));
            } else if stated.is_some() || derives(attributes, "Default") {
                self.lines.insert(format!("{subject} {}", zero(&field.ty)));
            }
        }
        self.types.insert(owner);
    }

    /// Adds each field of an `impl Default`, in the words that a derived one has.
    fn add_written_default(&mut self, body: &Body) {
        let owner = body.owner.trim_end_matches("::default");
        let Expr::Block(block) = &body.code else { return };
        match block.block.stmts.last() {
            Some(Stmt::Expr(Expr::Struct(value), None)) => {
                for field in &value.fields {
                    let subject = format!("{owner} {} defaults to", text(&field.member));
                    self.add(&subject, body.module, &field.expr);
                }
            }
            _ => self.add(&format!("{owner} defaults to"), body.module, &body.code),
        }
    }
}

/// Finds what a function puts in the place of an absent option or setting.
struct Fallbacks<'a, 'b> {
    defaults: &'a mut Defaults<'b>,
    body: &'a Body,
}

impl Fallbacks<'_, '_> {
    /// Adds a fallback, unless it is a phrase or the function's result.
    fn add(&mut self, subject: &str, code: &Expr) {
        let is_default = |value: &String| {
            let is_phrase = value.split('"').nth(1).is_some_and(|text| text.contains(' '));
            !is_phrase && !["Ok(", "Err(", "None"].iter().any(|start| value.starts_with(start))
        };
        let value = constants::value(self.defaults.names, self.body.module, code);
        self.defaults
            .lines
            .extend(value.filter(is_default).map(|value| format!("{subject} {value}")));
    }

    /// Returns the beginning of a line, if an expression begins with a field that can be left out.
    fn subject(&self, code: &Expr) -> Option<String> {
        let name = match code {
            Expr::Field(field) => text(&field.member),
            Expr::Path(variable) => text(variable),
            Expr::Reference(reference) => return self.subject(&reference.expr),
            Expr::MethodCall(call) => return self.subject(&call.receiver),
            _ => return None,
        };
        let inputs = self
            .defaults
            .inputs
            .get(self.defaults.names.source.released_crate(self.body.module))?;
        inputs.contains(&name).then(|| format!("{} without {name} takes", self.body.owner))
    }
}

impl Visit<'_> for Fallbacks<'_, '_> {
    fn visit_expr_method_call(&mut self, call: &syn::ExprMethodCall) {
        let methods = ["unwrap_or", "unwrap_or_else", "map_or", "map_or_else"];
        if methods.iter().any(|name| call.method == name)
            && let Some(subject) = self.subject(&call.receiver)
            && let Some(fallback) = call.args.first()
        {
            self.add(&subject, fallback);
        }
        visit::visit_expr_method_call(self, call);
    }

    fn visit_expr_match(&mut self, choice: &syn::ExprMatch) {
        for arm in choice.arms.iter().filter(|arm| !matches!(arm.pat, syn::Pat::Guard(_))) {
            let pattern = text(&arm.pat);
            // In the gateways' APIs, an absent string is an empty one.
            let subject = match pattern.split('|').find(|case| ["None", "\"\""].contains(case)) {
                Some("None") => self.subject(&choice.expr),
                Some(_) => Some(format!("{} without a word takes", self.body.owner)),
                None => None,
            };
            if let Some(subject) = subject {
                self.add(&subject, &arm.body);
            }
        }
        visit::visit_expr_match(self, choice);
    }
}

/// Returns the part of a field's attributes in which clap or serde gets a default.
fn stated_default(attributes: &[Attribute]) -> Option<Meta> {
    let ours = attributes.iter().filter(|a| a.path().is_ident("arg") || a.path().is_ident("serde"));
    let lists = ours.map(|a| a.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated));
    let mut parts = lists.flat_map(|list| list.expect("the compiler accepts the attribute"));
    let names =
        ["default", "default_value", "default_value_t", "default_values", "default_values_t"];
    parts.find(|part| names.iter().any(|name| part.path().is_ident(name)))
}

/// Serde names a function in a string.
fn value_of(stated: syn::MetaNameValue) -> Expr {
    match &stated.value {
        Expr::Lit(syn::ExprLit { lit: syn::Lit::Str(name), .. })
            if stated.path.is_ident("default") =>
        {
            name.parse().expect("the compiler accepts the path")
        }
        _ => stated.value,
    }
}

fn zero(ty: &syn::Type) -> &'static str {
    match type_name(ty).as_str() {
        "bool" => "false",
        "Option" => "None",
        "u8" | "u16" | "u32" | "u64" | "usize" | "i32" | "i64" => "0",
        _ => EMPTY,
    }
}

/// Turns a public path into the name that [`Body::owner`] has.
fn without_modules(path: &str) -> String {
    let parts = path.split("::").enumerate();
    let kept = parts.filter(|(at, name)| *at == 0 || name.starts_with(char::is_uppercase));
    kept.map(|(_, name)| name).collect::<Vec<_>>().join("::")
}
