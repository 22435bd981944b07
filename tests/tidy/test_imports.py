"""The rules about who may import which name.

Whatever another package uses has a name without an underscore. A package is a directory, and a subpackage counts as another one.
The code that people copy imports only what the API reference documents.
"""

import ast
import re
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest
from source_tree import contents
from syntax_trees import statements

ROOT = Path(__file__).resolve().parents[2]
FILES = sorted(path.relative_to(ROOT) for path in contents(ROOT) if path.is_file())
# These belong to named tuples and to the REST framework.
NOT_PRIVATE = {"_asdict", "_fields", "_make", "_replace", "_request"}
CORE_SERVICES = [f"services/{name}/src" for name in ("article", "comment", "popular", "read-view")]
TEMPLATE_AND_EXAMPLES = ["cli/service_template", "examples"]
PACKAGES = [f"servicekit.{name}" for name in ("outbox", "inbox", "consuming", "projections")]
# Templates and the diffs in guides are not valid Python, so their imports are found in the text.
IMPORT = re.compile(r"\bfrom ([\w.$]+) import (\([^)]*\)|[\w, ]+|\*)|\bimport ([\w.]+)")
ENTRY = re.compile(r"^::: (\S+)(?:\n +options:\n +members: \[([^]]*)\])?", re.MULTILINE)
OWN_MODULES = {path.stem for path in (*ROOT.glob("tests/support/*"), *ROOT.glob("*/src/*"), *ROOT.glob("*/*/src/*"))}


def is_private(name: str) -> bool:
    return name.startswith("_") and not name.endswith("__") and name not in NOT_PRIVATE


def module_name(path: Path) -> str:
    """Return the name under which a file is imported, given its path in the repository."""
    parts = path.with_suffix("").parts
    start = parts.index("src") + 1 if "src" in parts else 0
    return ".".join(parts[start:]).removesuffix(".__init__")


def imported_names(tree: ast.Module) -> Iterator[str]:
    for node in statements(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


class Source:
    """What a file defines and uses. A class may use what it inherits, so attributes of `self` count as its own."""

    def __init__(self, path: Path, text: str) -> None:
        self.path = path
        tree = ast.parse(text)
        self.imports = set(imported_names(tree))
        self.strings: set[str] = set()
        self.defined: set[str] = set()
        self.attributes: set[str] = set()
        for node in ast.walk(tree):
            match node:
                case ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name) | ast.Name(name, ast.Store()):
                    self.defined.add(name)
                case ast.Attribute(ast.Name("self" | "cls") | ast.Call(ast.Name("super")), name):
                    self.defined.add(name)
                case ast.Attribute(_, name) if is_private(name):
                    self.attributes.add(name)
                case ast.Constant(str(string)) if "._" in string:
                    self.strings.add(string)


def private_names_of_other_packages(texts: Mapping[Path, str]) -> list[str]:
    """Find private imports, also those by a module's name in a string, and private attributes that an imported file defines."""
    sources = [Source(path, text) for path, text in texts.items()]
    modules = {module_name(source.path): source for source in sources}
    found = set()
    for source in sources:
        for name in source.imports | (source.strings & modules.keys()):
            parts = name.split(".")
            # Each part of a dotted name belongs to the module or package that the parts before it name.
            for count in range(1, len(parts) + 1):
                owner = modules.get(".".join(parts[:count]))
                if owner is None or owner.path.parent == source.path.parent:
                    continue
                used = {*filter(is_private, parts[count : count + 1]), *(source.attributes & owner.defined - source.defined)}
                found |= {f"{source.path}: {module_name(owner.path)}.{private}" for private in used}
    return sorted(found)


@pytest.mark.ci
def test_no_package_uses_a_private_name_of_another() -> None:
    paths = [path for path in FILES if path.suffix == ".py" and "src" in path.parts]
    assert Path("libs/servicekit/src/servicekit/envelope.py") in paths
    assert private_names_of_other_packages({path: (ROOT / path).read_text("utf-8") for path in paths}) == []


@pytest.mark.parametrize(
    ("text", "private"),
    [
        ("from shop.cart import _LIMIT", "shop.cart._LIMIT"),
        ("from shop import cart\ncart._LIMIT", "shop.cart._LIMIT"),
        ("from shop import _tax", "shop._tax"),
        ("def later():\n    from shop._tax import RATE", "shop._tax"),
        ("import shop._tax", "shop._tax"),
        ("PRELOADED = ['shop._tax']", "shop._tax"),
        ("from shop.cart import Cart\nCart()._items", "shop.cart._items"),
    ],
)
def test_private_name_is_found_only_outside_its_package(text: str, private: str) -> None:
    cart = "_LIMIT = 1\nclass Cart:\n    def __init__(self):\n        self._items = []"
    shop = {Path("shop/__init__.py"): "", Path("shop/_tax.py"): "RATE = 1", Path("shop/cart.py"): cart}
    assert private_names_of_other_packages(shop | {Path("shop/user.py"): text}) == []
    assert private_names_of_other_packages(shop | {Path("shop/api/user.py"): text}) == [f"shop/api/user.py: {private}"]


def documented_names() -> set[str]:
    """Return the dotted names that the API reference renders: its entries, and the members that they list."""
    names = set()
    for page in (ROOT / "docs/api").glob("*.md"):
        for name, members in ENTRY.findall(page.read_text("utf-8")):
            names |= {name, *(f"{name}.{member}" for member in re.findall(r"\w+", members))}
    return names


def imports_in(text: str) -> Iterator[str]:
    """Yield the dotted names that a text imports. For `from module import *`, that is the module."""
    for module, clause, whole_module in IMPORT.findall(text):
        names = re.findall(r"\w+", re.sub(r" as \w+|#.*", "", clause))
        yield from [f"{module}.{name}" for name in names] or [module or whole_module]


def undocumented_imports(text: str, documented: set[str]) -> list[str]:
    """Return what the text imports from inside PACKAGES, unless it is documented."""
    inside = tuple(f"{package}." for package in PACKAGES)
    return [name for name in imports_in(text) if name.startswith(inside) and name not in documented]


def undocumented_uses(text: str, documented: set[str]) -> list[str]:
    """Return the project's undocumented names that the text imports, reads from an imported module, or has as strings."""
    used = set(re.findall(r'"(\w+\.[\w.]+)"', text))
    for name in imports_in(text):
        # A class is left out by its capital letter, because it may inherit from Django's.
        attributes = re.findall(rf"\b(?=[a-z]){name.rpartition('.')[2]}\.(\w+)", text)
        used |= {name, *(f"{name}.{attribute}" for attribute in attributes)}
    return sorted(name for name in used - documented if name.partition(".")[0] in OWN_MODULES)


def test_template_and_examples_use_only_documented_names() -> None:
    documented = documented_names()
    for directory in TEMPLATE_AND_EXAMPLES:
        paths = [path for path in FILES if path.is_relative_to(directory) and ".py" in path.suffixes]
        assert paths
        for path in paths:
            assert undocumented_uses((ROOT / path).read_text("utf-8"), documented) == [], f"docs/api lacks what {path} uses"


@pytest.mark.parametrize(
    ("text", "name"),
    [
        ("from board_rules.reading.routes import declare, rule_of", "board_rules.reading.routes.rule_of"),
        ("from service_suite import bearer", "service_suite.bearer"),
        ("from servicekit.urls import *", "servicekit.urls"),
        ("from servicekit.runtime import environment\nenvironment.zone()", "servicekit.runtime.environment.zone"),
        ('as_view(make_projection="servicekit.inbox.handling.make_inbox")', "servicekit.inbox.handling.make_inbox"),
    ],
)
def test_undocumented_use_is_found(text: str, name: str) -> None:
    assert undocumented_uses(text, documented_names()) == [name]


def test_core_services_and_guides_import_only_documented_names() -> None:
    code = [path for path in FILES if path.suffix == ".py" and any(map(path.is_relative_to, CORE_SERVICES))]
    # The tours quote the library's own code.
    guides = [path for path in FILES if path.suffix == ".md" and not path.is_relative_to("docs/tours")]
    assert all(any(path.is_relative_to(directory) for path in code) for directory in CORE_SERVICES)
    documented, found = documented_names(), []
    for path in (*code, *guides):
        found += [f"{path}: {name}" for name in undocumented_imports((ROOT / path).read_text("utf-8"), documented)]
    assert found == [], "import it from its package, or document it in docs/api and servicekit's README"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("from servicekit.outbox import idempotency, publish as send", []),
        ("from servicekit.outbox.idempotency import claim", []),
        ("from servicekit.rest.problems import NotFound", []),
        ("+from servicekit.outbox.publishing import publish", ["servicekit.outbox.publishing.publish"]),
        ("from servicekit.projections import (\n    Change,\n    reads,\n)", ["servicekit.projections.reads"]),
        ("import servicekit.consuming.runner", ["servicekit.consuming.runner"]),
    ],
)
def test_inner_import_is_told_from_a_documented_one(text: str, expected: list[str]) -> None:
    assert undocumented_imports(text, documented_names()) == expected
