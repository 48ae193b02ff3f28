//! Every `pub` item has a user. The compiler doesn't report an unused item that its crate exports.

use std::collections::BTreeMap;

use proc_macro2::{Ident, TokenStream, TokenTree};
use syn::Visibility;
use syn::visit::{self, Visit};

use crate::sources::{self, Source};

/// Counts how often each name is written, other than in imports. Items with the same name count as one.
#[derive(Default)]
struct Names {
    mentions: BTreeMap<String, usize>,
    public_definitions: BTreeMap<String, usize>,
}

impl Names {
    fn mention(&mut self, name: String) {
        *self.mentions.entry(name).or_default() += 1;
    }

    fn define(&mut self, visibility: &Visibility, name: &Ident) {
        if matches!(visibility, Visibility::Public(_)) {
            *self.public_definitions.entry(name.to_string()).or_default() += 1;
        }
    }

    /// Strings count too, because format strings and attributes name items.
    fn mention_all(&mut self, tokens: TokenStream) {
        for token in tokens {
            match token {
                TokenTree::Group(group) => self.mention_all(group.stream()),
                TokenTree::Ident(name) => self.mention(name.to_string()),
                TokenTree::Literal(literal) => {
                    for word in literal.to_string().split(['"', '{', '}', ':']) {
                        self.mention(word.to_owned());
                    }
                }
                TokenTree::Punct(_) => {}
            }
        }
    }
}

impl<'ast> Visit<'ast> for Names {
    fn visit_ident(&mut self, name: &'ast Ident) {
        self.mention(name.to_string());
    }

    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        self.mention_all(call.tokens.clone());
    }

    fn visit_meta_list(&mut self, list: &'ast syn::MetaList) {
        self.mention_all(list.tokens.clone());
    }

    fn visit_use_name(&mut self, _: &'ast syn::UseName) {}

    fn visit_item(&mut self, item: &'ast syn::Item) {
        match item {
            syn::Item::Const(item) => self.define(&item.vis, &item.ident),
            syn::Item::Enum(item) => self.define(&item.vis, &item.ident),
            syn::Item::Fn(item) => self.define(&item.vis, &item.sig.ident),
            syn::Item::Static(item) => self.define(&item.vis, &item.ident),
            syn::Item::Struct(item) => self.define(&item.vis, &item.ident),
            syn::Item::Type(item) => self.define(&item.vis, &item.ident),
            _ => {}
        }
        visit::visit_item(self, item);
    }

    fn visit_impl_item(&mut self, item: &'ast syn::ImplItem) {
        match item {
            syn::ImplItem::Const(item) => self.define(&item.vis, &item.ident),
            syn::ImplItem::Fn(item) => self.define(&item.vis, &item.sig.ident),
            _ => {}
        }
        visit::visit_impl_item(self, item);
    }
}

/// Returns the names that appear only where they are defined.
fn unused(sources: &[Source]) -> Vec<String> {
    let mut names = Names::default();
    for source in sources {
        names.visit_file(&source.syntax);
    }
    let Names { mentions, mut public_definitions } = names;
    public_definitions.retain(|name, definitions| mentions[name] <= *definitions);
    public_definitions.into_keys().collect()
}

#[test]
fn every_public_item_has_a_user() {
    let unused = unused(&sources::all());
    assert!(unused.is_empty(), "nothing uses these, so delete them: {unused:?}");
}

#[test]
fn an_import_or_a_comment_is_no_use() {
    for (user, count) in [
        ("pub use crate::a::LIMIT;", 1),
        ("/// See [`LIMIT`].\nfn f() {}", 1),
        ("fn f() -> u8 { a::LIMIT }", 0),
        (r#"fn f() { println!("{LIMIT:02}"); }"#, 0),
    ] {
        let sources =
            [Source::parse("a.rs", "pub const LIMIT: u8 = 1;"), Source::parse("b.rs", user)];
        assert_eq!(unused(&sources).len(), count, "{user}");
    }
}
