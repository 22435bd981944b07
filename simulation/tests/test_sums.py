"""Tests `sums.py`, which stores the totals of `./board simulate` per version of the code, and hands out each seed once.

That command runs seeds of a deterministic simulation of the brokers. A `Sum` holds totals, beginning with the numbers of runs and
failures. A `Version(digest, commit)` identifies the source code, and has a `Sum` for each kind of run, such as "process". `Seeds`
hands out a kind's seeds with `begin()`, and `ended()` marks one as finished. `Sums` is the whole file.
"""

import json
import subprocess
from pathlib import Path

import pytest
from board_cli.errors import CliError
from sums import Failure, Seeds, Sum, Sums, Version, this_version


def a_sum(failures: int = 0) -> Sum:
    faults, occurrences = {"kill": 2, "cut": 1}, {"election": 3}
    return Sum(1, failures, simulated_ms=60_000, acknowledged=500, faults=faults, occurrences=occurrences)


def test_sums_add_counters_and_merge_counts_by_name() -> None:
    total = Sum.of([a_sum(), a_sum(1), Sum(runs=1, beyond_budget=1, faults={"kill": 5})])
    assert (total.runs, total.failures, total.beyond_budget) == (3, 1, 1)
    assert (total.simulated_ms, total.acknowledged) == (120_000, 1000)
    assert total.faults == {"kill": 9, "cut": 2}
    assert total.occurrences == {"election": 6}


def test_saved_sums_are_loaded_unchanged(tmp_path: Path) -> None:
    path = tmp_path / "deep" / "sums.json"
    sums = Sums.load(path, Version("aaa", "1"))
    sums.version.add("process", a_sum(1))
    sums.version.add("process", a_sum())
    sums.version.failures.append(Failure("process", 0, "it broke", "where"))
    sums.seeds["process"] = Seeds(2)
    sums.save()
    again = Sums.load(path, Version("aaa", "1"))
    assert again == sums
    assert again.version.began == again.version.last != ""


def test_totals_are_kept_per_version_and_seeds_are_shared(tmp_path: Path) -> None:
    path = tmp_path / "sums.json"
    for digest in ("aaa", "bbb", "aaa"):
        sums = Sums.load(path, Version(digest, ""))
        seeds = sums.seeds.setdefault("process", Seeds())
        sums.version.add("process", a_sum())
        seeds.ended(seeds.begin())
        sums.save()
    assert sums.version.total.runs == 2
    assert [(version.digest, version.total.runs) for version in sums.others] == [("bbb", 1)]
    assert Sums.load(path, Version("ccc", "")).seeds["process"].begin() == 3


def test_unfinished_seeds_are_handed_out_again_after_loading(tmp_path: Path) -> None:
    path = tmp_path / "sums.json"
    sums = Sums(path, Version("aaa", ""), seeds={"process": Seeds()})
    assert [sums.seeds["process"].begin() for _ in range(4)] == [0, 1, 2, 3]
    sums.seeds["process"].ended(1)
    sums.save()
    again = Sums.load(path, Version("aaa", "")).seeds["process"]
    assert [again.begin() for _ in range(5)] == [0, 2, 3, 4, 5]


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"versions": [{}], "seeds": {}}', '{"versions": [], "seeds": {"x": 3}}'])
def test_malformed_file_raises_an_error_that_suggests_fresh(tmp_path: Path, text: str) -> None:
    path = tmp_path / "sums.json"
    path.write_text(text)
    with pytest.raises(CliError, match=r"sums.json cannot be read .*; begin anew with ./board simulate --fresh"):
        Sums.load(path, Version("aaa", ""))


def test_unwritable_path_raises_an_error_that_suggests_another_directory(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(CliError, match=r"cannot be written: .*; choose another place with --data DIR"):
        Sums(tmp_path / "file" / "sums.json", Version("aaa", "")).save()


def test_saving_without_a_path_does_nothing() -> None:
    Sums(None, Version("aaa", "")).save()


def test_version_digest_changes_with_source_files_but_not_with_tests_or_docs(tmp_path: Path) -> None:
    broker, simulation = tmp_path / "broker/src/tinykraft", tmp_path / "simulation/src/simulation"
    for directory in (broker / "log", simulation):
        directory.mkdir(parents=True)
    (broker / "log" / "segment.py").write_text("one")
    first = this_version(tmp_path)
    (simulation / "test_runs.py").write_text("no part of a run")
    (broker / "notes.md").write_text("nor this")
    assert this_version(tmp_path) == first
    assert first.commit == ""
    (broker / "log" / "segment.py").write_text("two")
    second = this_version(tmp_path)
    (simulation / "world.py").write_text("three")
    assert len({first.digest, second.digest, this_version(tmp_path).digest}) == 3


@pytest.mark.full  # It needs git.
def test_version_names_its_commit_and_marks_uncommitted_changes(tmp_path: Path) -> None:
    source = tmp_path / "broker/src/tinykraft/core.py"
    source.parent.mkdir(parents=True)
    (tmp_path / "simulation/src/simulation").mkdir(parents=True)
    source.write_text("one")
    git = ["git", "-c", "user.name=a", "-c", "user.email=a@example.org", "-C", str(tmp_path)]
    for arguments in (["init", "-q"], ["add", "."], ["commit", "-q", "-m", "one"]):
        subprocess.run([*git, *arguments], check=True)
    clean = this_version(tmp_path)
    assert len(clean.commit) >= 7
    assert str(clean) == f"{clean.digest} (commit {clean.commit})"
    source.write_text("two")
    assert this_version(tmp_path).commit == f"{clean.commit} with changes"


def test_saved_file_is_plain_json(tmp_path: Path) -> None:
    sums = Sums(tmp_path / "sums.json", Version("aaa", "1"), seeds={"process": Seeds(1)})
    sums.version.add("process", a_sum())
    sums.save()
    raw = json.loads((tmp_path / "sums.json").read_text())
    assert raw["versions"][0]["kinds"]["process"]["faults"] == {"kill": 2, "cut": 1}
    assert raw["seeds"]["process"] == {"next": 1, "begun": [], "again": []}
