"""`./board bench all`: measures the rows of bench/RESULTS.md on one commit, and writes them.

A table consists of parts, such as `three/kill`. Each part's results are kept in dist/bench, so a second run measures only what is
missing or has failed. A part without a row on that page runs only if `--only` names it, and its figures are printed.
"""

import argparse
import time
from collections.abc import Callable, Container, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from board_cli.terminal import Terminal
from soak_results import GitError, commits_since, version_of

from bench.board import api, console, pages, pipeline, size, small_server
from bench.broker import comparison, fsync, tasks
from bench.inbox import gaps
from bench.report import board_table, document, fsync_table, published, table
from bench.report.raw_results import RawResults, Result
from bench.report.table import OURS, Figures, Outcome, Outcomes, Results, Row

DIRECTORY = document.ROOT / "dist" / "bench"
# The options of the published results, where they differ from a command's defaults.
# On slow cores, the JIT compilers of three Kafka brokers need more than the default five minutes.
OPTIONS = {comparison: "--rounds 3 --seconds 4 --jit-seconds 900", fsync: "--jit-seconds 60"}
# The options of `--trial`, for each command that has sizes.
TRIAL = {
    comparison: "--rounds 1 --kills 1 --megabytes 20 --seconds 2 --warm-up 250 --jit-seconds 0",
    fsync: "--rounds 1 --megabytes 20 --seconds 0.2 --warm-up 20 --jit-seconds 0",
    pages: "--rounds 1",
    console: "--seconds 1",
    api: "--rounds 1 --seconds 1 --posts 100",
    pipeline: "--rounds 1 --writes 60",
    gaps: "--rounds 1 --events 120",
    size: "--rounds 1 --posts 2000",
    tasks: "--rounds 1",
}
Measure = Callable[[], list[Figures]]


@dataclass(frozen=True)
class Table:
    """A table of results. `measure` takes some of `parts`, and yields the outcomes of each in their order."""

    title: str
    parts: Sequence[str]
    measure: Callable[[Sequence[str]], Iterator[tuple[str, Outcomes]]]
    header: Row
    rows: Callable[[Results], list[Row]]
    settings: str = ""

    @property
    def published_parts(self) -> Sequence[str]:
        return published.PARTS[self.title]


def tables(*, is_trial: bool = False) -> dict[str, Table]:
    """Return the tables by their names for `--only`, in the order of a run."""
    chosen = TRIAL if is_trial else OPTIONS
    words = {module: chosen.get(module, "").split() for module in TRIAL}
    of_pages, of_console, of_size, of_tasks = (module.arguments(words[module]) for module in (pages, console, size, tasks))
    found = {"fsync": _of_fsync(fsync.arguments(words[fsync]))}
    for name, brokers in (("one", 1), ("three", 3)):
        options = comparison.arguments(["--brokers", str(brokers), *words[comparison]])
        measure, rows = partial(comparison.measure, options), partial(table.rows, setup=brokers)
        parts, settings = comparison.default_names(brokers), comparison.settings(options)
        found[name] = Table(comparison.TITLES[brokers], parts, measure, table.HEADER, rows, settings)
    page_rows = partial(board_table.rows_of_parts, bounds=pages.all_bounds())
    seconds = of_console.seconds
    return found | {
        "pages": Table(pages.TITLE, pages.step_names(), partial(pages.measure, of_pages), board_table.HEADER, page_rows),
        "api": _of_board(api.TITLE, partial(api.measure, api.arguments(words[api])), api.BOUNDS),
        "pipeline": _of_board(pipeline.TITLE, partial(pipeline.measure, pipeline.arguments(words[pipeline])), {}),
        "inbox": _of_board(gaps.TITLE, partial(gaps.measure, gaps.arguments(words[gaps])), gaps.BOUNDS),
        "small-server": _of_board(small_server.TITLE, lambda: [small_server.measure(of_pages.memory_limit)], small_server.BOUNDS),
        "console": _of_board(console.TITLE, lambda: [console.measure(seconds)], console.BOUNDS, f"{seconds} seconds"),
        "tasks": Table(tasks.TITLE, ["all"], lambda _: iter(tasks.measure(of_tasks).items()), tasks.HEADER, tasks.rows),
        "size": _of_board(size.TITLE, lambda: [size.measure_new_board(of_size)], size.BOUNDS),
    }


def _of_fsync(options: argparse.Namespace) -> Table:
    measure, settings = partial(fsync.measure, options), comparison.settings(options)
    return Table(fsync_table.TITLE, [*fsync_table.SETUPS], measure, fsync_table.HEADER, fsync_table.rows, settings)


def _of_board(title: str, measure: Measure, bounds: Mapping[str, float], settings: str = "") -> Table:
    """Return a table whose only part is `all`."""

    def measure_all(_: Sequence[str]) -> Iterator[tuple[str, Outcomes]]:
        yield "all", {OURS: Outcome(measure())}

    return Table(title, ["all"], measure_all, board_table.HEADER, partial(board_table.rows_of_parts, bounds=bounds), settings)


def run_table(name: str, listed: Table, parts: Sequence[str], raw: RawResults) -> None:
    """Measure and print some parts, and keep each result at once. An error outside a part counts for all that are left."""
    left, began = list(parts), time.monotonic()

    def keep(part: str, outcomes: Outcomes) -> None:
        nonlocal began
        run = ", ".join(filter(None, (document.circumstances(), listed.settings)))
        result = Result(f"{name}/{part}", outcomes, time.monotonic() - began, run)
        raw.add(result)
        table.show(listed.header, listed.rows({part: outcomes}))
        Terminal().say(f"== {_summary(result)}")
        left.remove(part)
        began = time.monotonic()

    def measure() -> list[Figures]:
        for part, outcomes in listed.measure(parts):
            keep(part, outcomes)
        return []

    outside = Outcome()
    outside.attempt(measure)
    for part in list(left):
        keep(part, {OURS: outside})


def write(listed: Mapping[str, Table], latest: Mapping[str, Result], manual: document.Manual) -> None:
    """Write the rows of the published parts that have succeeded. The other rows keep their values and their runs."""
    for name, section in listed.items():
        found = {part: latest[f"{name}/{part}"] for part in section.published_parts if f"{name}/{part}" in latest}
        results = table.succeeded({part: result.outcomes for part, result in found.items()})
        if results:
            manual.update_rows(section.title, section.rows(results), {f"`{part}`": found[part].run for part in results})


def _due_parts(name: str, listed: Table, options: argparse.Namespace, done: Container[str]) -> list[str]:
    """Return the parts of a table to measure. In `--only`, the table's name means its published parts."""
    if name in options.skip:
        return []
    if options.only:
        wanted = {part for part in listed.parts if f"{name}/{part}" in options.only}
        if name in options.only:
            wanted.update(listed.published_parts)
    else:
        wanted = {part for part in listed.published_parts if f"{name}/{part}" not in done}
    return [part for part in listed.parts if part in wanted and f"{name}/{part}" not in options.skip]


def _show_states(listed: Mapping[str, Table], latest: Mapping[str, Result], *, with_unpublished: bool) -> None:
    for name, section in listed.items():
        for part in section.parts:
            full_name = f"{name}/{part}"
            if full_name in latest:
                Terminal().say(_summary(latest[full_name]))
            elif part in section.published_parts:
                Terminal().say(f"{full_name:28} not measured")
            elif with_unpublished:
                Terminal().say(f"{full_name:28} runs only with --only")


def _summary(result: Result) -> str:
    why, verdict = table.failure_cells(result.outcomes) or ("", "done")
    return f"{result.part:28} {result.seconds / 60:5.1f} min  {verdict}  {why}".rstrip()


def main(argv: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="./board bench all", description=__doc__)
    parser.add_argument("--only", nargs="+", default=[], metavar="NAME", help="measure these tables or parts, also if done")
    parser.add_argument("--skip", nargs="+", default=[], metavar="NAME", help="leave these tables or parts for a later run")
    parser.add_argument("--since", metavar="COMMIT", help="also count the results of this commit and of those after it")
    parser.add_argument("--again", action="store_true", help="measure the parts that are done too")
    parser.add_argument("--list", action="store_true", help="show the state of each part, and measure nothing")
    parser.add_argument("--trial", action="store_true", help="try it with tiny sizes, and write into dist/bench/trial")
    options = parser.parse_args(argv)
    listed = tables(is_trial=options.trial)
    parts = {f"{name}/{part}" for name, section in listed.items() for part in section.parts}
    if unknown := {*options.only, *options.skip} - {*listed, *parts}:
        parser.error(f"{', '.join(sorted(unknown))}: no such table or part; --list shows them")
    try:
        earlier = commits_since(document.ROOT, options.since) if options.since else []
        # What this command writes must not make a new version of the code.
        version = version_of(document.ROOT, ignored=("docs", *document.FILES))
    except GitError as error:
        parser.error(f"the results cannot be kept by commit: {error}")
    directory = DIRECTORY / "trial" if options.trial else DIRECTORY
    raw = RawResults(directory, [*earlier, version])
    done = {part for part, result in raw.latest().items() if not table.failure_cells(result.outcomes) and not options.again}
    if not options.list:
        try:
            for name, section in listed.items():
                if due := _due_parts(name, section, options, done):
                    run_table(name, section, due, raw)
        finally:
            # After Ctrl-C, the parts that have ended are written too.
            write(listed, raw.latest(), document.Manual().copy(directory) if options.trial else document.Manual())
    latest = {part: result for part, result in raw.latest().items() if part in parts}
    _show_states(listed, latest, with_unpublished=options.list)
    Terminal().say(f"{sum(result.seconds for result in latest.values()) / 60:.0f} minutes in all; raw results: {raw.path}")
    return int(any(table.failure_cells(result.outcomes) for result in latest.values()))
