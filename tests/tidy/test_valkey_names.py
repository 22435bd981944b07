"""All services share one Valkey, so two features must not share the name of a key or a channel.

Each package lists its names in a module `valkey_names`. These tests check that no two can be equal, and that no other file builds
a name. They read the source, and follow a variable or a function only within its file.
"""

import ast
import re
import runpy
from collections.abc import Iterator, Mapping
from fnmatch import fnmatchcase
from itertools import combinations, product
from pathlib import Path

import pytest
from redis.commands.core import CoreCommands
from servicekit.runtime.valkey_names import Note

ROOT = Path(__file__).resolve().parents[2]
SOURCES = ("services/*/src", "libs/servicekit/src", "libs/events/src", "libs/rules/src", "cli/src")
FILES = sorted(path for source in SOURCES for path in ROOT.glob(f"{source}/**/*.py"))
SETTINGS = {path.parent.name: path.read_text("utf-8") for path in ROOT.glob("services/*/src/*/settings.py")}
CHOICES = {
    "{service}": list(SETTINGS),
    "{projection}": [service for service, text in SETTINGS.items() if "servicekit.projections" in text],
    "{note}": list(Note),
    "{generation}": ["#"],
}
NAMES = {
    f"{path.parent.name}.{constant}": name
    for path in FILES
    if path.stem == "valkey_names"
    for constant, name in runpy.run_path(str(path)).items()
    if constant.isupper()
}
# These lay out the keys below PROJECTION_GENERATION, a prefix that no other name may have.
GENERATION_LAYOUT = ("servicekit/projections/keys.py", "servicekit/projections/reads.py")


def patterns(name: str) -> set[str]:
    """Return the name with each of the CHOICES. `*` replaces other placeholders, and `#` a generation with all its keys."""
    parts = [CHOICES.get(part, [re.sub(r"{\w+}", "*", part)]) for part in name.split(":")]
    return {":".join(chosen) for chosen in product(*parts)}


def can_be_equal(one: str, other: str) -> bool:
    """Compare two patterns, one part between colons at a time."""
    for part, other_part in zip(one.split(":"), other.split(":"), strict=False):
        if "#" in (part, other_part):
            return all(re.match(r"[#*\d]", either) for either in (part, other_part))  # A generation begins with a digit.
        if not parts_can_be_equal(part, other_part):
            return False
    return one.count(":") == other.count(":")


def parts_can_be_equal(one: str, other: str) -> bool:
    if "*" in one and "*" in other:
        (start, *_, end), (other_start, *_, other_end) = one.split("*"), other.split("*")
        starts_fit = start.startswith(other_start) or other_start.startswith(start)
        return starts_fit and (end.endswith(other_end) or other_end.endswith(end))
    return fnmatchcase(one, other) or fnmatchcase(other, one)


def collisions(names: Mapping[str, str]) -> set[tuple[str, str]]:
    expanded = [(constant, pattern) for constant, name in names.items() for pattern in patterns(name)]
    return {(first, second) for (first, one), (second, other) in combinations(expanded, 2) if can_be_equal(one, other)}


def test_no_two_names_can_be_equal() -> None:
    assert {"base.PAGES_OPEN", "board_rules.READING", "runtime.SERVICE_KEY"} <= NAMES.keys()
    assert collisions(NAMES) == set()


@pytest.mark.parametrize(
    ("name", "taken_by"),
    [
        ("board_web:pages-open", "base.PAGES_OPEN"),
        ("board_web:viewers:all", "base.POST_VIEWERS"),
        ("board_web:seen:{board_id}:by-{member_id}", "base.SEEN_BY_READER"),
        ("board_web:offsets:1:{kind}-10", "base.OFFSET_SAMPLES"),
        ("{service}:unseen", "board_rules.UNSEEN_COUNTS"),
        ("popular:comparison", "runtime.PROJECTION_NOTE"),
        ("read_view:3.1:tags", "runtime.PROJECTION_GENERATION"),
        ("popular:{article_id}:rank", "runtime.PROJECTION_GENERATION"),
    ],
)
def test_a_name_that_is_taken_is_found(name: str, taken_by: str) -> None:
    assert collisions({taken_by: NAMES[taken_by], "new": name}) == {(taken_by, "new")}


def test_two_features_with_one_new_name_are_found() -> None:
    assert collisions({"presence": "board_web:viewers", "counting": "board_web:viewers"}) == {("presence", "counting")}


def prefix(pattern: str) -> str:
    """Return how a name's owner is recognized. Text such as `comment:17` is no key, so these words need the next part too."""
    parts = pattern.split(":")
    return ":".join(parts[:2]) if parts[0] in ("article", "board", "comment") else f"{parts[0]}:"


PREFIXES = "|".join({re.escape(prefix(pattern)) for name in NAMES.values() for pattern in patterns(name)})
HAS_PREFIX = re.compile(rf"""(\A|['"])({PREFIXES})(?!\s)""")  # The quote begins a string within a script or a file.
# Lua that gives a command a literal or joined name, extends one of KEYS, or joins a part of a name to something.
BUILDS_IN_LUA = re.compile(r"""call\(.(?!INFO)\w+., *(['"]|[^,)]*\.\.)|KEYS\[\w+\] *\.\.|\.\. *['"]:\w|\w:['"] *\.\.""")
COMMANDS = {name for name in dir(CoreCommands) if not name.startswith("_")} | {"subscribe", "psubscribe", "lock"}
TAKE_SEVERAL = {"delete", "unlink", "exists", "mget", "watch", "rename", "scan", "subscribe", "psubscribe"}
SIGNS_OF_VALKEY = ("valkey", "redis", "outbox.changes", "outbox.waking", "servicekit.projections")
IS_CLIENT = re.compile(r"(valkey|redis|client|pipe|pipeline|subscription|changes|transaction)(\(.*\))?$")


def name_arguments(call: ast.Call) -> list[ast.expr]:
    """Return the arguments that name a key or a channel, if this is a command of Valkey."""
    receiver, _, function = ast.unparse(call.func).rpartition(".")
    arguments = call.args + [keyword.value for keyword in call.keywords if keyword.arg in ("name", "channel", "keys", "match")]
    match arguments:
        case _ if function in ("WakeupListener", "publish_wakeup") or (function in ("note", "noted") and "store" in receiver):
            return arguments[:1]
        case [ast.Constant(str(command)), *rest] if function.endswith(("send", "_command")) and command.isupper():
            function, arguments = command.lower(), rest
        case _ if function not in COMMANDS or not IS_CLIENT.search(receiver):
            return []
    match function, arguments:
        case "eval" | "evalsha", [_, ast.Constant(int(count)), *rest]:
            return rest[:count]
        case "eval" | "evalsha", _:
            return arguments[2:3]
        case "info" | "config_get" | "config_set", _:
            return []
    return arguments if function in TAKE_SEVERAL else arguments[:1]


class Source:
    """A file, with the expressions that each of its variables, attributes and functions may stand for."""

    def __init__(self, text: str) -> None:
        self.nodes = list(ast.walk(ast.parse(text)))
        self.listed: set[str] = set()  # What it imports from a module `valkey_names`.
        self.values: dict[str, list[ast.expr]] = {}
        for node in self.nodes:
            match node:
                case ast.ImportFrom(str(module), aliases):
                    imports = {f"{module}.{alias.name}": alias.asname or alias.name for alias in aliases}
                    self.listed |= {name for path, name in imports.items() if "valkey_names" in path}
                case ast.Assign([target, *_], value) | ast.AnnAssign(target, _, value) if value is not None:
                    self.values.setdefault(ast.unparse(target), []).append(value)
                case ast.Call(ast.Attribute(target, "append"), [value]):
                    self.values.setdefault(ast.unparse(target), []).append(value)
                case ast.FunctionDef(name):
                    results = [inner.value for inner in ast.walk(node) if isinstance(inner, ast.Return) and inner.value]
                    self.values[name] = self.values[f"self.{name}"] = results

    def is_listed(self, node: ast.AST) -> bool:
        return isinstance(node, ast.Name | ast.Attribute | ast.Call) and ast.unparse(node).partition(".")[0] in self.listed

    def is_built(self, node: ast.expr | None, followed: frozenset[str] = frozenset()) -> bool:
        """Return whether the expression may be a string that does not come unchanged from a module `valkey_names`."""
        match node:
            case ast.Constant(str() | bytes()) | ast.JoinedStr() | ast.BinOp(_, ast.Add() | ast.Mod()):
                return True
            case ast.List(parts) | ast.Tuple(parts) | ast.Set(parts) | ast.Dict(parts) | ast.BoolOp(_, parts):
                return any(self.is_built(part, followed) for part in parts)
            case ast.IfExp(_, one, other):
                return self.is_built(one, followed) or self.is_built(other, followed)
            case ast.Call(ast.Attribute(inner, "format" | "join")) | ast.Call(inner) | ast.Starred(inner) | ast.ListComp(inner):
                return self.is_built(inner, followed)
            case ast.Name(last) | ast.Attribute(_, last) if not self.is_listed(node) and ast.unparse(node) not in followed:
                name = ast.unparse(node)
                if name not in self.values:
                    return last.isupper()  # A constant of another module.
                return any(self.is_built(value, followed | {name}) for value in self.values[name])
        return False

    def built_names(self) -> Iterator[ast.expr]:
        for node in self.nodes:
            match node:
                case ast.Constant(str(text)) if HAS_PREFIX.search(text) or ("redis." in text and BUILDS_IN_LUA.search(text)):
                    yield node
                case ast.FormattedValue(part) | ast.BinOp(part, ast.Add() | ast.Mod()) if self.is_listed(part):
                    yield part
                case ast.Call(method, _, values) if self.is_listed(method):  # Only `format` may be called, and adds no colon.
                    if not ast.unparse(method).endswith(".format") or any(":" in ast.unparse(value) for value in values):
                        yield node
                case ast.Call():
                    yield from filter(self.is_built, name_arguments(node))


def lines_that_build_names(text: str) -> list[int]:
    if not (any(word in text for word in SIGNS_OF_VALKEY) or HAS_PREFIX.search(text)):
        return []
    return sorted({node.lineno for node in Source(text).built_names()})


def test_no_other_file_builds_a_name() -> None:
    others = [path for path in FILES if path.stem != "valkey_names" and not path.as_posix().endswith(GENERATION_LAYOUT)]
    found = [f"{path.relative_to(ROOT)}:{line}" for path in others for line in lines_that_build_names(path.read_text("utf-8"))]
    assert found == [], "put these names of Valkey keys or channels into the package's valkey_names.py"


@pytest.mark.parametrize(
    "code",
    [
        'KEY = "board_web:viewers"',
        'def key(post): return f"board_web:viewers:{post}"',
        'KEY = "article:reading" + suffix',
        'client.set("tags:all", 1)',
        'pipe.zadd(f"tags:{tag}", scores)',
        'self._valkey.delete(PAGES_OPEN, "tags:" + tag)',
        'badges.valkey().publish(channel="tags", message="")',
        'client.get(":".join(parts))',
        'TAGS = "tags:{}"; client.get(TAGS.format(tag))',
        "from board_web.tags import KEY; client.get(KEY)",
        'def key(tag): return "tags:%s" % tag\nclient.get(key(tag))',
        'keys = [PAGES_OPEN]; keys.append(f"tags:{tag}"); client.eval(SCRIPT, len(keys), *keys)',
        'client.eval(SCRIPT, 2, PAGES_OPEN, "tags")',
        'changes.send("EXISTS", "tags")',
        'publish_wakeup("tags")',
        'store.note("tags", {})',
        'KEY = f"{PAGES_OPEN}:x"',
        'KEY = PAGES_OPEN + ":x"',
        'KEY = f"{valkey_names.POST_VIEWERS.format(article_id=7)}:x"',
        'KEY = valkey_names.POST_VIEWERS.format(article_id=f"{post}:x")',
        'KEY = PAGES_OPEN.replace("open", "closed")',
        'key = PAGES_OPEN; client.get(f"{key}:x")',
        """SCRIPT = "redis.call('GET', 'tags')" """,
        """SCRIPT = "redis.call('GET', ARGV[1] .. ARGV[2])" """,
        """SCRIPT = "local key = KEYS[1] .. ARGV[1] redis.call('GET', key)" """,
        """SCRIPT = "local key = 'tags:' .. ARGV[1] redis.call('GET', key)" """,
        """SCRIPT = "local key = 'board_web:viewers'" """,
    ],
)
def test_a_name_that_is_built_elsewhere_is_found(code: str) -> None:
    assert lines_that_build_names(
        f"from board_web.base import valkey_names\nfrom board_web.base.valkey_names import PAGES_OPEN\n{code}"
    )
