"""A pytest plugin that keeps each Django project in a process of its own, because a process has one set of settings.

A call for the whole repository goes to `root_pytest`, which starts a process for each suite. Any other call with the tests of
several projects is refused.
"""

import sys

import pytest
from suites import SUITES

WHOLE_REPOSITORY = pytest.StashKey[bool]()


@pytest.hookimpl(tryfirst=True)  # before a project's conftest.py sets up Django
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    options, directory = early_config.known_args_namespace, early_config.invocation_params.dir
    if options.help or options.version or options.markers or getattr(options, "cacheshow", None):
        return
    paths = [(directory / argument.partition("::")[0]).resolve() for argument in options.file_or_dir or ["."]]
    if paths == [early_config.rootpath.resolve()]:
        if sys.platform == "win32":
            raise pytest.UsageError("the board does not run on Windows itself; use WSL 2, or run pytest broker/tests")
        early_config.stash[WHOLE_REPOSITORY] = True
        return
    projects = sorted({(early_config.rootpath / suite.path).resolve() for suite in SUITES if suite.kind == "services"})
    chosen = [place.name for place in projects if any(place.is_relative_to(path) or path.is_relative_to(place) for path in paths)]
    if len(chosen) > 1:
        raise pytest.UsageError(f"each service needs a pytest process of its own; run ./board test {' '.join(chosen)}")


@pytest.hookimpl(tryfirst=True)  # A result takes the place of pytest's own session.
def pytest_cmdline_main(config: pytest.Config) -> pytest.ExitCode | None:
    if WHOLE_REPOSITORY not in config.stash:
        return None
    import root_pytest  # noqa: PLC0415 (the process of a suite does not need the runner)

    return root_pytest.main(config)
