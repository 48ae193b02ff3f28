"""Injects wrong names into each kind of text, and checks them against the real binary."""
import os
import unittest
from pathlib import Path, PurePath

from check import Checker

NO_FLAG = "no command has the flag --wrong"
NOT_ON_IMPORT = "`peat-gateway import` has no flag --webhook"


class Names(unittest.TestCase):
    checker: Checker

    @classmethod
    def setUpClass(cls) -> None:
        cls.checker = Checker(Path(os.environ["NAMES_TEST_BINARY"]))

    def problems(self, path: str, text: str) -> list[tuple[int, str]]:
        return [(problem.line, problem.text) for problem in self.checker.check({PurePath(path): text})]

    def test_a_wrong_flag_is_found_in_every_kind_of_file(self) -> None:
        for path, text in [
            ("a.md", "Some text.\nPass `--wrong`."),
            ("a.md", "| Flag |\n| `--wrong FILE` |"),
            ("a.rs", "let quote = '\"';\nfail(\"pass --org \\\n    and --wrong\");"),
            ("a.rs", '\nfail(r#"pass "--wrong""#);'),
            ("a.rs", "#[derive(Args)]\n/// Needs --wrong\nstruct Arguments;"),
            ("a.svelte", "<p>\nPass <code>--wrong</code></p>"),
            ("install", '#!/bin/sh\necho "pass --wrong" >&2'),
            ("a.yaml", "args:\n  - --wrong"),
        ]:
            with self.subTest(text):
                self.assertEqual(self.problems(path, text), [(2, NO_FLAG)])

    def test_a_flag_must_belong_to_the_command_that_has_it(self) -> None:
        for path, text in [
            ("a.md", "```sh\nA=$(cat a) sudo peat-gateway import \\\n  --webhook x | jq --raw-output\n```"),
            ("a.md", "```console\n$ kubectl exec --stdin a -- peat-gateway import \\\n> --webhook x\n```"),
            ("a.md", "With Helm,\nrun `import --webhook`."),
            ("a.rs", '\nfail("run peat-gateway import --webhook {url}, or pass --org");'),
            ("install", "#!/bin/sh\npeat-gateway import --webhook x"),
        ]:
            with self.subTest(text):
                self.assertEqual(self.problems(path, text), [(2, NOT_ON_IMPORT)])

    def test_the_flags_of_a_tool_are_known(self) -> None:
        found = self.problems("a.md", "`peat-gateway dev --fresh --suite`")
        self.assertEqual(found, [(1, "`peat-gateway dev` has no flag --suite")])

    def test_a_wrong_command_is_found(self) -> None:
        found = self.problems("a.md", "`peat-gateway sink wrong`, not `peat-gateway sink --org acme get hook`")
        self.assertEqual(found, [(1, "there is no command `peat-gateway sink wrong`")])

    def test_a_variable_must_be_a_setting_or_be_read(self) -> None:
        source = 'env::var("PEAT_READ"); fail("set PEAT_READ, PEAT_KEK_FILE, PEAT_KEK_*, PEAT_JOIN_FILE or PEAT_WRONG_*");'
        expected = [(1, "there is no variable PEAT_JOIN_FILE"), (1, "there is no variable PEAT_WRONG_")]
        self.assertEqual(self.problems("a.rs", source), expected)

    def test_only_the_tests_of_a_rust_file_are_skipped(self) -> None:
        source = '#[cfg(test)]\nmod a;\nfail("--wrong");\n#[cfg(test)]\nmod b {\n    fail("--wrong");\n}\nfail("--wrong");\n'
        self.assertEqual(self.problems("a.rs", source), [(3, NO_FLAG), (8, NO_FLAG)])

    def test_the_flags_of_other_programs_are_ignored(self) -> None:
        for path, text in [
            ("a.md", "Run `tool --other`. Then omit `--other`."),
            ("a.md", "Helm needs `--other`."),
            ("a.md", "```sh\njournalctl --unit peat-gateway --other\n```"),
            ("a.md", "```sh\nA=b \\\n  tool --other\n```"),
            ("a.rs", 'command.arg("--other"); // Not --wrong.'),
            ("a.svelte", "<p style:--other={1}></p><style>p { --other: 1 }</style>"),
        ]:
            with self.subTest(text):
                self.assertEqual(self.problems(path, text), [])

    def test_another_program_excuses_only_its_own_sentence(self) -> None:
        self.assertEqual(self.problems("a.md", "Helm needs `--other`. Pass `--wrong`."), [(1, NO_FLAG)])
