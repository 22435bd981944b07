"""Mutation testing: draws small random changes to the cores, and checks that a test fails for each (ADR 0121).

    tools/mutants.py draw 300 --seed 1              # continues where it was stopped
    tools/mutants.py retry 1-17 broker/tests/log    # one mutant of that draw against these tests, as they are now

Both work on a copy of the tree. Not here: making the mutants (`mutants_draw`) and running pytest (`mutants_plugin`).
"""

import argparse
import ast
import contextlib
import json
import os
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import asdict
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from mutants_draw import Mutant, draw
from run_tests import environment
from suites import SUITES

ROOT = Path(__file__).resolve().parents[1]
CORES = ("raft", "controller", "replication", "log", "coordinator", "group", "share", "transaction", "authorizer")
KIT, WEB, READING = "libs/servicekit/src/servicekit", "services/web/src/board_web", "libs/rules/src/board_rules/reading/*"
WITHOUT_POSTGRESQL = ("-k", "not postgresql")


def paths_in(directory: str, names: str) -> list[str]:
    return [f"{directory}/{name}" for name in names.split()]


# For each pytest process: the files that are mutated, and the arguments that collect their tests.
TARGETS = {
    "broker": (
        [f"broker/src/tinykraft/{core}/*" for core in CORES],
        next(suite.arguments for suite in SUITES if suite.name == "broker"),
    ),
    "servicekit": (
        paths_in(KIT, "outbox/* inbox/* rest/identity.py rest/revocations.py rest/service_key.py"),
        paths_in("libs/servicekit/tests", "outbox inbox consuming/test_inbox_letters.py")
        + paths_in("libs/servicekit/tests/rest", "test_identity.py test_revocations.py test_service_key.py"),
    ),
    "article": (
        [READING, *paths_in("services/article/src/article", "audiences.py boards.py moderation.py services.py writers.py")],
        ["services/article/tests", *WITHOUT_POSTGRESQL],
    ),
    "comment": (
        [READING, *paths_in("services/comment/src/comment", "articles.py moderation.py services.py")],
        ["services/comment/tests", *WITHOUT_POSTGRESQL],
    ),
    "rules": ([READING], ["libs/rules/tests/test_reading_policy.py"]),
    "popular": ([READING], [*paths_in("services/popular/tests", "test_lease.py test_private.py"), *WITHOUT_POSTGRESQL]),
    "read-view": ([READING], ["services/read-view/tests/test_private.py", *WITHOUT_POSTGRESQL]),
    "web": (
        [
            READING,
            *paths_in(KIT, "rest/revocations.py"),
            *paths_in(WEB, "accounts/admission.py accounts/standing.py clients/reader.py console/access.py ui/reading.py"),
        ],
        [
            *paths_in("services/web/tests", "accounts ui/test_reading.py pages/test_access.py"),
            *paths_in("services/web/tests", "console/test_access.py console/test_pages.py moderation/test_standing_pages.py"),
            *WITHOUT_POSTGRESQL,
        ],
    ),
}
PYTEST = ("-m", "pytest", "-p", "mutants_plugin", "-p", "no:randomly", "-p", "no:cacheprovider", "--timeout=0", "--tb=no", "-q")
CAUGHT = ("failed", "out of CPU time")

# The id of each test, with the CPU seconds that it needs without a mutant, in the order in which they run.
Tests = dict[str, float]


def copy_tree(tree: Path) -> None:
    """Update the copy of the repository. Unchanged files keep their modification times, so their bytecode stays valid."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = {name for name in subprocess.check_output(command, cwd=ROOT, text=True).split("\0") if (ROOT / name).is_file()}
    for stale in [path for path in tree.rglob("*.py") if str(path.relative_to(tree)) not in names]:
        stale.unlink()
    for name in names:
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(ROOT / name, tree / name)


def start_python(tree: Path, arguments: list[str], **options: Any) -> subprocess.Popen[str]:
    """Starts a Python that imports the product from the copy, as do the processes that its tests start."""
    sources = [*tree.glob("*/src"), *tree.glob("*/*/src"), tree / "tools"]
    variables = {**environment(0), "PYTHONPATH": os.pathsep.join(map(str, sources))}
    with (tree.parent / "pytest.log").open("a") as log:
        return subprocess.Popen([sys.executable, *arguments], cwd=tree, env=variables, stdout=log, stderr=log, **options)


@contextlib.contextmanager
def applied(mutant: Mutant, tree: Path) -> Iterator[None]:
    path = tree / mutant.file
    original = path.read_text("utf-8")

    def write(text: str) -> None:
        path.write_text(text, "utf-8")
        # Python would reuse the bytecode of a file that has the same size and was written in the same second.
        for bytecode in path.parent.glob(f"__pycache__/{path.stem}.*"):
            bytecode.unlink()

    write(mutant.apply(original))
    try:
        yield
    finally:
        write(original)


class Pytest:
    """A pytest process that has collected its tests and runs them on request."""

    def __init__(self, tree: Path, arguments: list[str]) -> None:
        reading, writing = os.pipe()
        command = [*PYTEST, "--capture=sys", f"--basetemp={tree.parent}/temporary", f"--reply-to={writing}", *arguments]
        self._process = start_python(tree, command, stdin=subprocess.PIPE, text=True, pass_fds=[writing])
        os.close(writing)
        self._replies = os.fdopen(reading)

    def run(self, tests: Tests, **changed: object) -> dict[str, str]:
        print(json.dumps({"tests": tests, **changed}), file=self._process.stdin, flush=True)
        # pytest ends without a reply if a conftest.py cannot be imported.
        return json.loads(self._replies.readline() or '{"outcome": "failed", "test": "collection"}')

    def close(self) -> None:
        self._process.communicate()
        self._replies.close()


class MutantRunner:
    """Runs mutants against the tests that one set of pytest arguments collects."""

    def __init__(self, name: str, tree: Path, patterns: list[str], arguments: list[str]) -> None:
        import coverage  # noqa: PLC0415 (`main` first checks that it is installed)

        self._tree, self._arguments = tree, arguments
        seconds, lines = tree.parent / f"{name}.json", tree.parent / f"{name}.coverage"
        if not seconds.exists():
            tracing = ["-m", "coverage", "run", f"--data-file={lines}", f"--include={','.join(patterns)}"]
            if start_python(tree, [*tracing, *PYTEST, "-s", f"--record-lines={seconds}", *arguments]).wait() != 0:
                sys.exit(f"pytest could not run {' '.join(arguments)}; see {tree.parent}/pytest.log")
        self._seconds: Tests = json.loads(seconds.read_text())
        self._lines = coverage.CoverageData(lines)
        self._lines.read()
        self._contexts = cache(self._lines.contexts_by_lineno)
        self._pytest = Pytest(tree, arguments)
        # The reply shows that all imports are done, which must be so before a file is changed.
        if self._pytest.run({})["outcome"] != "passed":
            sys.exit(f"pytest could not collect {' '.join(arguments)}; see {tree.parent}/pytest.log")

    def close(self) -> None:
        self._pytest.close()

    def verdict(self, mutant: Mutant, budget: float) -> dict[str, str]:
        """Run the tests that cover a mutant. It counts as caught only if the same tests pass without it, in the same order."""
        path = self._tree / mutant.file
        function, lines = place_of(mutant, path.read_text("utf-8"))
        contexts = self._contexts(str(path))
        names = {name for line in lines for name in contexts.get(line, ())}
        if function is None or "" in names:
            # The line runs on import, so any test that uses the file may depend on it.
            function, names = None, {name for found in contexts.values() for name in found}
            names |= {name for name in self._seconds if distance(name, mutant.file) < 2}
        tests, complete = self._select(names, mutant.file, budget)
        while tests:
            reply = self._run(mutant, function, tests)
            if reply["outcome"] not in CAUGHT:
                return {"outcome": reply["outcome"] if complete or reply["outcome"] != "passed" else "passed the nearest tests"}
            order = list(tests)
            ran = {name: tests[name] for name in order[: order.index(reply["test"]) + 1]} if reply["test"] in tests else {}
            control = self._pytest.run(ran)
            # A test with real threads or sockets can fail by chance, so it has to fail twice.
            if control["outcome"] == "passed" and (
                mutant.file.startswith("broker/") or self._run(mutant, function, tests) == reply
            ):
                return reply
            if tests.pop(control.get("test") or reply["test"], None) is None:
                return {"outcome": "undecided"}
        return {"outcome": "not executed"}

    def _select(self, names: set[str], file: str, budget: float) -> tuple[Tests, bool]:
        """Return the nearest and fastest tests that fit into `budget` CPU seconds, and whether that is all of them."""
        known = names & self._seconds.keys()
        tests, spent = Tests(), 0.0
        for name in sorted(known, key=lambda name: ("postgresql" in name, distance(name, file), self._seconds[name], name)):
            if spent > budget:
                break
            tests[name] = self._seconds[name]
            spent += tests[name]
        return tests, len(tests) == len(known)

    def _run(self, mutant: Mutant, function: int | None, tests: Tests) -> dict[str, str]:
        with applied(mutant, self._tree):
            if function is not None:
                reply = self._pytest.run(tests, file=str(self._tree / mutant.file), line=function)
                if reply["outcome"] != "needs import":
                    return reply
            # Collecting takes longer than most tests do, so the file of the nearest test gets a try of its own.
            files = list(dict.fromkeys(name.partition("::")[0] for name in tests))
            for chosen in filter(None, (files[:1], files[1:])):
                with contextlib.closing(Pytest(self._tree, chosen)) as fresh:
                    if (reply := fresh.run(tests))["outcome"] != "passed":
                        break
            return reply


def distance(test: str, file: str) -> int:
    """Return 0 for a test of the mutated module itself, 1 for a test of its package, and 2 for any other."""
    test_file, source = Path(test.partition("::")[0]), Path(file)
    if test_file.parent.name not in source.parts[3:] and test_file.parent.name != "tests":
        return 2
    return 0 if test_file.stem == f"test_{source.stem}" else 1


def place_of(mutant: Mutant, source: str) -> tuple[int | None, range]:
    """Return the first line of the outermost function that contains the mutant (or None), and the lines of its statement."""
    first = mutant.locate(source)
    last = first + max(len(mutant.before), 1) - 1
    function, lines = None, range(first, last + 1)
    for node in ast.walk(ast.parse(source)):  # from the outside inwards
        if isinstance(node, ast.stmt) and node.lineno <= first and last <= (node.end_lineno or 0):
            lines = range(node.lineno, (node.end_lineno or 0) + 1)
            if function is None and isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
                if first < node.body[0].lineno or first == node.lineno:
                    return None, lines
                function = min(part.lineno for part in [node, *node.decorator_list])
    return function, lines


def read_mutants(directory: Path) -> list[Mutant]:
    return [Mutant(**fields) for fields in json.loads((directory / "mutants.json").read_text("utf-8"))]


def run_draw(directory: Path, count: int, seed: int, budget: float) -> None:
    """Draw `count` mutants, test each one, and print the survivors. The journal in `directory` lets a stopped run resume."""
    tree, journal = directory / "tree", directory / "verdicts.jsonl"
    if not tree.exists():
        copy_tree(tree)
    if not (directory / "mutants.json").exists():
        drawn = draw(tree, [pattern for patterns, _ in TARGETS.values() for pattern in patterns], count, seed)
        (directory / "mutants.json").write_text(json.dumps([asdict(mutant) for mutant in drawn], indent=1), "utf-8")
    mutants = read_mutants(directory)
    journal.touch()
    verdicts = {entry["id"]: entry for entry in map(json.loads, journal.read_text().splitlines())}
    with contextlib.ExitStack() as stack:

        @cache
        def runner(name: str) -> MutantRunner:
            return stack.enter_context(contextlib.closing(MutantRunner(name, tree, *TARGETS[name])))

        for mutant in mutants:
            known = verdicts.get(mutant.id)
            if known and not (known["outcome"] == "passed the nearest tests" and known["budget"] < budget):
                continue
            replies = []
            for name in [name for name, (patterns, _) in TARGETS.items() if mutant.is_in(patterns)]:
                replies.append(runner(name).verdict(mutant, budget))
                if replies[-1]["outcome"] in CAUGHT:
                    break
            best = max(replies, key=lambda reply: (reply["outcome"] in CAUGHT, reply["outcome"]))
            verdicts[mutant.id] = {"id": mutant.id, "budget": budget, **best}
            with journal.open("a") as file:
                print(json.dumps(verdicts[mutant.id]), file=file)
            if best["outcome"] not in CAUGHT:
                print(f"{mutant.id} {mutant.file}:{mutant.line} ({best['outcome']})\n{mutant.diff}", flush=True)
    outcomes = Counter(verdict["outcome"] for verdict in verdicts.values())
    print(f"caught {sum(outcomes[outcome] for outcome in CAUGHT)} of {len(mutants)}: {dict(outcomes)}")


def retry(directory: Path, ids: list[str], arguments: list[str]) -> bool:
    """Return whether the tests that pytest collects with `arguments` catch all these mutants."""
    known = {mutant.id: mutant for mutant in read_mutants(directory)}
    if unknown := [name for name in ids if name not in known]:
        sys.exit(f"{directory}/mutants.json has no mutant {', '.join(unknown)}")
    mutants, tree, caught = [known[name] for name in ids], ROOT / "dist/mutants/retry/tree", 0
    copy_tree(tree)
    (tree.parent / "retry.json").unlink(missing_ok=True)
    with contextlib.closing(MutantRunner("retry", tree, [mutant.file for mutant in mutants], arguments)) as runner:
        for mutant in mutants:
            try:
                reply = runner.verdict(mutant, float("inf"))
            except LookupError as error:
                reply = {"outcome": str(error)}
            caught += reply["outcome"] in CAUGHT
            print(mutant.id, "caught:" if reply["outcome"] in CAUGHT else "NOT caught:", *reply.values(), flush=True)
    return caught == len(mutants)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--directory", type=Path, help="where a draw is kept; by default dist/mutants/SEED")
    commands = parser.add_subparsers(dest="command", required=True)
    drawing = commands.add_parser("draw", help="draw mutants, run their tests, and print those that survive")
    drawing.add_argument("count", type=int)
    drawing.add_argument("--seed", type=int, required=True)
    drawing.add_argument("--budget", type=float, default=5, help="CPU seconds of tests for a mutant; raise it to continue")
    again = commands.add_parser("retry", help="run mutants of a draw against the present tests")
    again.add_argument("ids", help="such as 1-17, or 1-17,1-40")
    again.add_argument("tests", nargs=argparse.REMAINDER, help="the paths and options for pytest, all of one suite")
    options = parser.parse_args()
    if missing := [name for name in ("coverage", "mutmut") if find_spec(name) is None]:
        sys.exit(f"Install {' and '.join(missing)} first: {sys.executable} {ROOT}/tools/install.py --group=mutants")
    seed = options.seed if options.command == "draw" else options.ids.partition("-")[0]
    directory = (options.directory or ROOT / "dist" / "mutants" / str(seed)).resolve()
    if options.command == "draw":
        run_draw(directory, options.count, options.seed, options.budget)
        return 0
    if not options.tests:
        parser.error("name the tests to run, such as broker/tests/log")
    if not (directory / "mutants.json").exists():
        parser.error(f"{directory} holds no draw; name its place with --directory")
    return 0 if retry(directory, options.ids.split(","), options.tests) else 1


if __name__ == "__main__":
    sys.exit(main())
