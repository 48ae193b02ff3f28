"""Compiles a small workspace before and after a set of changes, each in its own module."""
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

import rust_api
from listing import Listing
from rustdoc import Workspace

MORE = "#[non_exhaustive] pub enum More { X }"
# The released source, the current source, and a part of the expected message.
MARK = '#[doc = "Does something."] #[doc = ""] #[doc = "Internal: not part of the API."]'
BREAKS = {
    "removed": ("pub fn f() {}", "fn f() {}", "f: removed"),
    "hidden_alias": ("pub struct S; #[doc(hidden)] pub use S as Old;", "pub struct S;", "Old: removed"),
    "method_made_internal": ("pub struct S; impl S { pub fn f() {} }",
                             f"pub struct S; impl S {{ {MARK} #[doc(hidden)] pub fn f() {{}} }}", "lost `fn f("),
    "impl_made_internal": ("#[derive(Debug)] pub struct S; impl S { pub fn f() {} }",
                           f"#[derive(Debug)] pub struct S; {MARK} #[doc(hidden)] impl S {{ pub fn f() {{}} }}", "lost `fn f("),
    "required_internal_method": ("pub trait T {}", f"pub trait T {{ {MARK} #[doc(hidden)] fn f(&self); }}", "required item f"),
    "made_internal": ("pub fn f() {}", "pub mod internal { pub fn f() {} }", "f: removed"),
    "glob": ("pub use base::shared::*;", "", "Shared: removed"),
    "split": ("pub use base::shared::Shared;", "pub struct Shared;", "lost `same as base::shared::Shared`"),
    "field": ("pub struct S { pub a: u8 }", "pub struct S { pub a: u8, pub b: u8 }", "gained `field b: u8`"),
    "private_field": ("pub struct S { pub a: u8 }", "pub struct S { pub a: u8, b: u8 }", "lost `exhaustive`"),
    "field_type": ("pub struct S(pub u8, u8);", "pub struct S(pub u16, u8);", "lost `field 0: u8`"),
    "sealed": ("pub enum E { A }", "#[non_exhaustive] pub enum E { A }", "lost `exhaustive`"),
    "variant": ("pub enum E { A }", "pub enum E { A, B }", "gained `variant B`"),
    "variant_field": ("pub enum E { A { a: u8 } }", "pub enum E { A { a: u8, b: u8 } }", "gained `A's field b: u8`"),
    "discriminant": ("pub enum E { A = 78 }", "pub enum E { A = 79 }", "lost `A as integer: 78`"),
    "argument": ("pub struct S; impl S { pub fn f(_: &u8) {} }", "pub struct S; impl S { pub fn f(_: &mut u8) {} }", "lost `fn f(&u8)`"),
    "asynchronous": ("pub fn f() {}", "pub async fn f() {}", "lost `fn ()`"),
    "constant": ("pub const fn f() {}", "pub fn f() {}", "lost `const fn`"),
    "bound": ("pub fn f<T>(_: T) {}", "pub fn f<T: Send>(_: T) {}", "lost `fn <T0>(T0)`"),
    "alias": ("pub type A = u8;", "pub type A = u16;", "lost `type u8`"),
    "derive": ("#[derive(Clone)] pub struct S;", "pub struct S;", "lost `impl std::clone::Clone"),
    "send": ("pub struct S(u8);", "pub struct S(std::rc::Rc<u8>);", "lost `impl std::marker::Send"),
    "conversion": ("pub struct S; impl From<S> for u8 { fn from(_: S) -> u8 { 0 } }", "pub struct S;", "for u8`"),
    "required": ("pub trait T {}", "pub trait T { fn f(&self); }", "gained `required item f`"),
    "supertrait": ("pub trait T {}", "pub trait T: Send {}", "gained `supertrait"),
    "moved_and_changed": ("pub struct Grown { pub a: u8 }", "pub use base::Grown;", "gained `field b: u8`"),
    "new_struct": ("", "pub struct S { pub a: u8 }", "#[non_exhaustive]"),
    "new_enum": ("", "pub enum E { A }", "#[non_exhaustive]"),
    "unlisted": ("pub enum E { A }", "pub enum E { A, B(More) }" + MORE, "gained `variant B`"),
    "closed": ("pub enum E { A } pub enum F { X }", "pub enum E { A, B(F) } pub enum F { X }", "gained `variant B`"),
    "second": ("pub enum E { A(More) }" + MORE, "pub enum E { A(More), B(More) }" + MORE, "gained `variant B`"),
}
COMPATIBLE = {
    "added": ("pub struct S;", "#[derive(Clone)] pub struct S; impl S { pub fn f() {} } pub fn g() {}"),
    "new_types": ("", "#[non_exhaustive] pub struct S { pub a: u8 } pub struct P { pub a: u8, b: u8 }" + MORE),
    "open_struct": ("pub struct S { a: u8 }", "pub struct S { a: u8, pub b: u8 }"),
    "open_enum": (MORE, "#[non_exhaustive] pub enum More { X, Y { a: u8 } }"),
    "provided": ("pub trait T { fn f(&self); }", "pub trait T { fn f(&self) {} fn g(&self) {} }"),
    "restyled": ("pub fn f<A: Send + Sync>(a: Vec<A>) {}", "pub type L<X> = Vec<X>; pub fn f<B>(b: L<B>) where B: Sync + Send {}"),
    "to_module": ("pub struct S(pub u8); pub fn f(_: S) {}", "mod inner { pub struct S(pub u8); } pub use inner::*; pub fn f(_: S) {}"),
    "to_crate": ("pub struct S(pub u8); impl S { pub fn f(_: S) {} } pub fn g(_: S) {}",
                 "#[doc(hidden)] pub use base::Renamed as S; pub fn g(_: base::Renamed) {}"),
    "by_glob": ("pub enum E { A } pub fn f(_: E) {}", "#[doc(hidden)] pub use base::moved::*;"),
    "whole_crate": ("pub mod old { pub mod moved { pub enum E { A } } }", "pub use base as old;"),
    "merged": ("pub struct A; pub struct B; pub fn f(_: A, _: B) {}", "pub struct A; pub use A as B; pub fn f(_: A, _: A) {}"),
    "hidden": ("pub struct A; #[doc(hidden)] pub struct B;", "#[doc(hidden)] pub struct A; pub struct B;"),
    "desugared": ("pub async fn f() {}", "pub fn f() -> impl Future<Output = ()> { async {} }"),
    "revealed": ("mod m { pub struct P; } pub struct S { pub a: m::P, b: u8 }", "pub struct P; pub struct S { pub a: P, pub b: u8 }"),
    "shared": ("pub mod internal { pub fn f() {} }", "pub mod internal { pub struct S { pub a: u8 } }"),
    "to_internal": ("pub struct S(pub u8);", "pub mod internal { pub struct S(pub u8); } pub use internal::S;"),
    "methods": ("pub struct S;", f"""pub struct S;
        {MARK} #[doc(hidden)] impl S {{ pub fn in_internal_block() {{}} }}
        impl S {{
            {MARK} #[doc(hidden)] pub fn internal() {{}}
            {MARK} pub fn only_marked() {{}}
            #[doc(hidden)] pub fn only_hidden() {{}}
        }}"""),
    "provided_method": ("pub trait T {}", f"pub trait T {{ {MARK} #[doc(hidden)] fn internal(&self) {{}} }}"),
    "leaked": ("", "pub mod internal { pub fn f() {} } pub use internal::f;"),
    "extended": ("pub enum E { A }", "pub enum E { A, B(Box<More>) }" + MORE),
}
RELEASED_BASE = "pub mod shared { pub struct Shared; }"
CURRENT_BASE = RELEASED_BASE + """
    mod private { pub struct Renamed(pub u8); impl Renamed { pub fn f(_: Self) {} } }
    pub use private::Renamed;
    pub struct Grown { pub a: u8, pub b: u8 }
    pub mod moved { pub enum E { A } pub fn f(_: E) {} }"""
CHANGELOG = "\n".join(f"- Extension variant: `top::{path}`" for path in ("extended::E::B", "closed::E::B", "second::E::A", "second::E::B"))


def describe(root: Path, side: int, base: str, features: str) -> Listing:
    top = "\n".join(f"pub mod {name} {{ {case[side]} }}" for name, case in (BREAKS | COMPATIBLE).items())
    (root / "Cargo.toml").write_text('workspace = { members = ["base", "top"], resolver = "3" }')
    for name, source, more in (("base", base, features), ("top", top, 'dependencies.base.path = "../base"')):
        (root / name / "src").mkdir(parents=True, exist_ok=True)
        (root / name / "Cargo.toml").write_text(f'package = {{ name = "{name}", edition = "2024" }}\nlib.test = false\n{more}')
        (root / name / "src/lib.rs").write_text(f"#![allow(warnings)]\n{source}")
    subprocess.run(["cargo", "generate-lockfile", "--offline", "--quiet"], cwd=root, check=True)
    return rust_api.describe(Workspace(root, "--all-features").crates())


class RustApi(unittest.TestCase):
    found: list[str]
    new: list[str]

    @classmethod
    def setUpClass(cls) -> None:
        # Both versions share a target directory, so a stale cache would fail these tests.
        with tempfile.TemporaryDirectory() as directory, mock.patch.dict(os.environ, CARGO_TARGET_DIR=f"{directory}/target"):
            root = Path(directory)
            (root / "rust-toolchain.toml").symlink_to(Path(__file__).resolve().parents[2] / "rust-toolchain.toml")
            released = describe(root, 0, RELEASED_BASE, "features.extra = []")
            current = describe(root, 1, CURRENT_BASE, "")
            cls.found = list(rust_api.breaks(released, current, CHANGELOG))
            cls.new = [line.split()[1].rstrip(":") for line in rust_api.new_paths(released, current, {"base"})]

    def test_new_paths_are_allowed_only_in_growing_crates_and_internal_modules(self) -> None:
        self.assertLess({"top::added::g", "top::added::S::f", "top::new_types::S", "top::leaked::f"}, set(self.new))
        allowed = ("base::", "top::shared::", "top::to_internal::", "top::to_crate::", "top::open_enum::")
        self.assertEqual([path for path in self.new if path.startswith(allowed)], [])

    def test_a_new_method_must_be_both_hidden_and_marked_as_internal(self) -> None:
        rejected = [path for path in self.new if path.startswith(("top::methods::", "top::provided_method::"))]
        self.assertEqual(rejected, ["top::methods::S::only_hidden", "top::methods::S::only_marked"])

    def test_each_break_is_reported(self) -> None:
        for name, (_, _, expected) in BREAKS.items():
            with self.subTest(name):
                self.assertIn(expected, "\n".join(line for line in self.found if f"top::{name}::" in line))

    def test_only_the_removed_feature_is_reported_besides(self) -> None:
        others = [line for line in self.found if not any(f"top::{name}::" in line for name in BREAKS)]
        self.assertEqual(others, ["crate base: lost `feature extra`"])
