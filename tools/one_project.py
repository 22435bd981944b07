"""A pytest plugin that refuses the tests of several Django projects in one call, because a process has one set of settings."""

import pytest
from suites import SUITES


@pytest.hookimpl(tryfirst=True)  # before a project's conftest.py sets up Django
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    options, directory = early_config.known_args_namespace, early_config.invocation_params.dir
    if options.help or options.version:
        return
    paths = [(directory / argument.partition("::")[0]).resolve() for argument in options.file_or_dir or ["."]]
    projects = sorted({(early_config.rootpath / suite.path).resolve() for suite in SUITES if suite.kind == "services"})
    chosen = [place.name for place in projects if any(place.is_relative_to(path) or path.is_relative_to(place) for path in paths)]
    if len(chosen) > 1:
        raise pytest.UsageError(f"each service needs a pytest process of its own; run ./board test {' '.join(chosen)}")
