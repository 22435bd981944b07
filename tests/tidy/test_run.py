"""Tests of the test runner behind `./board test`: counting, tiers, seeds, scheduling, and treating an empty run as a failure.

The runner (tools/run_tests.py) starts one pytest process for each `Suite(name, kind, path, default tier)`. The tiers are quick,
ci, full and soak, and each includes the ones before it. The string constants below are the files of a small fake repository.
"""

import os
import shlex
import types
from pathlib import Path

import check
import pytest
import run_tests
from board_cli.services import ROOT
from source_tree import contents
from suites import FULL, SUITES, Suite

# The fake repository's pytest.ini. It loads our plugin `tiers`, which reads the suites from TABLE, and as few others as possible,
# because each costs time.
CONFIGURATION = (
    f"[pytest]\npythonpath = . {shlex.quote(str(ROOT / 'tools'))}\n"
    "addopts = --disable-plugin-autoload -p tiers -p randomly -p hypothesispytest\n"
)
MARKERS = "markers =\n  quick\n  ci\n  full\n  soak\n"
TABLE = """
from collections import namedtuple
Suite = namedtuple("Suite", "name kind path tier postgresql_tier", defaults=("quick", "ci"))
QUICK, CI, FULL, SOAK = TIERS = ("quick", "ci", "full", "soak")
SUITES = [Suite(name, name, name) for name in ("good", "mixed", "broken", "empty")] + [Suite("slow", "slow", "slow", FULL)]
"""
GOOD = "def test_one(): pass\ndef test_two(): pass\n"
MIXED = "import pytest\ndef test_good(): pass\ndef test_bad(): assert 0\ndef test_away(): pytest.skip('no engine')\n"
# Tests with tier marks. One that needs Kafka's jars or PostgreSQL never runs in the quick tier, whatever its mark.
MARKED = """
import pytest
@pytest.fixture
def kafka_jars(): pass
@pytest.fixture(params=["sqlite", "postgresql"])
def database(): pass
def test_plain(): pass
@pytest.mark.quick
def test_quick(): pass
@pytest.mark.full
@pytest.mark.parametrize("seed", [1, pytest.param(2, marks=pytest.mark.soak)])
def test_seeds(seed): pass
@pytest.mark.quick
def test_java(kafka_jars): pass
@pytest.mark.quick
def test_rows(database): pass
"""
# Tests that write their order and their random values to the file "drawn".
DRAWS = """
import random, pytest
from hypothesis import given, strategies
def note(value):
    with open("drawn", "a") as file:
        print(value, file=file)
@pytest.mark.parametrize("number", range(10))
def test_order(number): note((number, random.random(), hash("text")))
@given(strategies.integers())
def test_examples(number): note(number)
"""


@pytest.fixture
def runner(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> types.ModuleType:
    """Return the runner's module, pointed at a temporary tree with the suites good, mixed, broken, empty, slow and absent."""
    (tmp_path / "pytest.ini").write_text(CONFIGURATION + MARKERS)
    (tmp_path / "suites.py").write_text(TABLE)
    for name, text in {"good": GOOD, "mixed": MIXED, "broken": "import no_such_module\n", "empty": "", "slow": GOOD}.items():
        (tmp_path / name).mkdir()
        (tmp_path / name / f"test_{name}.py").write_text(text)
    suites = [Suite(name, f"kind of {name}", name) for name in ("good", "mixed", "broken", "empty", "absent")]
    monkeypatch.setattr(run_tests, "ROOT", tmp_path)
    monkeypatch.setattr(run_tests, "SUITES", (*suites, Suite("slow", "slow", "slow", FULL)))
    for name in ("BOARD_REQUIRE_ALL", "BOARD_SEED"):
        monkeypatch.delenv(name, raising=False)
    # Keep main() from installing its signal handler in this process.
    monkeypatch.setattr(run_tests.signal, "signal", lambda *arguments: None)
    return run_tests


def test_last_line_has_the_counts_and_test_times_are_saved(runner: types.ModuleType, capsys: pytest.CaptureFixture[str]) -> None:
    (runner.ROOT / "good/test_waits.py").write_text("import time\ndef test_waits(): time.sleep(0.5)\n")
    assert runner.main(["good"]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert lines[-1] == "3 passed, 0 failed"
    assert lines[lines.index("== the slowest tests ==") + 1].endswith(" s  good: good.test_waits::test_waits")
    assert lines[lines.index("== the seconds of each suite ==") + 1].endswith(" s  good")
    assert 'name="test_waits" time="' in (runner.ROOT / "dist/tests/good.xml").read_text()


@pytest.mark.full
@pytest.mark.parametrize(
    ("suite", "tier", "names"),
    [
        ("good", "quick", "plain quick rows[sqlite]"),
        ("slow", "quick", "quick rows[sqlite]"),
        ("good", "ci", "plain quick java rows[sqlite] rows[postgresql]"),
        ("slow", "ci", "quick java rows[sqlite] rows[postgresql]"),
        ("slow", "full", "plain quick seeds[1] java rows[sqlite] rows[postgresql]"),
        ("slow", "soak", "plain quick seeds[1] seeds[2] java rows[sqlite] rows[postgresql]"),
    ],
)
def test_tier_includes_its_own_tests_and_those_of_earlier_tiers(
    runner: types.ModuleType, suite: str, tier: str, names: str
) -> None:
    (runner.ROOT / suite / f"test_{suite}.py").write_text(MARKED)
    assert runner.main([f"--{tier}", suite]) == 0
    ran = runner.reports.read(runner.SUITES[0], runner.ROOT / f"dist/tests/{suite}.xml").times
    assert {name.partition("::test_")[2] for name in ran} == set(names.split())


@pytest.mark.full
@pytest.mark.parametrize(("suite", "counts"), [("good", [2, 3, 3]), ("slow", [0, 1, 3])])
def test_mark_ci_moves_a_test_of_any_suite_to_that_tier(runner, capsys, suite, counts):
    (runner.ROOT / suite / "test_marked.py").write_text("import pytest\n@pytest.mark.ci\ndef test_marked(): pass\n")
    for tier, passed in zip(["quick", "ci", "full"], counts, strict=True):
        runner.main([f"--{tier}", suite])
        assert capsys.readouterr().out.splitlines()[-1] == f"{passed} passed, 0 failed"


@pytest.mark.full
def test_only_a_soak_is_random_and_its_seed_repeats_it(runner: types.ModuleType, monkeypatch: pytest.MonkeyPatch) -> None:
    (runner.ROOT / "good/test_good.py").write_text(DRAWS)

    def drawn(tier: str) -> list[str]:
        (runner.ROOT / "drawn").write_text("")
        assert runner.main([tier, "good"]) == 0
        return (runner.ROOT / "drawn").read_text().splitlines()

    assert drawn("--quick") == drawn("--full") != drawn("--soak") != drawn("--soak")
    monkeypatch.setenv("BOARD_SEED", "77")
    assert drawn("--soak") == drawn("--soak")


@pytest.mark.full
def test_unrelated_environment_variables_do_not_affect_the_tests(
    runner: types.ModuleType, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    foreign = {"DJANGO_SETTINGS_MODULE": "mysite.settings", "PYTEST_ADDOPTS": "--of-a-plugin", "http_proxy": "http://127.0.0.1:1"}
    for name, value in foreign.items():
        monkeypatch.setenv(name, value)
    (runner.ROOT / "good" / "test_good.py").write_text(
        "import urllib.request\n"
        "def test_proxy():\n"
        "    assert urllib.request.getproxies()['http'] == 'http://127.0.0.1:1'\n"
        "    assert urllib.request.proxy_bypass('127.0.0.1') and not urllib.request.proxy_bypass('example.org')\n"
    )
    assert runner.main(["good"]) == 0, capsys.readouterr().out


@pytest.mark.parametrize(
    ("suite", "message"),
    [
        ("mixed", "FAILED  mixed: mixed.test_mixed::test_bad"),
        ("broken", "FAILED  broken: "),
        ("empty", "FAILED  empty: empty holds no test"),
        ("absent", "FAILED  absent: there is no directory absent"),
    ],
)
@pytest.mark.full
def test_failing_or_broken_suite_is_reported_with_the_reason(
    runner: types.ModuleType, capsys: pytest.CaptureFixture[str], suite: str, message: str
) -> None:
    assert runner.main(["good", suite]) == 1
    out = capsys.readouterr().out
    assert message in out
    assert out.splitlines()[-1].endswith(f" passed, {out.count(f'FAILED  {suite}: ')} failed")


@pytest.mark.full
def test_skipped_test_fails_the_run_only_if_all_are_required(
    runner: types.ModuleType, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert runner.main(["mixed", "-k", "good or away"]) == 0
    out = capsys.readouterr().out
    assert out.splitlines()[-2].startswith("1 not run; ")
    assert out.splitlines()[-1] == "1 passed, 0 failed"
    assert "not run  mixed: mixed.test_mixed::test_away (no engine)" in out
    monkeypatch.setenv("BOARD_REQUIRE_ALL", "1")
    assert runner.main(["mixed", "-k", "good or away"]) == 1
    assert capsys.readouterr().out.splitlines()[-1] == "1 passed, 1 failed"


@pytest.mark.full
def test_coverage_lists_the_untested_branches_of_the_named_suites(runner: types.ModuleType, capfd) -> None:
    for name in ("good", "slow", "mixed"):
        (runner.ROOT / name / "src").mkdir()
        (runner.ROOT / name / "src/sign.py").write_text("def positive(x):\n    if x < 0:\n        x = -x\n    return x\n")
    for name, value in {"good": -1, "slow": 1}.items():
        test = f"from good.src.sign import positive\ndef test_sign(): assert positive({value}) == 1\n"
        (runner.ROOT / name / f"test_{name}.py").write_text(test)

    def missing(*words: str) -> dict[str, str]:
        assert runner.main(list(words)) == 0
        lines = capfd.readouterr().out.splitlines()
        assert lines[-1].endswith(" passed, 0 failed")
        return {line.split()[0]: line.split()[-1] for line in lines if "sign.py" in line}

    # Together, the two suites take both branches. The second run does not count what the first one has executed.
    assert missing("--coverage", "good", "slow") == {"slow/src/sign.py": "1-4"}
    assert missing("good", "--coverage") == {"good/src/sign.py": "2->4"}


def test_summary_has_the_seconds_of_each_suite_and_its_ten_slowest_tests(capsys):
    many = {f"long: test_{number}": float(number) for number in range(12)}
    outcomes = [
        run_tests.reports.Outcome(suite_name="short", passed=1, seconds=2.5, times={"short: test_one": 0.5}),
        run_tests.reports.Outcome(suite_name="unselected", seconds=1.0),
        run_tests.reports.Outcome(suite_name="long", passed=12, seconds=70.0, times=many),
    ]
    assert run_tests.reports.summarize(outcomes, "done", require_all=False)
    assert [line.strip() for line in capsys.readouterr().out.splitlines() if line] == [
        "== the slowest tests ==",
        *(f"{number}.0 s  long: test_{number}" for number in range(11, 1, -1)),
        "0.5 s  short: test_one",
        "== the seconds of each suite ==",
        "70.0 s  long",
        "2.5 s  short",
        "== summary ==",
        "done",
        "13 passed, 0 failed",
    ]


def test_many_tests_that_are_skipped_for_one_reason_take_few_lines(capsys: pytest.CaptureFixture[str]) -> None:
    skipped = [f"test_{number} (no compiler)" for number in range(100)]
    outcome = run_tests.reports.Outcome(passed=1, not_run=[*skipped, "test_image (no engine)"])
    assert run_tests.reports.summarize([outcome], "done", require_all=False)
    assert capsys.readouterr().out.splitlines()[-5:-1] == [
        "not run  test_2 (no compiler)",
        "not run  and 97 more for the same reason",
        "not run  test_image (no engine)",
        "101 not run; done",
    ]


def test_arguments_select_suites_by_name_or_kind_and_the_rest_go_to_pytest(runner: types.ModuleType) -> None:
    plan = runner.parse(["good", "kind of empty", "-k", "mixed", "-x"])
    assert [suite.name for suite in plan.suites] == ["good", "empty"]
    assert (plan.tier, plan.pytest_options) == ("full", ["-k", "mixed", "-x"])
    plan = runner.parse(["-x"])
    assert (plan.tier, len(plan.suites)) == ("quick", 6)
    assert runner.parse(["good", "--soak"]).tier == runner.parse(["--full", "--soak", "good"]).tier == "soak"
    assert runner.parse(["-k", "one"]).tier == "full"


@pytest.mark.parametrize(
    ("words", "seed", "message"),
    [(["god"], "", "no such suite: god"), ([], "x", "BOARD_SEED=x is not allowed")],
)
def test_invalid_arguments_are_rejected_with_a_message(
    runner: types.ModuleType, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, words, seed, message
) -> None:
    monkeypatch.setenv("BOARD_SEED", seed)
    with pytest.raises(SystemExit) as raised:
        runner.parse(words)
    assert raised.value.code == 2
    assert message in capsys.readouterr().err


@pytest.mark.full
@pytest.mark.parametrize("words", [["--quick", "good", "slow"], ["good", "mixed", "-k", "one"]], ids=" ".join)
def test_suite_in_which_nothing_runs_has_no_line(
    runner: types.ModuleType, capsys: pytest.CaptureFixture[str], words: list[str]
) -> None:
    (runner.ROOT / "slow/conftest.py").write_text("import a_package_of_the_full_tier\n")
    assert runner.main(words) == 0
    lines = capsys.readouterr().out.splitlines()
    assert [line.split()[0] for line in lines if line.startswith(("good", "mixed", "slow"))] == ["good"]


@pytest.mark.full
def test_run_that_selects_no_test_fails(runner: types.ModuleType, capsys: pytest.CaptureFixture[str]) -> None:
    assert runner.main(["good", "-k", "nothing_is_called_so"]) == 1
    assert capsys.readouterr().out.splitlines()[-1] == "0 passed, 0 failed"


@pytest.mark.full
def test_suites_run_at_once_and_show_their_progress(
    runner: types.ModuleType, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each of the two suites ends only when the other has begun, so they can pass only in parallel."""
    meets = """
import time
from pathlib import Path
def test_meets():
    Path({mine!r}).touch()
    while not Path({other!r}).exists():
        time.sleep(0.01)
"""
    monkeypatch.setattr(runner, "SUITE_TIMEOUT_SECONDS", {FULL: 100})
    monkeypatch.setattr(runner, "PROGRESS_SECONDS", 0)
    first, second = (str(runner.ROOT / name) for name in ("first", "second"))
    (runner.ROOT / "good/test_good.py").write_text(meets.format(mine=first, other=second))
    (runner.ROOT / "mixed/test_mixed.py").write_text(meets.format(mine=second, other=first))
    assert runner.main(["good", "mixed"]) == 0
    assert "0 of 2 suites done; tests so far: good 0, mixed 0" in capsys.readouterr().out
    assert all("1 passed in" in (runner.ROOT / f"dist/tests/{name}.log").read_text() for name in ("good", "mixed"))


@pytest.mark.full
def test_only_the_temporary_files_of_a_failed_suite_are_kept(runner, tmp_path_factory, monkeypatch, capsys):
    temporary = tmp_path_factory.mktemp("temporary")
    monkeypatch.setattr(runner.tempfile, "tempdir", str(temporary))
    source = "def test_file(tmp_path):\n    (tmp_path / '{name}.log').touch()\n    assert {passes}\n"
    (runner.ROOT / "good/test_good.py").write_text(source.format(name="good", passes=True))
    (runner.ROOT / "mixed/test_mixed.py").write_text(source.format(name="mixed", passes=False))
    assert runner.main(["good", "mixed"]) == 1
    (kept,) = temporary.iterdir()
    assert {file.name for file in kept.rglob("*.log")} == {"mixed.log"}
    assert f"the files of mixed stay in {kept} " in capsys.readouterr().out


def test_cpu_bound_suites_never_run_beside_suites_that_wait(runner: types.ModuleType) -> None:
    waits, computes = Suite("waits", "", ""), Suite("computes", "", "", cpu_bound=True)
    plan = runner.parse([])
    # `may_begin(suite, running suites, plan)`: CPU-bound suites would slow down those that wait with timeouts.
    assert runner.may_begin(computes, [computes], plan) and runner.may_begin(waits, [waits], plan)
    assert not runner.may_begin(computes, [waits], plan) and not runner.may_begin(waits, [computes], plan)
    # At most four suites run at once, fewer beside the heavy system suites, and none beside Compose.
    assert runner.may_begin(waits, [waits] * 3, plan) and not runner.may_begin(waits, [waits] * 4, plan)
    system = Suite("system", "", "", FULL)
    assert not runner.may_begin(waits, [system, system, waits], runner.parse(["--full"]))
    compose = Suite("compose", "compose", "", FULL)
    assert not runner.may_begin(compose, [waits], runner.parse(["--full"]))


def test_ci_tier_has_four_lanes_beside_the_background_and_runs_compose_alone(runner):
    system, behind = Suite("system", "", "", FULL), Suite("behind", "", "", cpu_bound=True, background=True)
    plan = runner.parse(["--ci"])
    assert runner.may_begin(system, [behind, *[system] * 3], plan)
    assert not runner.may_begin(system, [system] * 4, plan)
    assert not runner.may_begin(Suite("compose", "compose", "", FULL), [system], plan)


def test_only_in_the_full_tier_does_a_background_suite_take_no_lane(runner: types.ModuleType) -> None:
    waits, behind = Suite("waits", "", ""), Suite("behind", "", "", cpu_bound=True, background=True)
    full = runner.parse(["--full"])
    assert runner.may_begin(waits, [behind, *[waits] * 3], full) and not runner.may_begin(waits, [behind, *[waits] * 4], full)
    assert runner.may_begin(Suite("compose", "compose", ""), [behind], full)
    for words in (["--quick"], ["--soak"], ["--full", "-x"]):
        assert not runner.may_begin(waits, [behind], runner.parse(words))


@pytest.mark.full
def test_background_suite_has_the_lowest_priority_and_the_others_keep_theirs(
    runner: types.ModuleType, monkeypatch: pytest.MonkeyPatch
) -> None:
    source = """
import os, pathlib
def test_priority():
    group = pathlib.Path("/proc/self/autogroup")
    assert os.nice(0) == {nice}
    assert not os.access(group, os.W_OK) or group.read_text().split()[-1:] in ([], ["{of_session}"])
"""
    (runner.ROOT / "pytest.ini").write_text(CONFIGURATION.replace("-p tiers", "-p tiers -p timeout") + MARKERS)
    (runner.ROOT / "good/test_good.py").write_text(source.format(nice=19, of_session=19))
    (runner.ROOT / "mixed/test_mixed.py").write_text(source.format(nice=os.nice(0), of_session=0))
    monkeypatch.setattr(runner, "SUITES", (Suite("good", "", "good", background=True), Suite("mixed", "", "mixed")))
    assert runner.main(["--full"]) == 0


def test_no_suite_runs_beside_one_that_needs_the_whole_machine(runner: types.ModuleType) -> None:
    other, alone, plan = Suite("other", "", ""), Suite("alone", "", "", alone=True), runner.parse(["--soak"])
    assert runner.may_begin(alone, [], plan)
    assert not runner.may_begin(alone, [other], plan) and not runner.may_begin(other, [alone], plan)
    # Without its soak tests, it would only keep the other suites waiting.
    assert all(runner.may_begin(alone, [other], runner.parse([tier])) for tier in ("--quick", "--full"))


@pytest.mark.full
def test_a_suite_that_hangs_is_ended(
    runner: types.ModuleType, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    (tmp_path / "good" / "test_slow.py").write_text("import time\ndef test_slow(): time.sleep(1000)\n")
    monkeypatch.setattr(runner, "SUITE_TIMEOUT_SECONDS", {FULL: 5})
    assert runner.main(["good"]) == 1
    assert "FAILED  good: not finished within 5 s" in capsys.readouterr().out


@pytest.mark.full
def test_two_suites_can_share_a_directory(runner: types.ModuleType, monkeypatch: pytest.MonkeyPatch, capsys) -> None:
    (runner.ROOT / "good/test_more.py").write_text("def test_three(): pass\n")
    places = ("test_more.py",)
    monkeypatch.setattr(
        runner, "SUITES", (Suite("good", "", "good", without=places), Suite("good.more", "", "good", only=places))
    )
    assert runner.main(["good"]) == 0
    counts = {line.split()[0]: line.split()[1] for line in capsys.readouterr().out.splitlines() if line.startswith("good")}
    assert counts == {"good": "2", "good.more": "1"}


def test_every_test_of_the_repository_belongs_to_one_suite_or_to_the_checks() -> None:
    """A new directory of tests must not be forgotten; within a suite, every test has a tier."""
    files = [path.relative_to(ROOT) for path in contents(ROOT) if path.match("test_*.py")]
    assert len(files) > 50
    checked = [word for step in check.STEPS if step.command[0] == "pytest" for word in step.command]
    assert [str(path) for path in files if sum(suite.holds(path) for suite in SUITES) + checked.count(str(path)) != 1] == []


@pytest.mark.parametrize("name", ["popular", "web"])
def test_the_check_of_one_service_names_no_other_code(name: str) -> None:
    steps = check.steps_of(check.SERVICES[name])
    paths = {word for step in steps for word in step.command if "/" in word} - {"services/mypy.ini"}
    assert all(path.startswith((f"services/{name}", "libs/events", ".mypy_cache")) for path in paths)
    assert {step.command[0] for step in steps} == {"ruff", "mypy", "python", *["djade"] * (name == "web")}
