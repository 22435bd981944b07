"""Programs keep working: every import path in `testdata/names-*.json` still works, and the board itself uses no alias.

`./board check` runs this file. When the first test fails, add a row to the alias table of the distribution
(`tinykraft_wire.aliases`). Do not edit a list.
"""

import ast
import sys
from pathlib import Path

import pytest
from promises.names import LIBRARIES, missing, names_in, released
from syntax_trees import statements

ROOT = Path(__file__).resolve().parents[2]
RELEASED = released()
SOURCES = [path for source in (*ROOT.glob("*/src"), *ROOT.glob("*/*/src")) for path in source.rglob("*.py")]


@pytest.mark.parametrize("process", sorted(RELEASED))
def test_every_released_name_can_be_imported(process):
    errors = missing(ROOT, sys.executable, process, RELEASED[process])
    assert not errors, "\n".join(f"{name}: {error}" for name, error in errors.items())


def test_a_missing_module_name_or_member_is_found():
    names = {"tinykraft.gone": [], "tinykraft.testing": ["Gone", "Cluster.gone", "Cluster.leader_of"]}
    found = missing(ROOT, sys.executable, LIBRARIES, names)
    assert list(found) == ["tinykraft.gone", "tinykraft.testing:Gone", "tinykraft.testing:Cluster.gone"]


def test_a_list_has_reexported_names_and_fields_without_defaults(tmp_path):
    (tmp_path / "shop/src").mkdir(parents=True)
    source = "from a import Cart, Price as Price, helper\n__all__ = ['Cart']\nclass Order:\n    total: int\n"
    (tmp_path / "shop/src/shop.py").write_text(source)
    assert names_in(tmp_path) == {LIBRARIES: {"shop": ["Cart", "Order", "Order.total", "Price"]}}


def test_a_new_list_leaves_out_the_internal_modules_of_the_broker(tmp_path):
    promised = {"pytest_tinykraft", "tinykraft.testing", "tinykraft.testing.cluster", "tinykraft_wire.record"}
    for module in (*promised, "tinykraft.core", "tinykraft.log.segment"):
        package = tmp_path.joinpath("broker/src", *module.split("."))
        package.mkdir(parents=True, exist_ok=True)
        (package / "__init__.py").write_text("LIMIT = 1\n")
    assert names_in(tmp_path) == {LIBRARIES: {module: ["LIMIT"] for module in promised}}


def test_the_internal_names_in_existing_lists_stay_checked():
    assert "Segment" in RELEASED[LIBRARIES]["tinykraft.log.segment"]


def test_the_source_imports_no_former_path():
    texts = {path: path.read_text("utf-8") for path in SOURCES}
    former = {
        key.value.replace(":", ".")
        for text in texts.values()
        if "ALIASES" in text
        for node in ast.parse(text).body
        if isinstance(node, ast.Assign | ast.AnnAssign) and isinstance(node.value, ast.Dict)
        if ast.unparse(node.targets[0] if isinstance(node, ast.Assign) else node.target) == "ALIASES"
        for key in node.value.keys
        if isinstance(key, ast.Constant)
    }
    assert "events.catalog" in former or "events" in former
    used = []
    for path, text in texts.items():
        for node in statements(ast.parse(text)):
            if isinstance(node, ast.Import | ast.ImportFrom):
                for one in node.names:
                    parts = [*(getattr(node, "module", None) or "").split("."), *one.name.split(".")]
                    dotted = [".".join(filter(None, parts[:end])) for end in range(1, len(parts) + 1)]
                    used += [f"{path.relative_to(ROOT)}: {name}" for name in dotted if name in former]
    assert not used, "\n".join(used)
