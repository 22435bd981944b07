"""The suites of the tests and their three tiers. A tier holds the tests of those before it.

A suite is one pytest process: the services are separate Django programs, so one process cannot hold them all.
"""

from dataclasses import dataclass
from pathlib import PurePath

from board_cli.services import SERVICES

QUICK, FULL, SOAK = TIERS = ("quick", "full", "soak")


@dataclass(frozen=True)
class Suite:
    """The tests below one directory."""

    name: str
    kind: str
    path: str
    # That of its tests without a mark.
    tier: str = QUICK
    # It computes and never waits for a clock. Such suites run first, so that they slow no test that has time-outs.
    cpu_bound: bool = False
    # Beyond the quick tier, its tests are spread over all cores.
    parallel: bool = False
    # Where two suites divide a directory: the places in it that this one has, or leaves to the other.
    only: tuple[str, ...] = ("",)
    without: tuple[str, ...] = ()
    # Names that chose it in earlier releases, and still do.
    former_names: tuple[str, ...] = ()
    # It needs the whole machine, so no other suite runs beside it.
    alone: bool = False

    @property
    def words(self) -> set[str]:
        """What chooses it on the command line."""
        return {self.name, self.name.partition(".")[0], self.kind, *self.former_names}

    @property
    def arguments(self) -> list[str]:
        """What makes pytest collect it."""
        chosen = [str(PurePath(self.path, place)) for place in self.only]
        return [*chosen, *(f"--ignore={self.path}/{place}" for place in self.without)]

    def holds(self, file: PurePath) -> bool:
        """`file`: from the root of the repository."""

        def within(places: tuple[str, ...]) -> bool:
            return any(file.is_relative_to(PurePath(self.path, place)) for place in places)

        return within(self.only) and not within(self.without)


# The broker's tests with real processes, sockets or threads; all others are on a virtual clock.
BROKER_IN_REAL_TIME = (
    "cli",
    "clock/test_real.py",
    "network/test_names.py",
    "network/test_port.py",
    "network/test_real.py",
    "node/test_runtime.py",
    "storage",
    "test_pytest_tinykraft.py",
    "testing",
)

# They have boards of their own, and mostly wait.
DRILLS = ("test_control_port.py", "test_drills.py", "test_verify.py")

# About half of web's tests. In one process, they would still run on one core when all other quick suites have ended.
WEB_PAGES = ("tests/console", "tests/pages")

# The longest begin first, so that no lane ends long after the others.
SUITES = (
    Suite("simulation", "simulation", "simulation/tests", cpu_bound=True, parallel=True),
    Suite("broker", "unit", "broker/tests", cpu_bound=True, without=BROKER_IN_REAL_TIME),
    Suite("tidy", "unit", "tests/tidy", cpu_bound=True),
    Suite("playground", "unit", "playground/tests", cpu_bound=True),
    Suite("wire", "unit", "libs/wire/tests", cpu_bound=True),
    Suite("events", "unit", "libs/events", cpu_bound=True),
    Suite("lessons", "unit", "libs/lessons/tests", cpu_bound=True),
    Suite("bench", "unit", "bench/tests", cpu_bound=True),
    Suite("system", "system", "tests/system", SOAK, parallel=True, alone=True),
    Suite("crash", "crash", "tests/crash", FULL),
    Suite("e2e", "end to end", "tests/e2e", FULL, without=DRILLS),
    Suite("browser", "end to end", "tests/browser", FULL),
    Suite("e2e.drills", "end to end", "tests/e2e", FULL, only=DRILLS),
    Suite("model", "end to end", "tests/model", FULL),
    Suite("conformance", "conformance", "tests/conformance", FULL),
    Suite("web", "services", "services/web", without=WEB_PAGES),
    Suite("web.pages", "services", "services/web", only=WEB_PAGES),
    Suite("celery", "unit", "libs/celery/tests"),
    Suite("servicekit", "services", "libs/servicekit"),
    Suite("promises", "promises", "tests/promises"),
    Suite("broker.real-time", "unit", "broker/tests", only=BROKER_IN_REAL_TIME),
    Suite("cli", "unit", "cli/tests", former_names=("demo",)),
    Suite("fuzz", "fuzz", "tests/fuzz", FULL),
    *(Suite(name, "services", f"services/{name}") for name in SERVICES if name != "web"),
    Suite("cluster", "unit", "libs/cluster/tests"),
    Suite("year", "year", "tests/year", SOAK),
    Suite("python", "python", "tests/python", SOAK, alone=True),
    Suite("hosts", "hosts", "tests/hosts", SOAK, alone=True),
    Suite("kubernetes", "kubernetes", "tests/kubernetes", FULL),
    # It comes last and runs nearly alone: beside other suites, its thirty containers miss their timeouts on two slow cores.
    Suite("compose", "compose", "tests/compose", FULL),
)
