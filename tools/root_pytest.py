"""Runs `pytest` for the whole repository: gives its options to the runner of `./board test`, and returns pytest's exit status.

The tier is the quick one unless `--tier` names another. The options that concern the whole run (`--maxfail`, `--ignore` and
`--junitxml`) are applied across the suites.
"""

import argparse
import os
import shlex
from dataclasses import replace
from pathlib import Path
from xml.etree import ElementTree

import pytest
import reports
import run_tests
from suites import QUICK, Suite

# These end the whole run, as they end a single pytest process. Quitting the debugger counts as an interruption.
FATAL_STATUSES = (pytest.ExitCode.INTERRUPTED, pytest.ExitCode.USAGE_ERROR)


def options_without_path(config: pytest.Config) -> list[str]:
    """Return the caller's arguments without the path of the repository. The runner hides PYTEST_ADDOPTS, so they include it."""
    words = [*shlex.split(os.environ.get("PYTEST_ADDOPTS", "")), *map(str, config.invocation_params.args)]
    for path in config.option.file_or_dir:
        # The same word may also be the value of an option, as in `--rootdir .`.
        places = [index for index, word in enumerate(words) if word == path]
        after_no_long_option = [index for index in places if index == 0 or not words[index - 1].startswith("--")]
        del words[(after_no_long_option or places)[-1]]
    return words


def plan_of(config: pytest.Config) -> run_tests.Plan:
    # The runner sets these options itself for each suite.
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("--tier", default=QUICK)
    parser.add_argument("--junitxml", "--junit-xml")
    own, options = parser.parse_known_args(options_without_path(config))

    # The runner adds -q, which must neither count twice nor cancel a -v. Without any option, the suites run in parallel.
    options = [word for word in options if word not in ("-q", "--quiet", "--")]
    if options and config.option.verbose:
        options.append(f"--verbosity={config.option.verbose}")

    plan = run_tests.parse([f"--{own.tier}"])
    ignored = [Path(path).resolve() for path in config.option.ignore or []]
    suites = [suite for suite in plan.suites if not any(map((run_tests.ROOT / suite.path).is_relative_to, ignored))]
    return replace(plan, suites=suites, pytest_options=options, max_failures=config.option.maxfail, fatal_statuses=FATAL_STATUSES)


def merge_junit_files(files: list[Path], target: Path) -> None:
    merged = ElementTree.Element("testsuites")
    for file in filter(Path.exists, files):
        merged.extend(ElementTree.parse(file).iter("testsuite"))
    target.parent.mkdir(parents=True, exist_ok=True)
    ElementTree.ElementTree(merged).write(target, encoding="utf-8", xml_declaration=True)


def exit_status(outcomes: list[reports.Outcome]) -> pytest.ExitCode:
    for outcome in outcomes:
        if outcome.exit_status in FATAL_STATUSES:
            return pytest.ExitCode(outcome.exit_status)
    if any(outcome.failures for outcome in outcomes):
        return pytest.ExitCode.TESTS_FAILED
    return pytest.ExitCode.OK if any(outcome.collected for outcome in outcomes) else pytest.ExitCode.NO_TESTS_COLLECTED


def main(config: pytest.Config) -> pytest.ExitCode:
    if capture := config.pluginmanager.getplugin("capturemanager"):
        capture.stop_global_capturing()  # It has replaced the standard input, which a debugger in a suite needs.
    plan, directory = plan_of(config), run_tests.output_directory()
    run_tests.handle_signals()
    print(f"running the {plan.tier} tier, with one pytest process for each suite; --tier chooses another", flush=True)
    ended: list[Suite] = []
    try:
        outcomes = run_tests.run_suites(plan, directory, lambda suite, outcome: ended.append(suite))
    except KeyboardInterrupt:
        print("\ninterrupted")
        return pytest.ExitCode.INTERRUPTED
    if config.option.xmlpath:
        merge_junit_files([directory / f"{suite.name}.xml" for suite in ended], Path(config.option.xmlpath).expanduser())
    status = exit_status(outcomes)
    if status == pytest.ExitCode.NO_TESTS_COLLECTED:
        print(f"no test of the {plan.tier} tier was selected; --tier chooses another")
    elif not all(outcome.is_empty for outcome in outcomes):  # An option such as --collect-only runs no test.
        reports.summarize(outcomes, f"the times of all tests are in {directory}", require_all=False)
    return status
