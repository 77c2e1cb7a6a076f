//! Lists the words that the programs put into JSON: error and finding codes, states, kinds and the like.
//!
//! The code spells them as literals, so this reads all of them from the sources, also those that
//! no tour meets. It cannot see which words reach JSON, and so lists some that only text has.

use crate::{
    Lines,
    bodies::{self, Body},
    render::text,
    rules::CLOSED,
    source::{Source, has, is_built},
};
use proc_macro2::{TokenStream, TokenTree};
use std::collections::{BTreeMap, BTreeSet};
use syn::{
    Expr, Item, Lit, Pat, Stmt, Token,
    punctuated::Punctuated,
    visit::{self, Visit},
};

/// The fields of our structs that reach JSON as they are.
const FIELDS: [&str; 10] = [
    "action",
    "class",
    "code",
    "event",
    "kind",
    "lifecycle",
    "name",
    "outcome",
    "state",
    "subject",
];

pub(crate) fn list(source: &Source) -> Lines {
    let mut lines = Lines::new();
    let mut open = BTreeSet::new();
    for (id, definition) in source.definitions.iter().enumerate() {
        let Some(Item::Enum(item)) = &definition.item else { continue };
        let owner = bodies::owner(source, id, &definition.name);
        if has(&item.attrs, "non_exhaustive") {
            open.insert(owner.clone());
        }
        if is_built(&item.attrs) && bodies::derives(&item.attrs, "Serialize") {
            let spelling = bodies::serde_attributes(&item.attrs);
            for variant in &item.variants {
                let own = bodies::serde_attributes(&variant.attrs);
                lines.insert(format!("{owner} serializes {}{spelling}{own}", variant.ident));
            }
        }
    }
    for Body { owner, code, returns_text, .. } in bodies::all(source) {
        let mut words = Words { is_constant: !matches!(code, Expr::Block(_)), ..Words::default() };
        if returns_text {
            words.add_results("", &code);
        }
        words.visit_expr(&code);
        lines.extend(words.facts.iter().map(|fact| format!("{owner} {fact}")));
        let is_open = owner.rsplit_once("::").is_some_and(|(ty, _)| open.contains(ty));
        if returns_text && words.choices.len() > 1 && !is_open {
            lines.insert(format!("{owner}{CLOSED} {}", Vec::from_iter(words.choices).join(" ")));
        }
    }
    lines
}

/// The words of one function or constant.
#[derive(Default)]
struct Words {
    is_constant: bool,
    facts: Lines,
    /// Those that a branch yields.
    choices: Lines,
    /// The value of each variable so far.
    variables: BTreeMap<String, Expr>,
}

impl Words {
    /// Adds the words that an expression can yield, each with its field and variant if it has one.
    fn add_results(&mut self, field: &str, code: &Expr) {
        let mut words = results(code);
        // Among words, `in force` is a value too. Among phrases, it is text.
        let phrases = words.iter().filter(|(_, word)| word.contains(' ')).count();
        if 2 * phrases > words.len() && !field.starts_with("state") {
            words.retain(|(_, word)| !word.contains(' '));
        }
        for (variant, word) in words {
            let variant = variant.map(|name| format!(" for {name}")).unwrap_or_default();
            self.facts.insert(format!("{field}\"{word}\"{variant}"));
            if field.is_empty() {
                self.choices.insert(word.replace(' ', "+"));
            }
        }
    }

    fn add_field(&mut self, name: &str, value: &Expr) {
        let variable = if let Expr::Path(path) = value {
            self.variables.get(&text(path)).cloned()
        } else {
            None
        };
        self.add_results(&format!("{name}: "), variable.as_ref().unwrap_or(value));
    }

    /// Reads the members of `json!`, at any depth.
    fn add_json(&mut self, tokens: TokenStream) {
        let tokens = Vec::from_iter(tokens);
        let is = |token: &TokenTree, c| matches!(token, TokenTree::Punct(p) if p.as_char() == c);
        for member in tokens.split(|token| is(token, ',')) {
            let (name, value) = match member {
                [TokenTree::Literal(name), colon, value @ ..] if is(colon, ':') => {
                    (name.to_string(), value)
                }
                value => ("json".to_owned(), value),
            };
            match (syn::parse2::<Expr>(value.iter().cloned().collect()), value) {
                (Ok(value), _) => {
                    self.add_field(name.trim_matches('"'), &value);
                    self.visit_expr(&value);
                }
                (_, [TokenTree::Group(group)]) => self.add_json(group.stream()),
                _ => {}
            }
        }
    }
}

impl Visit<'_> for Words {
    fn visit_expr(&mut self, code: &Expr) {
        match code {
            Expr::Match(_) | Expr::If(_) if is_enumeration(code) => self.add_results("", code),
            Expr::Assign(assign) => {
                if let Expr::Index(target) = &*assign.left {
                    self.add_field(text(&target.index).trim_matches('"'), &assign.right);
                }
            }
            // These constructors take the class of an event, and the verb of a plan's row.
            Expr::Call(call)
                if ["::notice", "::remark"].iter().any(|name| text(&call.func).ends_with(name)) =>
            {
                call.args.iter().take(1).for_each(|word| self.add_field("class", word));
            }
            // A table, such as that of the exit codes with their kinds.
            Expr::Array(table)
                if matches!(table.elems.first(), Some(Expr::Tuple(_))) && self.is_constant =>
            {
                self.add_field("row", code);
            }
            // The fields of a diagnostic.
            Expr::MethodCall(call) if call.method == "with" && call.args.len() == 2 => {
                self.add_field(text(&call.args[0]).trim_matches('"'), &call.args[1]);
            }
            _ => {}
        }
        visit::visit_expr(self, code);
    }

    fn visit_local(&mut self, local: &syn::Local) {
        visit::visit_local(self, local);
        if let (Pat::Ident(name), Some(value)) = (&local.pat, &local.init) {
            self.variables.insert(name.ident.to_string(), Expr::clone(&value.expr));
        }
    }

    fn visit_field_value(&mut self, field: &syn::FieldValue) {
        let name = text(&field.member);
        if FIELDS.contains(&name.as_str()) {
            self.add_field(&name, &field.expr);
        }
        visit::visit_field_value(self, field);
    }

    fn visit_macro(&mut self, call: &syn::Macro) {
        if call.path.segments.last().is_some_and(|name| name.ident == "json") {
            self.add_json(call.tokens.clone());
        } else if call.path.is_ident("vec") {
            let items = call.parse_body_with(Punctuated::<Expr, Token![,]>::parse_terminated);
            items.iter().flatten().for_each(|item| self.visit_expr(item));
        }
    }
}

/// Two words in an `if` are mostly grammar, such as `is` and `are`.
fn is_enumeration(code: &Expr) -> bool {
    let words = results(code).into_iter().filter(|(_, word)| !word.contains(' '));
    words.count() > usize::from(matches!(code, Expr::If(_))) + 1
}

/// Returns the words that an expression can yield, and the variant for which it yields each.
fn results(code: &Expr) -> Vec<(Option<String>, String)> {
    let of_block = |block: &syn::Block| match block.stmts.last() {
        Some(Stmt::Expr(last, _)) => results(last),
        _ => Vec::new(),
    };
    match code {
        Expr::Lit(syn::ExprLit { lit: Lit::Str(word), .. }) if is_word(&word.value()) => {
            vec![(None, word.value())]
        }
        Expr::Match(choice) => {
            let of_arm = |arm: &syn::Arm| {
                let mut words = results(&arm.body);
                if let [(name @ None, _)] = &mut words[..]
                    && !matches!(arm.pat, syn::Pat::Guard(_))
                {
                    *name = variant(&arm.pat);
                }
                words
            };
            choice.arms.iter().flat_map(of_arm).collect()
        }
        Expr::If(choice) => {
            let otherwise = choice.else_branch.iter().flat_map(|(_, branch)| results(branch));
            of_block(&choice.then_branch).into_iter().chain(otherwise).collect()
        }
        Expr::Block(block) => of_block(&block.block),
        Expr::Tuple(tuple) => tuple.elems.iter().flat_map(results).collect(),
        Expr::Array(array) => array.elems.iter().flat_map(results).collect(),
        Expr::Call(call) => call.args.first().map(results).unwrap_or_default(),
        Expr::MethodCall(call) if call.args.is_empty() => results(&call.receiver),
        Expr::MethodCall(call)
            if ["map_or", "then_some", "unwrap_or"].iter().any(|name| call.method == name) =>
        {
            call.args.iter().chain([&*call.receiver]).flat_map(results).collect()
        }
        Expr::Closure(closure) => results(&closure.body),
        Expr::Return(syn::ExprReturn { expr: Some(inner), .. })
        | Expr::Reference(syn::ExprReference { expr: inner, .. })
        | Expr::Group(syn::ExprGroup { expr: inner, .. }) => results(inner),
        _ => Vec::new(),
    }
}

fn variant(pattern: &Pat) -> Option<String> {
    let path = match pattern {
        Pat::Path(pattern) => &pattern.path,
        Pat::Struct(pattern) => &pattern.path,
        Pat::TupleStruct(pattern) => &pattern.path,
        _ => return None,
    };
    // `Some` and `Ok` say nothing.
    path.segments.iter().skip(1).next_back().map(|name| name.ident.to_string())
}

fn is_word(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-. ".contains(c))
        && !text.ends_with(' ')
        && text.split(' ').count() <= 3
}
