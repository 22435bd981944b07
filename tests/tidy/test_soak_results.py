"""Tests of resuming a soak run, the slowest tier of `./board test`.

The runner (`run_tests`) records each suite's result for the current commit in dist/soak, and runs only the suites that have not
passed yet. `--again` starts afresh, and `--since=COMMIT` also accepts results from that commit on. BOARD_SEED fixes the random
seed, and BOARD_REQUIRE_ALL makes skipped tests count as failures.
"""

import subprocess

import pytest
import reports
import run_tests
import soak_results
from suites import Suite

pytestmark = pytest.mark.full  # They need git.

NAMES = ["first", "second", "third"]


class Soak:
    """Drives the runner in a temporary git repository, with fake suites.

    A suite passes with two tests unless `outcomes` has another result for it. Reaching the suite `stop_at` simulates Ctrl-C.
    """

    def __init__(self, root):
        self.root, self.outcomes, self.stop_at = root, {}, None

    def git(self, *words):
        identity = ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"]
        subprocess.run(["git", *identity, *words], cwd=self.root, check=True, capture_output=True)

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--allow-empty", "--no-verify", "--message", "change")

    def run_suites(self, plan, directory, on_end):
        self.seed, outcomes = plan.seed, []
        for suite in plan.suites:
            if suite.name == self.stop_at:
                raise KeyboardInterrupt
            self.ran.append(suite.name)
            outcomes.append(self.outcomes.get(suite.name, reports.Outcome(passed=2, times={suite.name: 1.0})))
            on_end(suite, outcomes[-1])
        return outcomes

    def run(self, *words):
        """Run a soak with these arguments, and return the names of the suites that ran."""
        self.ran = []
        self.status = run_tests.main(["--soak", *words])
        return self.ran


@pytest.fixture
def soak(tmp_path, monkeypatch):
    soak = Soak(tmp_path)
    (tmp_path / ".gitignore").write_text("dist/\n")
    (tmp_path / "code.py").write_text("")
    soak.git("init")
    soak.commit()
    monkeypatch.setattr(run_tests, "ROOT", tmp_path)
    monkeypatch.setattr(run_tests, "SUITES", [Suite(name, name, name) for name in NAMES])
    monkeypatch.setattr(run_tests, "run_suites", soak.run_suites)
    monkeypatch.setattr(run_tests.signal, "signal", lambda *arguments: None)
    for name in ("BOARD_REQUIRE_ALL", "BOARD_SEED"):
        monkeypatch.delenv(name, raising=False)
    return soak


def test_a_stopped_soak_continues_with_its_seed_and_counts_all_suites(soak, capsys):
    soak.stop_at = "second"
    with pytest.raises(KeyboardInterrupt):
        soak.run()
    soak.stop_at, seed = None, soak.seed
    assert soak.run() == ["second", "third"]
    assert (soak.seed, soak.status) == (seed, 0)
    assert capsys.readouterr().out.endswith("\n6 passed, 0 failed\n")
    assert soak.run() == []
    assert "--again" in capsys.readouterr().out
    assert soak.run("--again") == NAMES
    assert soak.seed != seed


def test_a_suite_whose_last_run_failed_runs_again_and_the_failure_stays_on_record(soak):
    soak.run()
    soak.outcomes["second"] = reports.Outcome(failures=["second: test_wrong"])
    assert soak.run("second") == ["second"]
    assert (soak.run(), soak.status) == (["second"], 1)
    soak.outcomes.clear()
    assert (soak.run(), soak.status) == (["second"], 0)
    [record] = (soak.root / "dist/soak").iterdir()
    assert record.read_text().count("test_wrong") == 2


def test_a_part_of_a_suite_or_another_tier_is_not_recorded(soak):
    soak.run("-k", "word")
    soak.run("--full")
    assert soak.run() == NAMES


def test_suite_with_skipped_tests_runs_again_when_all_are_required(soak, monkeypatch):
    soak.outcomes["third"] = reports.Outcome(not_run=["third: test_compose (no engine)"])
    soak.run()
    assert soak.run() == []
    monkeypatch.setenv("BOARD_REQUIRE_ALL", "1")
    assert soak.run() == ["third"]


def test_a_given_seed_counts_only_its_own_results(soak, monkeypatch):
    soak.run()
    monkeypatch.setenv("BOARD_SEED", str(soak.seed + 1))
    assert soak.run() == NAMES
    assert soak.run() == []


@pytest.mark.parametrize("changed", ["code.py", "new.py"])
def test_results_do_not_count_for_changed_code(soak, changed):
    soak.run()
    for text in ("a = 1\n", "a = 2\n"):
        (soak.root / changed).write_text(text)
        assert soak.run() == NAMES
    assert soak.run() == []
    soak.commit()
    assert soak.run() == NAMES


def test_after_a_fix_the_results_of_earlier_commits_count_on_request(soak):
    soak.outcomes["second"] = reports.Outcome(failures=["second: test_wrong"])
    soak.run()
    soak.outcomes.clear()
    soak.commit()
    assert soak.run("--since=HEAD~1") == ["second"]
    soak.commit()
    assert soak.run("--since=HEAD~2") == []
    assert soak.run("--since=HEAD~1") == ["first", "third"]


def test_a_line_that_was_cut_off_loses_only_its_own_result(soak):
    soak.run()
    [record] = (soak.root / "dist/soak").iterdir()
    record.write_text(record.read_text()[:-20])
    assert soak.run() == ["third"]
    assert soak.run() == []


def test_without_git_all_suites_run_and_the_runner_says_that_nothing_is_recorded(soak, monkeypatch, capsys):
    monkeypatch.setenv("PATH", "")
    assert soak.run() == soak.run() == NAMES
    assert "no result is recorded, because the commit is unknown: git is not installed" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["--since=nowhere"], "--since=nowhere: "),
        (["--since", "HEAD"], "--since needs a commit"),
        (["--full", "--again"], "options of --soak"),
    ],
)
def test_wrong_options_are_refused(soak, capsys, words, message):
    with pytest.raises(SystemExit, match="2"):
        soak.run(*words)
    assert message in capsys.readouterr().err


def test_a_commit_of_another_history_is_refused(soak):
    soak.commit()
    soak.git("tag", "later")
    soak.git("checkout", "HEAD~1")
    with pytest.raises(soak_results.GitError, match="not in the history"):
        soak_results.SoakResults(soak.root, "later")
