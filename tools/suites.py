"""Lists the test suites of `./board test`, and the four tiers (quick, ci, full, soak). Each tier includes the ones before it.

A suite is one pytest process. The services are separate Django projects, so a single process cannot load them all.
"""

from dataclasses import dataclass
from pathlib import Path, PurePath

from board_cli.services import SERVICES

QUICK, CI, FULL, SOAK = TIERS = ("quick", "ci", "full", "soak")


@dataclass(frozen=True)
class Suite:
    """The tests below one directory."""

    name: str
    kind: str
    path: str
    # The tier of its tests that have no tier mark.
    tier: str = QUICK
    # The first tier that repeats its tests on PostgreSQL.
    postgresql_tier: str = CI
    # CPU-bound suites run first, so that they do not slow down tests that have timeouts.
    cpu_bound: bool = False
    # Beyond the quick tier, its tests are spread over all cores.
    parallel: bool = False
    # If two suites share a directory, these are the paths in it that this suite includes and excludes.
    only: tuple[str, ...] = ("",)
    without: tuple[str, ...] = ()
    # Its soak tests need the whole machine, so in that tier no other suite runs beside it.
    alone: bool = False
    # None of its tests waits for a real clock, so in the ci and full tiers it runs beside all others, on the CPU that they leave.
    background: bool = False

    @property
    def words(self) -> set[str]:
        """The names that select this suite on the command line."""
        return {self.name, self.name.partition(".")[0], self.kind}

    @property
    def arguments(self) -> list[str]:
        """The pytest arguments that collect this suite."""
        chosen = [str(PurePath(self.path, place)) for place in self.only]
        return [*chosen, *(f"--ignore={self.path}/{place}" for place in self.without)]

    def holds(self, file: PurePath) -> bool:
        """Return whether this suite includes `file`, a path relative to the repository's root."""

        def within(places: tuple[str, ...]) -> bool:
            return any(file.is_relative_to(PurePath(self.path, place)) for place in places)

        return within(self.only) and not within(self.without)

    def has_quick_tests(self, root: Path) -> bool:
        """Return whether any of its tests is in the quick tier, without importing them. `root` is the repository's root."""
        if self.tier == QUICK:
            return True
        files = [file for file in (root / self.path).rglob("test_*.py") if self.holds(file.relative_to(root))]
        return any("mark.quick" in file.read_text("utf-8") for file in files)


# The broker's tests with real processes, sockets or threads; all others are on a virtual clock.
BROKER_IN_REAL_TIME = (
    "cli",
    "clock/test_real.py",
    "controller/test_leaders.py",
    "network/test_names.py",
    "network/test_port.py",
    "network/test_real.py",
    "node/test_runtime.py",
    "sasl/test_oauthbearer.py",
    "server/test_api_table.py",
    "storage",
    "test_pytest_tinykraft.py",
    "testing",
)

# The simulation's tests that start real processes.
SIMULATION_IN_REAL_TIME = ("test_replay.py", "test_simulate.py", "test_sums.py", "test_workers.py")

# These end-to-end tests share a board that they break and mend. They mostly wait, so they form a separate suite.
DRILLS = ("test_control_port.py", "test_drills.py", "test_verify.py")

# About half of web's tests. In one process, they would still run on one core when all other quick suites have ended.
WEB_PAGES = ("tests/kafka/console", "tests/forum/pages")

# These tests start no container, so they need not run alone like the rest of their directory.
COMPOSE_FILES = ("test_file.py", "test_reload_script.py", "test_versions.py")

# `./board check` runs these files of tests/tidy, so that suite leaves them out.
STYLE_RULES = ("test_templates.py", "test_tidy.py")

# The longest suites come first, so that the parallel runs end at about the same time.
SUITES = (
    Suite(
        "simulation",
        "simulation",
        "simulation/tests",
        cpu_bound=True,
        parallel=True,
        without=SIMULATION_IN_REAL_TIME,
        background=True,
    ),
    Suite("broker", "unit", "broker/tests", cpu_bound=True, without=BROKER_IN_REAL_TIME, background=True),
    Suite("simulation.real-time", "simulation", "simulation/tests", cpu_bound=True, only=SIMULATION_IN_REAL_TIME),
    Suite("tidy", "unit", "tests/tidy", cpu_bound=True, without=STYLE_RULES),
    Suite("playground", "unit", "playground/tests", cpu_bound=True),
    Suite("wire", "unit", "libs/wire/tests", cpu_bound=True),
    Suite("events", "unit", "libs/events", cpu_bound=True),
    Suite("rules", "unit", "libs/rules/tests", cpu_bound=True),
    Suite("lessons", "unit", "libs/lessons/tests", cpu_bound=True),
    # The benchmarks import the browser driver, which the quick tier does not install.
    Suite("bench", "unit", "bench/tests", FULL, cpu_bound=True),
    Suite("system", "system", "tests/system", SOAK, parallel=True, alone=True),
    Suite("e2e", "end to end", "tests/e2e", FULL, without=DRILLS),
    Suite("servicekit", "services", "libs/servicekit"),
    Suite("browser", "end to end", "tests/browser", FULL),
    Suite("crash", "crash", "tests/crash", FULL),
    # Web has the most tests, and leaves nearly all SQL to the ORM.
    Suite("web", "services", "services/web", postgresql_tier=FULL, without=WEB_PAGES),
    Suite("conformance", "conformance", "tests/conformance", CI),
    Suite("e2e.drills", "end to end", "tests/e2e", FULL, only=DRILLS),
    Suite("model", "end to end", "tests/model", FULL),
    Suite("hosts", "hosts", "tests/hosts", SOAK, alone=True),
    Suite("delivery", "delivery", "tests/delivery", CI),
    Suite("broker.real-time", "unit", "broker/tests", only=BROKER_IN_REAL_TIME),
    Suite("celery", "unit", "libs/celery/tests"),
    Suite("web.pages", "services", "services/web", postgresql_tier=FULL, only=WEB_PAGES),
    Suite("promises", "promises", "tests/promises"),
    Suite("cli", "unit", "cli/tests"),
    *(Suite(name, "services", f"services/{name}") for name in SERVICES if name != "web"),
    Suite("fuzz", "fuzz", "tests/fuzz", FULL),
    Suite("cluster", "unit", "libs/cluster/tests"),
    Suite("compose.files", "compose", "tests/compose", FULL, only=COMPOSE_FILES),
    Suite("kubernetes", "kubernetes", "tests/kubernetes", CI, alone=True),
    Suite("differential", "conformance", "tests/differential", CI),
    # It begins when most others have ended, because all its programs wait for one Wine server, which is slow on a busy machine.
    Suite("windows", "windows", "tests/windows", FULL, alone=True),
    Suite("year", "year", "tests/year", SOAK),
    Suite("python", "python", "tests/python", SOAK, alone=True),
    # It runs alone in every tier: beside other suites, its thirty containers miss their timeouts on two slow cores.
    Suite("compose", "compose", "tests/compose", FULL, without=COMPOSE_FILES),
)
