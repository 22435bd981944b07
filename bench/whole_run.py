"""`./board bench all`: measures every table of bench/RESULTS.md on one commit, and writes them.

A table consists of parts, such as `three/kill`. Each part's results are kept in dist/bench, so a second run measures only what is
missing or has failed. A table is written once all its parts have a result.
"""

import argparse
import statistics
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from board_cli.terminal import Terminal
from soak_results import GitError, commits_since, version_of

from bench.board import api, console, first_minute, pages, pipeline, size, small_server, upkeep, work, work_commands
from bench.broker import comparison, image, tasks
from bench.report import board_table, document, plot, table
from bench.report.raw_results import RawResults, Result
from bench.report.table import OURS, THEIRS, Figures, Outcome, Outcomes, Results, Row

DIRECTORY = document.ROOT / "dist" / "bench"
SETUPS = {"one": (1, []), "three": (3, ["--brokers", "3"]), "hosts": (table.HOSTS, ["--hosts", "--megabytes", "200"])}
# The options of `--trial`, for each command that has sizes.
TRIAL = {
    comparison: "--rounds 1 --kills 1 --megabytes 20 --seconds 2 --warm-up 250 --jit-seconds 0",
    pages: "--rounds 1 --starts 1 --posts 100 200",
    console: "--rounds 1 --seconds 1 --kills 1",
    api: "--rounds 1 --seconds 1",
    pipeline: "--rounds 1 --writes 60",
    size: "--rounds 1 --posts 2000",
    tasks: "--rounds 1",
}
BASELINES, PLOTS = "Baselines", "Latency against load"


@dataclass(frozen=True)
class Table:
    """A section of the page. `measure` takes some of `parts`, and yields the outcomes of each in their order."""

    title: str
    parts: Sequence[str]
    measure: Callable[[Sequence[str]], Iterator[tuple[str, Outcomes]]]
    header: Row
    rows: Callable[[Results], list[Row]]
    settings: str = ""


def tables(*, is_trial: bool = False) -> dict[str, Table]:
    """Return the tables by their names for `--only`, in the order of a run. The three that take longest come last."""
    words = {module: options.split() if is_trial else [] for module, options in TRIAL.items()}
    of_pages, of_console, of_size, of_tasks = (module.arguments(words[module]) for module in (pages, console, size, tasks))
    found = {}
    for name, (setup, flags) in SETUPS.items():
        options = comparison.arguments([*flags, *words[comparison]])
        measure, rows = partial(comparison.measure, options), partial(table.rows, setup=setup)
        parts, settings = comparison.published(setup), comparison.settings(options)
        found[name] = Table(comparison.TITLES[setup], parts, measure, table.HEADER, rows, settings)
    page_rows = partial(board_table.rows_of_parts, bounds=pages.all_bounds())
    first_rows = partial(board_table.rows_of_parts, bounds=first_minute.BOUNDS)
    work_rounds = 1 if is_trial else work.ROUNDS
    sizes = f"{of_pages.posts[0]:,} and {of_pages.posts[1]:,} posts"
    return found | {
        "pages": Table(pages.TITLE, pages.step_names(), partial(pages.measure, of_pages), board_table.HEADER, page_rows),
        "api": _of_board(api.TITLE, partial(api.measure, api.arguments(words[api])), api.BOUNDS),
        "pipeline": _of_board(pipeline.TITLE, partial(pipeline.measure, pipeline.arguments(words[pipeline])), pipeline.BOUNDS),
        "small-server": _of_board(small_server.TITLE, lambda: [small_server.measure(of_pages.memory_limit)], small_server.BOUNDS),
        "console": _of_board(console.TITLE, partial(console.measure, of_console), console.BOUNDS, f"{of_console.kills} kills"),
        "tasks": Table(tasks.TITLE, ["all"], lambda _: iter(tasks.measure(of_tasks).items()), tasks.HEADER, tasks.rows),
        "image": _of_board(image.TITLE, image.measure, image.BOUNDS),
        "first-minute": Table(first_minute.TITLE, [*first_minute.PARTS], first_minute.measure, board_table.HEADER, first_rows),
        "work": _of_board(work.TITLE, lambda: work.measure(work_rounds) + work_commands.measure(of_pages.posts[1]), work.BOUNDS),
        "upkeep": _of_board(upkeep.TITLE, lambda: [upkeep.measure(of_pages.posts)], upkeep.BOUNDS, sizes),
        "size": _of_board(size.TITLE, lambda: [size.measure_new_board(of_size)], size.BOUNDS),
    }


def _of_board(title: str, measure: Callable[[], list[Figures]], bounds: Mapping[str, float], settings: str = "") -> Table:
    def measure_all(_: Sequence[str]) -> Iterator[tuple[str, Outcomes]]:
        yield "all", {OURS: Outcome(measure())}

    return Table(title, ["all"], measure_all, board_table.HEADER, partial(board_table.rows_of_parts, bounds=bounds), settings)


def run_table(name: str, listed: Table, parts: Sequence[str], raw: RawResults) -> None:
    """Measure some parts of a table, and keep each result at once. An error outside a part counts for all that are left."""
    left, began = list(parts), time.monotonic()

    def keep(part: str, outcomes: Outcomes) -> None:
        nonlocal began
        run = ", ".join(filter(None, (document.circumstances(), listed.settings)))
        result = Result(f"{name}/{part}", outcomes, time.monotonic() - began, run)
        raw.add(result)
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
    """Write each table whose parts all have a result, and the baselines and plots that belong to the first two."""
    results: dict[str, Results] = {}
    for name, section in listed.items():
        found = {part: latest.get(f"{name}/{part}") for part in section.parts}
        if all(found.values()):
            results[name] = {part: result.outcomes for part, result in found.items()}
            rows = section.rows(results[name])
            manual.replace_table(section.title, section.header, rows, _runs(found))
            Terminal().say(f"\n{section.title}")
            table.show(section.header, rows)
    if {"one", "three"} <= results.keys():
        rows = table.baseline_rows({1: results["one"], 3: results["three"]})
        # The runs are spelled out, because rows of the first two tables can be measured again without their baselines.
        of_brokers = [latest[f"{name}/{part}"] for name in ("one", "three") for part in results[name]]
        compared = {result.part: result for result in of_brokers if result.outcomes.keys() & table.BASELINES.keys()}
        manual.replace_table(BASELINES, table.BASELINE_HEADER, rows, _runs(compared) if compared else {})
        loads = {name: results[name]["offered-load"] for name in ("one", "three")}
        if all(outcomes.get(side, Outcome()).figures for outcomes in loads.values() for side in (OURS, THEIRS)):
            pictures = {
                f"pictures/latency-{name}.svg": (
                    f"{listed[name].title}: p50 and p99 of the latency at three loads, ours and Apache Kafka's",
                    plot.latency_against_load(listed[name].title, outcomes),
                )
                for name, outcomes in loads.items()
            }
            manual.replace_pictures(PLOTS, pictures)


def _runs(results: Mapping[str, Result]) -> dict[str, str]:
    """Describe the run of most parts as that of all, and then the others."""
    usual = statistics.mode(result.run for result in results.values())
    return {"all": usual} | {f"`{part}`": result.run for part, result in results.items() if result.run != usual}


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
    parts = {f"{name}/{part}": name for name, section in listed.items() for part in section.parts}
    if unknown := {*options.only, *options.skip} - {*listed, *parts}:
        parser.error(f"{', '.join(sorted(unknown))}: no such table or part; --list shows them")
    try:
        earlier = commits_since(document.ROOT, options.since) if options.since else []
        # What this command writes must not make a new version of the code.
        version = version_of(document.ROOT, ignored=("docs", document.PICTURES, *document.FILES))
    except GitError as error:
        parser.error(f"the results cannot be kept by commit: {error}")
    directory = DIRECTORY / "trial" if options.trial else DIRECTORY
    raw = RawResults(directory, [*earlier, version])
    done = {part for part, result in raw.latest().items() if not table.failure_cells(result.outcomes) and not options.again}
    due = [part for part, name in parts.items() if ({part, name} & {*options.only} if options.only else part not in done)]
    due = [part for part in due if not {part, parts[part]} & {*options.skip}]
    if not options.list:
        for name in dict.fromkeys(parts[part] for part in due):
            run_table(name, listed[name], [part.partition("/")[2] for part in due if parts[part] == name], raw)
        write(listed, raw.latest(), document.Manual().copy(directory) if options.trial else document.Manual())
    latest = {part: result for part, result in raw.latest().items() if part in parts}
    Terminal().say("\n" + "\n".join(_summary(latest[part]) if part in latest else f"{part:28} not measured" for part in parts))
    Terminal().say(f"{sum(result.seconds for result in latest.values()) / 60:.0f} minutes in all; raw results: {raw.path}")
    return int(any(table.failure_cells(result.outcomes) for result in latest.values()))
