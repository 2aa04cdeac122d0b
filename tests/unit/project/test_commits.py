"""Every way to destroy a version goes through `commits_to`, or the trash would miss it."""

import ast
import re

from bleepstore.core.trash.commits import Trashing
from bleepstore.metadata.base import MetadataStore
from tests.unit.project.source import assert_none, modules, relative

DESTROYING = {name for name in dir(MetadataStore) if name.startswith(("publish", "remove", "rename", "append"))}
# Other objects have methods with these names too, so they count only on something that is called metadata.
COMMON = {"publish", "remove", "rename", "append"}
SUSPECT = re.compile(r"metadata\W+(publish|remove|rename|append)|\.(publish|remove|rename|append)_")  # saves parsing
EXEMPT = {
    "metadata/": "the engines themselves",
    "core/trash/": "the trash itself",
    "origins/": "a bucket with an origin cannot have a trash",
    "backup/export/import": "an import fills buckets that it has just created, or replaces them on request",
    "core/maintenance/lost_and_found.py": "it only adds keys, which are named after their blobs",
    "testing/": "it resets the whole store between tests",
}


def bypasses(text):
    """Yield the lines that name a destroying method of something that `commits_to` has not returned."""
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Attribute) and node.attr in DESTROYING:
            owner = ast.unparse(node.value)
            is_engine = "metadata" in owner.rpartition(".")[2] or "store.metadata)" in owner
            if is_engine or not (node.attr in COMMON or owner in ("origin", "commits") or "commits_to(" in owner):
                yield node.lineno


def test_no_code_destroys_a_version_behind_the_trash():
    texts = {relative(path): path.read_text() for path in modules() if not relative(path).startswith(tuple(EXEMPT))}
    candidates = {name: text for name, text in texts.items() if SUSPECT.search(text)}
    assert_none((name, line) for name, text in candidates.items() for line in bypasses(text))


def test_the_rule_finds_each_kind_of_bypass():
    wrong = (
        "store.metadata.remove(x)",
        "partial(self._metadata.publish, x)",
        "(write_through(store, found) or store.metadata).publish(x)",
        "writes.remove_all(x)",
    )
    assert [list(bypasses(each)) for each in wrong] == [[1]] * len(wrong)
    assert all(map(SUSPECT.search, wrong))
    assert not list(bypasses("commits_to(store, bucket).remove_all(x); names.remove(x)"))


def test_the_trash_has_every_destroying_method_of_an_engine():
    assert DESTROYING - set(dir(Trashing)) == {"publish_all"}  # only an import calls it
