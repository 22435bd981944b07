"""`./board test`: runs each test suite of a tier (quick, ci, full or soak) as a separate pytest process, and sums up the results.

CPU-bound suites run first, then those that wait for real processes and clocks, several of one kind at a time. They share no port
(`tinykraft.testing.ports`), directory or database. In the ci and full tiers, the suites on a virtual clock run beside them all at
the lowest priority. No test is retried.

A suite without a directory or without tests fails. With BOARD_REQUIRE_ALL=1 (set by .ci/run), so does every skipped test. See
`suites` for the list of suites, `tiers` for the selection of tests, `reports` for the summary, and `soak_results` for resuming a
soak.
"""

import contextlib
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from pathlib import Path

import coverage_report
import reports
from board_cli.services import ROOT
from isolation import isolated_environment
from soak_results import GitError, Result, SoakResults
from suites import CI, FULL, QUICK, SOAK, SUITES, TIERS, Suite

USAGE = """usage: ./board test [--quick | --ci | --full | --soak] [--coverage] [SUITE…] [pytest's options]

  --quick   the default: every part once, with nothing but Python
  --ci      also the slower unit tests, and one real run of each kind of system; .ci/run runs this for every change.
            Needs Java, PostgreSQL, Chromium, Node.js and Docker, and reports what lacks them as not run
  --full    every distinct test: also the guides, the drills, older formats, planted bugs, Firefox and Wine.
            The default when a suite or, by -k, a test is named
  --soak    all that, the remaining seeds and long runs, in random order and with a fresh seed; BOARD_SEED=N
            repeats one. Each suite's result is recorded for the commit in dist/soak, and a run that was stopped
            continues with the suites that have not passed. A suite that is named always runs
    --again          run all suites, whatever is recorded
    --since=COMMIT   also count the results of COMMIT and later commits; for continuing after a fix
  --coverage       also list the lines and branches that no test has executed; with suites, those of their packages

What each suite said, and the time of every test, is kept in dist/tests. CONTRIBUTING.md says how long each tier takes.
"""
SUITE_TIMEOUT_SECONDS = {QUICK: 15 * 60, CI: 30 * 60, FULL: 80 * 60, SOAK: 2 * 60 * 60}
END_SECONDS = 30
LOWEST_PRIORITY = 19
POLL_SECONDS = 0.1
# The interval between progress lines when the output is not a terminal.
PROGRESS_SECONDS = 9
# How many real-time suites run at once. They mostly wait, so four keep two cores busy. From the full tier on, three do so if two
# of them run whole systems.
LANES, LANES_OF_SYSTEMS = 4, 3
# pytest's exit status when no test was found or selected.
NOTHING_COLLECTED = 5
LOOPBACK = "localhost,127.0.0.1,::1"


@dataclass(frozen=True)
class Plan:
    """The parsed command line: which suites run, in which tier, and how."""

    tier: str
    suites: list[Suite]
    pytest_options: list[str]
    # The seed of all randomness in the tests. With 0, each test uses its own fixed seed.
    seed: int
    # Whether suites that are recorded as passed are left out, and the earliest commit whose results count.
    resume: bool = False
    since: str | None = None
    coverage: bool = False
    # After this many failures, no further suite begins.
    max_failures: int | None = None
    # Nor does one begin after a suite has ended with one of these exit statuses.
    fatal_statuses: tuple[int, ...] = ()

    @property
    def live(self) -> bool:
        """Whether pytest writes directly to the terminal, which it does for a single suite or when it is given options."""
        return len(self.suites) == 1 or bool(self.pytest_options)

    def in_background(self, suite: Suite) -> bool:
        """Whether the suite takes no lane, and gets only the CPU time that no other process wants."""
        return suite.background and self.tier in (CI, FULL) and not self.live

    def runs_alone(self, suite: Suite) -> bool:
        """Whether the suite's tests of this tier need the whole machine."""
        return (suite.alone and self.tier == SOAK) or (suite.name == "compose" and self.tier != QUICK)

    def timeout_seconds(self, suite: Suite) -> int:
        """A suite in the background may have to wait until all others have ended."""
        return SUITE_TIMEOUT_SECONDS[self.tier] * (2 if self.in_background(suite) else 1)


@dataclass(frozen=True)
class Run:
    """The pytest process of a suite, and its files."""

    suite: Suite
    process: subprocess.Popen[bytes]
    own_session: bool
    output: Path
    report: Path
    # The base of its temporary directories. In the default one, pytest would delete the files of other suites before it exits.
    temporary: Path
    began: float = field(default_factory=time.monotonic)

    @property
    def seconds(self) -> float:
        return time.monotonic() - self.began

    @property
    def progress(self) -> str:
        """The suite's name and the number of finished tests, counted from the character that pytest prints for each."""
        ended = re.findall(rb"^[.sxXFE]+(?= |$)", self.output.read_bytes(), re.MULTILINE)
        return f"{self.suite.name} {sum(map(len, ended))}"


class Progress:
    """A progress line, which is rewritten in place on a terminal and printed periodically elsewhere."""

    def __init__(self, total: int) -> None:
        self._total = total
        self._began = self._shown = time.monotonic()
        self._terminal = sys.stdout.isatty()

    def show(self, done: int, running: list[Run]) -> None:
        now = time.monotonic()
        if running and now - self._shown >= (1 if self._terminal else PROGRESS_SECONDS):
            self._shown = now
            minutes, seconds = divmod(int(now - self._began), 60)
            tests = ", ".join(run.progress for run in running)
            text = f"[{minutes}:{seconds:02}] {done} of {self._total} suites done; tests so far: {tests}"
            print(f"\r\033[K{text}" if self._terminal else f"{text}\n", end="", flush=True)

    def say(self, text: str) -> None:
        print(f"\r\033[K{text}" if self._terminal else text, flush=True)


def run_suites(plan: Plan, directory: Path, on_end: Callable[[Suite, reports.Outcome], None]) -> list[reports.Outcome]:
    """Run the suites of the plan, and call `on_end` as soon as each has ended."""
    # Those that run alone come last, because all lanes must empty before each of them.
    waiting = sorted(plan.suites, key=lambda suite: (not suite.cpu_bound, plan.runs_alone(suite)))
    running: list[Run] = []
    outcomes: list[reports.Outcome] = []
    if plan.tier == QUICK:
        # The other suites may import packages that are not installed for this tier.
        waiting = [suite for suite in waiting if suite.has_quick_tests(ROOT)]
    progress = Progress(len(waiting))
    with contextlib.ExitStack() as stack:
        variables = environment(plan.seed)
        # Deleting a suite's files can take a minute, for which the next suite need not wait.
        cleaner = stack.enter_context(ThreadPoolExecutor(max_workers=1))
        if plan.tier != QUICK:  # The quick tier starts only one board. See tests/support/migrated_databases.py.
            variables["BOARD_TEST_DATABASES"] = stack.enter_context(tempfile.TemporaryDirectory(prefix="board-databases-"))
        while waiting or running:
            while waiting and may_begin(waiting[0], [run.suite for run in running], plan):
                running.append(begin(waiting.pop(0), plan, directory, variables))
                stack.callback(abandon, running[-1], running)
            for run in [run for run in running if has_ended(run, plan)]:
                outcomes.append(outcome_of(run, plan))
                running.remove(run)
                on_end(run.suite, outcomes[-1])
                if outcomes[-1].failures and not plan.live:
                    progress.say(f"\n== {run.suite.name} ==\n{run.output.read_text('utf-8', 'replace')}")
                if not outcomes[-1].is_empty:
                    progress.say(reports.line(run.suite, outcomes[-1]))
                if outcomes[-1].failures and any(run.temporary.glob("*")):
                    progress.say(f"the files of {run.suite.name} stay in {run.temporary} until you delete them")
                else:
                    cleaner.submit(shutil.rmtree, run.temporary, ignore_errors=True)
            if plan.max_failures and sum(len(outcome.failures) for outcome in outcomes) >= plan.max_failures:
                waiting.clear()
            if any(outcome.exit_status in plan.fatal_statuses for outcome in outcomes):
                waiting.clear()
            if not plan.live:
                progress.show(len(outcomes), running)
            time.sleep(POLL_SECONDS)
    return outcomes


def may_begin(suite: Suite, running: list[Suite], plan: Plan) -> bool:
    if plan.in_background(suite):
        return True
    running = [other for other in running if not plan.in_background(other)]
    return len(running) < lanes([suite, *running], plan) and all(other.cpu_bound == suite.cpu_bound for other in running)


def lanes(suites: list[Suite], plan: Plan) -> int:
    """Return how many suites may run at once if these are among them."""
    if plan.live or any(plan.runs_alone(suite) for suite in suites):
        return 1
    if suites[0].cpu_bound:
        return max(2, os.cpu_count() or 1)
    return LANES_OF_SYSTEMS if plan.tier in (FULL, SOAK) and sum(suite.tier != QUICK for suite in suites) > 1 else LANES


def has_ended(run: Run, plan: Plan) -> bool:
    return run.process.poll() is not None or run.seconds > plan.timeout_seconds(run.suite)


def begin(suite: Suite, plan: Plan, directory: Path, variables: dict[str, str]) -> Run:
    """Start pytest for a suite. Unless the plan is live, its output goes to a file that is shown if a test fails."""
    report, output = directory / f"{suite.name}.xml", directory / f"{suite.name}.log"
    report.unlink(missing_ok=True)
    if plan.live:
        print(f"\n== {suite.name} ==", flush=True)
    # A separate session lets us kill its children too. At a terminal it stays in ours, for Ctrl-C and debuggers.
    own_session = not (plan.live and sys.stdin.isatty())
    measuring = coverage_report.python_options(plan.suites, ROOT, directory) if plan.coverage else []
    command = [sys.executable, *measuring, "-m", "pytest", *suite.arguments, f"--tier={plan.tier}", f"--junitxml={report}", "-q"]
    temporary = Path(tempfile.mkdtemp(prefix="board-suite-"))
    command.append(f"--basetemp={temporary}")
    # coverage.py would not measure the workers.
    if suite.parallel and plan.tier != QUICK and not plan.pytest_options and not plan.coverage:
        command += ["--numprocesses=logical", "--dist=worksteal"]
    if plan.in_background(suite):
        command.append("--timeout=0")
    with output.open("wb") as file:
        process = subprocess.Popen(
            [*command, *plan.pytest_options],
            cwd=ROOT,
            env=variables,
            start_new_session=own_session,
            stdin=None if plan.live else subprocess.DEVNULL,
            stdout=None if plan.live else file,
            stderr=None if plan.live else file,
        )
    if plan.in_background(suite):
        lower_priority(process.pid)
    return Run(suite, process, own_session, output, report, temporary)


def lower_priority(leader: int) -> None:
    """Give the lowest priority to the leader of a new session, and so to the processes that it will start."""
    os.setpriority(os.PRIO_PGRP, leader, LOWEST_PRIORITY)
    # With autogroups, Linux first divides the CPU among sessions, and a nice value counts only within one (sched(7)).
    with contextlib.suppress(OSError):
        Path(f"/proc/{leader}/autogroup").write_text(str(LOWEST_PRIORITY))


def end(run: Run) -> None:
    """Stop a suite's pytest process and everything that it started, if it is still running."""
    for number in (signal.SIGINT, signal.SIGKILL):  # SIGINT first, so that fixtures end what they started
        if run.process.poll() is None:
            with contextlib.suppress(PermissionError):  # macOS answers EPERM for a group that has just exited.
                os.killpg(run.process.pid, number) if run.own_session else run.process.send_signal(number)
            with contextlib.suppress(subprocess.TimeoutExpired):
                run.process.wait(END_SECONDS)


def abandon(run: Run, running: list[Run]) -> None:
    """If the runner is interrupted while this suite runs, stop the suite and delete its temporary files."""
    if run in running:
        end(run)
        shutil.rmtree(run.temporary, ignore_errors=True)


def outcome_of(run: Run, plan: Plan) -> reports.Outcome:
    """Stop a finished or timed-out suite, and return its outcome. A crash, a timeout or an empty suite counts as a failure."""
    suite, code = run.suite, run.process.poll()
    end(run)
    outcome = reports.read(suite, run.report)
    outcome.seconds = run.seconds
    outcome.collected = code != NOTHING_COLLECTED
    outcome.exit_status = code
    if code is None:
        outcome.failures.append(f"{suite.name}: not finished within {plan.timeout_seconds(suite)} s")
    elif not (ROOT / suite.path).is_dir():
        outcome.failures.append(f"{suite.name}: there is no directory {suite.path}")
    elif code == NOTHING_COLLECTED:
        if not plan.pytest_options and TIERS.index(suite.tier) <= TIERS.index(plan.tier):
            outcome.failures.append(f"{suite.name}: {suite.path} holds no test")
    elif code not in (0, 1) or (code == 1 and not outcome.failures):
        outcome.failures.append(f"{suite.name}: pytest ended with status {code}")
    return outcome


def environment(seed: int) -> dict[str, str]:
    """Return pytest's environment: ours without the user's settings, with the seed, and with no proxy for loopback."""
    kept = isolated_environment()
    no_proxy = kept.pop("no_proxy", "") or kept.pop("NO_PROXY", "")
    no_proxy = no_proxy if no_proxy == "*" else f"{LOOPBACK},{no_proxy}".rstrip(",")
    return {**kept, "no_proxy": no_proxy, "BOARD_SEED": str(seed), "PYTHONHASHSEED": str(seed % 2**32)}


def parse(argv: list[str]) -> Plan:
    """Parse the arguments, or exit on wrong ones. The last tier wins, and pytest gets all from the first unknown option on."""
    flags = {f"--{tier}": tier for tier in TIERS}
    tiers = [flags[word] for word in argv if word in flags]
    since = [word.removeprefix("--since=") for word in argv if word.startswith("--since=")]
    words = [word for word in argv if word not in (*flags, "--again", "--coverage") and not word.startswith("--since=")]
    first_option = next((index for index, word in enumerate(words) if word.startswith("-")), len(words))
    names, options = words[:first_option], words[first_option:]
    unknown = sorted(set(names) - {word for suite in SUITES for word in suite.words})
    seed = os.environ.get("BOARD_SEED") or "0"
    if unknown:
        refuse(f"no such suite: {', '.join(unknown)}")
    if not (seed.isascii() and seed.isdecimal()):
        refuse(f"BOARD_SEED={seed} is not allowed; a whole number from 0 is")
    if options[:1] in (["-h"], ["--help"]):
        print(usage())
        sys.exit(0)
    tier = tiers[-1] if tiers else FULL if names or "-k" in options else QUICK
    suites = [suite for suite in SUITES if not names or not suite.words.isdisjoint(names)]
    if "--since" in options or "" in since:
        refuse("--since needs a commit, as in --since=HEAD~2")
    if tier != SOAK and (since or "--again" in argv):
        refuse("--again and --since are options of --soak")
    resume = tier == SOAK and not names and not options and "--again" not in argv
    chosen_seed = int(seed) or (1 + secrets.randbelow(10**9) if tier == SOAK else 0)
    return Plan(tier, suites, options, chosen_seed, resume, since[-1] if since else None, coverage="--coverage" in argv)


def open_results(plan: Plan) -> SoakResults | None:
    """Open the recorded soak results. Return None unless whole soak suites run in a writable git checkout."""
    if plan.tier != SOAK or plan.pytest_options or plan.coverage or not os.access(ROOT, os.W_OK):
        return None
    try:
        return SoakResults(ROOT, plan.since)
    except GitError as error:
        if plan.since:
            refuse(f"--since={plan.since}: {error}")
        print(f"no result is recorded, because the commit is unknown: {error}")
        return None


def continued(plan: Plan, latest: dict[str, Result], *, require_all: bool) -> tuple[Plan, list[reports.Outcome]]:
    """Return the plan without the suites that have passed, and their outcomes. The plan keeps the resumed run's seed."""
    if int(os.environ.get("BOARD_SEED") or 0):
        latest = {name: result for name, result in latest.items() if result.seed == plan.seed}
    waiting, passed = list[Suite](), list[reports.Outcome]()
    for suite in plan.suites:
        result = latest.get(suite.name)
        if result is None or result.outcome.failures or (require_all and result.outcome.not_run):
            waiting.append(suite)
        else:
            passed.append(result.outcome)
            print(f"{reports.line(suite, result.outcome)}  recorded for {result.version[:8]} with BOARD_SEED={result.seed}")
    if not waiting:
        print("every suite has passed; ./board test --soak --again runs them with a new seed")
    return replace(plan, suites=waiting, seed=[*latest.values()][-1].seed if latest else plan.seed), passed


def usage() -> str:
    kinds = {suite.kind: [other.name for other in SUITES if other.kind == suite.kind] for suite in SUITES}
    return f"{USAGE}\nsuites, by kind:\n" + "\n".join(f"  {kind:12} {' '.join(names)}" for kind, names in kinds.items())


def refuse(why: str) -> None:
    print(f"{why}\n\n{usage()}", file=sys.stderr)
    sys.exit(2)


def handle_signals() -> None:
    """Make SIGTERM and SIGINT raise exceptions, on which `run_suites` stops its processes."""
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(128 + number))
    # A shell starts a background job with SIGINT ignored. The suites would inherit that, but `end` stops them with SIGINT.
    signal.signal(signal.SIGINT, signal.default_int_handler)


def output_directory() -> Path:
    """Create and return the directory for the suites' logs and reports."""
    directory = ROOT / "dist" / "tests" if os.access(ROOT, os.W_OK) else Path(tempfile.mkdtemp(prefix="board-tests-"))
    directory.mkdir(parents=True, exist_ok=True)
    return directory


def main(argv: list[str]) -> int:
    plan, directory = parse(argv), output_directory()
    handle_signals()
    require_all = os.environ.get("BOARD_REQUIRE_ALL") == "1"
    results, outcomes = open_results(plan), list[reports.Outcome]()
    if results and plan.resume:
        plan, outcomes = continued(plan, results.latest(), require_all=require_all)

    def record(suite: Suite, outcome: reports.Outcome) -> None:
        if results:
            results.add(suite.name, plan.seed, outcome)

    what = f"the {plan.tier} tier" + (f" with BOARD_SEED={plan.seed}" if plan.seed else "")
    print(f"running {what}; ./board test --help shows the others", flush=True)
    began = time.monotonic()
    if plan.coverage:
        coverage_report.erase(directory)
    outcomes += run_suites(plan, directory, record)
    if plan.coverage:
        coverage_report.show(ROOT, directory)
    remark = f"{what} took {time.monotonic() - began:.0f} s; the times of all tests are in {directory}"
    if results:
        remark += f"\nrecorded for {results.version[:8]}; ./board test --soak continues with the suites that have not passed"
    return 0 if reports.summarize(outcomes, remark, require_all=require_all) else 1


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
