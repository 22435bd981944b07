"""`./board check`: finds the mistakes that need no running system, in parallel, and prints one line for each step.

It runs ruff, djade, mypy, import-linter, Django's deployment checks, and the tests of the style rules.
`./board check SERVICE` runs only the steps about that service and the events, and the check of the layers.
"""

import os
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from board_cli.services import ROOT, SERVICES, Service
from suites import STYLE_RULES

BIN = Path(sys.executable).parent
# Django packages get one mypy run each, because each service has its own settings module.
DJANGO = {
    "libs/servicekit/src libs/rules/src libs/events/tests/mistakes.py": "sample_service.settings",
    **{f"services/{service.name}/src": f"{service.package}.settings" for service in SERVICES.values()},
}
TEMPLATES = sorted(path.relative_to(ROOT) for path in ROOT.glob("services/*/src/*/**/templates/**/*.html"))
SETTINGS = {
    # The settings need a database URL, but the database is never opened.
    "DATABASE_URL": "sqlite:////dev/null",
    # Where the sample service of servicekit's tests is.
    "PYTHONPATH": str(ROOT / "libs/servicekit/tests"),
}


@dataclass(frozen=True)
class Step:
    """One run of one tool."""

    name: str
    command: tuple[str, ...]
    environment: dict[str, str] = field(default_factory=dict)


def django_types(path: str, settings_module: str) -> Step:
    environment = {**SETTINGS, "DJANGO_SETTINGS_MODULE": settings_module}
    # Django's types depend on the settings, so each package would invalidate a shared mypy cache.
    options = ("--config-file", "services/mypy.ini", "--cache-dir", f".mypy_cache/{settings_module}")
    return Step(f"types of {path} (mypy --strict)", ("mypy", *options, *path.split()), environment)


def deployment(service: Service) -> Step:
    command = ("python", f"services/{service.name}/manage.py", "check", "--deploy", "--fail-level", "WARNING")
    # Any long text is a good secret here: nothing is signed with it.
    environment = {**SETTINGS, "DJANGO_SECRET_KEY_FILE": str(ROOT / "LICENSE")}
    return Step(f"deployment of services/{service.name} (manage.py check --deploy)", command, environment)


def tests(name: str, directory: str, files: tuple[str, ...]) -> Step:
    command = ("pytest", "-q", "--tb=short", *(f"{directory}/{file}" for file in files))
    # The caller may have set these for another project.
    return Step(f"{name} (pytest)", command, {"DJANGO_SETTINGS_MODULE": "", "PYTEST_ADDOPTS": ""})


def lint(*directories: str) -> list[Step]:
    """Return the steps that check the style of the Python files and the templates below these directories."""
    steps = [
        Step("lint (ruff)", ("ruff", "check", *directories)),
        Step("format (ruff)", ("ruff", "format", "--check", *directories)),
    ]
    templates = [path for path in TEMPLATES if any(path.is_relative_to(directory) for directory in directories)]
    if templates:
        command = ("djade", "--check", "--target-version", "5.2", *map(str, templates))
        steps.append(Step("format of the templates (djade)", command))
    return steps


def layers() -> str:
    """Return the configuration in .importlinter, with the packages of a user's services added to every list of services."""
    text, web = (ROOT / ".importlinter").read_text("utf-8"), "    board_web\n"
    lines = [f"    {service.package}\n" for service in SERVICES.values() if not service.is_built_in]
    return text.replace(web, web + "".join(lines))


STEPS = (
    *lint("."),
    tests("style rules", "tests/tidy", STYLE_RULES),
    Step("types of the packages without Django (mypy --strict)", ("mypy",)),
    *(django_types(path, settings_module) for path, settings_module in DJANGO.items()),
    *(deployment(service) for service in SERVICES.values()),
)


def steps_of(service: Service) -> tuple[Step, ...]:
    """Return the steps for one service. They include the events, because a feature of a service usually changes those too."""
    directory = f"services/{service.name}"
    types = django_types(f"{directory}/src libs/events/src/board_events", f"{service.package}.settings")
    return (*lint(directory, "libs/events"), types, deployment(service))


def run(step: Step) -> "subprocess.CompletedProcess[str]":
    tool, *arguments = step.command
    environment = {**os.environ, "MYPYPATH": "", **step.environment}
    return subprocess.run([str(BIN / tool), *arguments], cwd=ROOT, env=environment, capture_output=True, text=True, check=False)


def main(service_name: str | None = None) -> int:
    chosen = STEPS if service_name is None else steps_of(SERVICES[service_name])
    failed = []
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file, ThreadPoolExecutor(os.cpu_count()) as pool:
        file.write(layers())
        file.flush()
        steps = (*chosen, Step("layers (import-linter)", ("lint-imports", "--config", file.name)))
        for step, done in zip(steps, pool.map(run, steps), strict=True):
            print(f"{'ok    ' if done.returncode == 0 else 'FAILED'} {step.name}", flush=True)
            if done.returncode != 0:
                print(done.stdout + done.stderr, flush=True)
                failed.append(step.name)
    print(f"{len(failed)} checks failed: {', '.join(failed)}" if failed else "all checks passed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
