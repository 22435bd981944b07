"""What the user documentation of the last release shows still exists, unless the unreleased part of the changelog names it.

The pages come from Git, so deleting a sentence cannot hide a break. docs/releasing.md says how the changelog names one.
"""

import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest
import yaml
from peers.earlier import ROOT, export
from prerequisites import needs_clone
from promises.source_names import is_defined, rendered_names, strings_read, variables_expanded
from release_history import commit_of, last_release, unreleased_notes

pytestmark = [needs_clone, pytest.mark.ci, pytest.mark.timeout(600)]
TIMEOUT_SECONDS = 120
PAGES = ("README*.md", "docs/*.md", "docs/api/*.md", "docs/learn/*.md", "libs/*/README.md", "examples/*.*", "cli/*/**/*.tpl")
# These describe earlier releases, or the work on the project itself.
NOT_FOR_USERS = ("docs/upgrading*", "docs/releasing.md", "docs/benchmarks.md", "libs/lessons/*")
# The tables of commands leave out the name of the program. Each is given by its page, and the end of its header row.
TABLES = {"board": ("docs/commands.md", "| |"), "tinykraft": ("docs/broker.md", "| run `tinykraft` with |")}
# These hand their arguments to another program.
PASSING_ON = ("board bench", "board makemigrations", "board manage", "board run", "board test")
# A name in the packages that users' programs import.
DOTTED = r"(?:board_events|board_rules|servicekit|tinykraft\w*)(?:\.\w+)*"
WORD = r"[a-z][a-z-]*(?!\S)"
FLAG = r"(?<![\w-])--?[a-zA-Z][\w.-]*(?<!\.)"
# Prints the first missing part of each dotted name. It runs in its own process, because it sets up Django.
RESOLVE = """
import django, inspect, pkgutil, sys
django.setup()

def fields(kind):  # Those of a dataclass or a serializer, and those that `__init__` sets, are no attributes of the class.
    constructor = getattr(kind.__init__, "__code__", None)
    return *inspect.get_annotations(kind), *getattr(kind, "_declared_fields", ()), *getattr(constructor, "co_names", ())

for name in sys.argv[1:]:
    parts, found = name.split("."), None
    for count, part in enumerate(parts, 1):
        try:
            found = pkgutil.resolve_name(".".join(parts[:count]))
        except (AttributeError, ImportError):
            if not any(part in fields(base) for base in getattr(found, "__mro__", ())):
                print(".".join(parts[:count]))
            break
"""


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("release")
    export(commit_of(last_release().name), directory)
    return directory


@cache
def pages(release: Path) -> list[str]:
    paths = [path for pattern in PAGES for path in release.glob(pattern)]
    return [path.read_text("utf-8") for path in paths if not any(map(path.match, NOT_FOR_USERS))]


def mentioned(release: Path, pattern: str) -> set[str]:
    return {found for text in pages(release) for found in re.findall(pattern, text, re.MULTILINE)}


def run(program: str, *words: str, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [Path(sys.executable).with_name(program), *words]
    environment = os.environ | variables
    with tempfile.TemporaryDirectory() as empty:
        return subprocess.run(
            command, cwd=empty, env=environment, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
        )


def python_names(release: Path) -> tuple[set[str], set[str]]:
    # The ids of system checks, some settings and the names of loggers only look like Python names.
    names = {name for name in mentioned(release, rf"(?<![\w./-]){DOTTED}") if is_defined(release, name)}
    for module, imported in mentioned(release, rf"from ({DOTTED}) import (\([^)]*\)|[\w, ]+)"):
        names |= {f"{module}.{name}" for name in re.findall(r"(?:^|[(,])\s*(\w+)", imported)}
    for name, block in mentioned(release, r"^::: (\S+)\n((?: .*\n)*)"):
        options = yaml.safe_load(block)["options"] if block else {}
        names |= set(rendered_names(release, name, options.get("members")))
    settings = {"DJANGO_SETTINGS_MODULE": "sample_service.settings", "DATABASE_URL": "sqlite:////dev/null"}
    done = run(
        "python", "-c", RESOLVE, *names, PYTHONPATH=os.pathsep.join([f"{ROOT}/libs/servicekit/tests", *sys.path]), **settings
    )
    assert done.returncode == 0, done.stderr
    return names, set(done.stdout.split())


def fixtures(release: Path) -> tuple[set[str], set[str]]:
    plugin = (release / "broker/src/pytest_tinykraft.py").read_text("utf-8")
    names = mentioned(release, r"\w+") & set(re.findall(r"^@pytest\.fixture.*\ndef (\w+)", plugin, re.MULTILINE))
    listing = run("pytest", "--disable-plugin-autoload", "-p", "tinykraft", "--fixtures").stdout
    return names, names - set(re.findall(r"^(\w+)(?: \[\w+ scope\])? -- ", listing, re.MULTILINE))


def command_lines(release: Path) -> Iterator[str]:
    """Yield the lines of code blocks, and the code inside sentences and tables."""
    for text in pages(release):
        for block in re.findall(r"^ *```\w*\n(.*?)```", text, re.MULTILINE | re.DOTALL):
            yield from block.replace("\\\n", " ").splitlines()
        yield from re.findall(r"`([^`\n]+)`", text)
    for program, (page, header) in TABLES.items():
        for table in re.findall(rf"{re.escape(header)}\n((?:\|.*\n)+)", (release / page).read_text("utf-8")):
            yield from (f"{program} {code}" for code in re.findall(r"\| `([^`]+)`", table))


@cache
def flags_of(command: str) -> set[str] | None:
    """Return the flags that the help of a command lists, or None if there is no such command."""
    done = run(*command.split(), "--help")
    listed = re.findall(r"^  (-.*?)(?:  |$)", done.stdout, re.MULTILINE)
    return set(re.findall(FLAG, " ".join(listed))) if done.returncode == 0 else None


def commands(release: Path) -> tuple[set[str], set[str]]:
    names, missing = set(), set()
    pattern = rf"(?:^|\./|\$\(|[;&|] )((?:board|tinykraft(?:-celery|-monitor)?)(?: {WORD}){{1,2}})([^;&|#()]*)"
    for line in command_lines(release):
        for command, arguments in re.findall(pattern, line.strip().replace("board broker ", "./tinykraft ")):
            first = " ".join(command.split()[:2])
            flags = set() if first in PASSING_ON else set(re.findall(FLAG, arguments))
            name = first if first in PASSING_ON or flags_of(first) is None else command
            names |= {name, *(f"{name} {flag}" for flag in flags)}
            offered = flags_of(name)
            missing |= {name} if offered is None else {f"{name} {flag}" for flag in flags - offered}
    return names, missing


def management_commands(release: Path) -> tuple[set[str], set[str]]:
    def defined(root: Path) -> set[str]:
        return {f"manage.py {path.stem}" for path in root.glob("*/*/src/**/management/commands/*.py")}

    names = {f"manage.py {name}" for name in mentioned(release, r"manage(?:\.py| \S+) (\w+)")} & defined(release)
    return names, names - defined(ROOT)


def variables_and_flags(release: Path) -> tuple[set[str], set[str]]:
    """Sentences often show a flag without its command. Then it is enough that some program has it."""
    shown = mentioned(release, rf"\b[A-Z][A-Z0-9]*_[A-Z0-9_]+\b|{FLAG}")
    # They are compared separately, because Compose may still pass on a variable that no program reads.
    read, expanded = shown & strings_read(release), shown & variables_expanded(release)
    return read | expanded, (read - strings_read(ROOT)) | (expanded - variables_expanded(ROOT))


# Each function returns the documented names of its kind, and those of them that are missing. It must find these examples.
EXAMPLES = {
    python_names: {"servicekit.outbox.publish", "tinykraft.testing.Cluster.leader_of", "servicekit.db.sqlite"},
    fixtures: {"kafka_cluster", "kafka_settings"},
    commands: {"board up --detach", "board brokers add", "board suspend --reason", "tinykraft log-dirs --topic-list"},
    management_commands: {"manage.py outbox", "manage.py rebuild"},
    variables_and_flags: {"BOARD_SMTP_URL", "KAFKA_BOOTSTRAP_SERVERS", "OUTBOX_DATABASES", "WEB_PORT", "--revoke"},
}


def unannounced(missing: set[str], notes: str) -> list[str]:
    return sorted(missing - set(re.findall(r"`(?:\./)?([^`\n]+)`", notes)))


# The commands take the longest, because each prints its help in a new process.
@pytest.mark.parametrize("kind", [pytest.param(kind, marks=pytest.mark.full if kind is commands else ()) for kind in EXAMPLES])
def test_what_the_last_release_documented_exists(release: Path, kind) -> None:
    documented, missing = kind(release)
    assert EXAMPLES[kind] - documented == set(), "the test no longer finds these in the documentation"
    found = unannounced(missing, unreleased_notes())
    assert not found, "\n".join(["Bring these back, or name them in CHANGELOG.md (see docs/releasing.md):", *found])


def test_only_a_whole_name_in_code_format_announces_a_break() -> None:
    notes = "BOARD_A, `BOARD_A_URL`, `servicekit.outbox`, `./board up --detach`"
    missing = {"BOARD_A", "servicekit.outbox.publish", "board up", "board up --detach"}
    assert unannounced(missing, notes) == ["BOARD_A", "board up", "servicekit.outbox.publish"]


def test_a_member_that_the_reference_does_not_list_is_not_promised() -> None:
    names = set(rendered_names(ROOT, "servicekit.projections", ["ProjectionStore"]))
    assert names == {"servicekit.projections", "servicekit.projections.ProjectionStore"}


def test_a_variable_exists_only_where_code_reads_it(tmp_path: Path) -> None:
    (tmp_path / "broker/src").mkdir(parents=True)
    code = '"""A_B"""\n# "A_C"\nos.environ["A_D"] = os.environ.get("A_READ")\nchild = {"A_E": settings.A_SETTING}'
    (tmp_path / "broker/src/start.py").write_text(code)
    (tmp_path / "docker-compose.yml").write_text("# ${A_F}\nA_G: ${A_EXPANDED:-1}  # ${A_H}")
    assert strings_read(tmp_path) == {"A_READ", "A_SETTING"}
    assert variables_expanded(tmp_path) == {"A_EXPANDED"}
