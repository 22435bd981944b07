"""Tests the new offsets that `--reset-offsets` computes, its parsing of times and durations, and its CSV files.

This is an option of `tinykraft consumer-groups`. A plan maps (topic, partition) to a new offset. A scenario is, as in Kafka, the
option that chooses the offset, such as `--to-earliest`. `within_ends` clamps a plan to the offsets that the logs have.
"""

import argparse
import time
from pathlib import Path

import pytest
from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.group_offsets import commit, committed
from tinykraft.cli.commands.groups.groups_reset import (
    SCENARIOS,
    duration_ms,
    export_plans,
    moment_ms,
    print_plans,
    read_plan,
    reset_offsets,
    within_ends,
)
from tinykraft.cli.failures import UsageError
from tinykraft_wire.protocol.errors import KafkaError

from ...conftest import Fresh, MakeTopic, Run


def options(**given: object) -> argparse.Namespace:
    """Return parsed command line options in which only the given ones are set."""
    nothing = dict.fromkeys(SCENARIOS) | {"to_earliest": False, "to_latest": False, "to_current": False}
    scope = {"group": None, "topic": None, "all_topics": False, "execute": False}
    return argparse.Namespace(**(nothing | scope | given))


@pytest.fixture
def topic(run: Run, make_topic: MakeTopic) -> str:
    """A topic with two partitions, of which one has ten records."""
    name = make_topic(2)
    lines = b"".join(b"key-0\t%d\n" % number for number in range(10))
    assert run("console-producer", "--topic", name, "--property", "parse.key=true", stdin=lines).status == 0
    return name


@pytest.fixture
def full(run: Run, topic: str) -> int:
    """The index of the partition that has the records. The empty one is `1 - full`."""
    (index,) = [line.split(":")[1] for line in run("get-offsets", "--topic", topic).lines if line.endswith(":10")]
    return int(index)


def test_each_reset_option_gives_the_expected_offset(cluster: Cluster, topic: str, full: int, fresh: Fresh) -> None:
    group = fresh("reset")
    commit(cluster, group, {(topic, full): 4})
    only = f"{topic}:{full}"

    def plan(**scenario: object) -> int:
        return reset_offsets(cluster, group, options(topic=[only], **scenario))[topic, full]

    assert plan(to_earliest=True) == 0
    assert plan(to_latest=True) == 10
    assert plan(to_offset=7) == 7
    assert plan(to_offset=0) == 0
    assert plan(shift_by=-2) == 2
    assert plan(shift_by=0) == 4
    assert plan(to_current=True) == 4
    assert plan(to_datetime="2020-01-01T00:00:00.000") == 0
    assert plan(by_duration="P1D") == 0
    assert committed(cluster, group)[topic, full].offset == 4


def test_offsets_outside_the_log_are_clamped_with_a_warning(
    cluster: Cluster, topic: str, full: int, capfdbinary: pytest.CaptureFixture[bytes]
) -> None:
    capfdbinary.readouterr()
    empty = (topic, 1 - full)
    assert within_ends(cluster, {(topic, full): 99, empty: -3}) == {(topic, full): 10, empty: 0}
    printed = capfdbinary.readouterr().err.decode().splitlines()
    assert (
        printed[0]
        == f"WARN New offset (99) is higher than latest offset for topic partition {topic}-{full}. Value will be set to 10."
    )
    assert "New offset (-3) is lower than earliest offset" in printed[1]


def test_time_after_the_last_record_resets_to_the_log_end(
    cluster: Cluster, topic: str, full: int, fresh: Fresh, capfdbinary: pytest.CaptureFixture[bytes]
) -> None:
    capfdbinary.readouterr()
    plan = reset_offsets(cluster, fresh("reset"), options(topic=[topic], to_datetime="2099-01-01T00:00:00.000"))
    assert plan == {(topic, full): 10, (topic, 1 - full): 0}
    assert (
        f"Warn: Partition {full} from topic {topic} is empty. Falling back to latest known offset."
        in capfdbinary.readouterr().out.decode()
    )


def test_without_a_commit_to_current_uses_the_log_end_and_shift_by_fails(
    cluster: Cluster, topic: str, full: int, fresh: Fresh
) -> None:
    group = fresh("reset")
    assert reset_offsets(cluster, group, options(topic=[topic], to_current=True))[topic, full] == 10
    with pytest.raises(UsageError, match=f"Cannot shift offset for partition {topic}-0 since there is no current committed"):
        reset_offsets(cluster, group, options(topic=[topic], shift_by=1))
    assert reset_offsets(cluster, group, options(all_topics=True, to_latest=True)) == {}


def test_execute_commits_the_new_offsets(cluster: Cluster, topic: str, full: int, fresh: Fresh) -> None:
    group = fresh("reset")
    reset_offsets(cluster, group, options(topic=[topic], to_latest=True, execute=True))
    assert committed(cluster, group)[topic, full].offset == 10
    everything = reset_offsets(cluster, group, options(all_topics=True, to_earliest=True, execute=True))
    assert everything == {(topic, 0): 0, (topic, 1): 0}
    assert committed(cluster, group)[topic, full].offset == 0


def test_unknown_partitions_and_topics_are_rejected(cluster: Cluster, topic: str, fresh: Fresh) -> None:
    with pytest.raises(KafkaError, match=f'The partitions "{topic}-7,{topic}-8" do not exist'):
        reset_offsets(cluster, fresh("reset"), options(topic=[f"{topic}:0,7,8"], to_latest=True))
    with pytest.raises(KafkaError, match="topic 'nowhere' does not exist"):
        reset_offsets(cluster, fresh("reset"), options(topic=["nowhere"], to_latest=True))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("1970-01-01T00:00:01.500", 1500),
        ("1970-01-01T09:00:00.000+09:00", 0),
        ("1970-01-01T00:00:00.007Z", 7),
        ("2026-11-25T12:34:56.789", 1795610096789),
    ],
)
def test_datetimes_are_parsed_to_milliseconds(text: str, expected: int) -> None:
    assert moment_ms(text) == expected


@pytest.mark.parametrize("text", ["", "yesterday", "2026-01-01", "2026-01-01 00:00:00.000", "2026-13-01T00:00:00.000"])
def test_malformed_datetimes_are_rejected(text: str) -> None:
    with pytest.raises(UsageError, match=r"is not of the form YYYY-MM-DDThh:mm:ss\.sss"):
        moment_ms(text)


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("PT0S", 0),
        ("PT1H30M", 5_400_000),
        ("P7D", 604_800_000),
        ("p1dt2h3m4.5s", 93_784_500),
        ("-PT1S", -1000),
        ("PT-1M30S", -30_000),
        ("PT0,25S", 250),
    ],
)
def test_durations_are_parsed_to_milliseconds(text: str, expected: int) -> None:
    assert duration_ms(text) == expected


@pytest.mark.parametrize("text", ["", "P", "PT", "P1DT", "1D", "PT1", "P1H", "PT1M1H", "P1.5D"])
def test_malformed_durations_are_rejected(text: str) -> None:
    with pytest.raises(UsageError, match="is not of the form PnDTnHnMnS"):
        duration_ms(text)


def test_a_duration_counts_from_now(cluster: Cluster, topic: str, full: int, fresh: Fresh) -> None:
    time.sleep(0.01)
    assert reset_offsets(cluster, fresh("reset"), options(topic=[topic], by_duration="PT0S"))[topic, full] == 10
    with pytest.raises(UsageError, match="is before 1970"):
        reset_offsets(cluster, fresh("reset"), options(topic=[topic], by_duration="P99999D"))


# Plans by group. The comma in a group's name must be quoted in CSV.
PLANS = {"g,1": {("t", 1): 5, ("t", 0): 4}, "f": {("u", 0): 0}}


def test_exported_plans_are_read_back_unchanged(tmp_path: Path) -> None:
    text = export_plans(PLANS, with_group=True)
    assert text == 'f,u,0,0\n"g,1",t,0,4\n"g,1",t,1,5\n'
    file = tmp_path / "plan.csv"
    file.write_text(text)
    assert read_plan(str(file), []) == PLANS
    assert read_plan(str(file), ["f"]) == PLANS
    file.write_text(export_plans({"g,1": PLANS["g,1"]}, with_group=False))
    assert read_plan(str(file), ["g,1"]) == {"g,1": PLANS["g,1"]}


@pytest.mark.parametrize(
    ("text", "groups", "words"),
    [
        ("t,0,1\nt,0\n", ["g"], "line 2: t,0 is not of the form topic,partition,offset"),
        ("t,zero,1\n", ["g"], "line 1: t,zero,1 is not of the form"),
        ("t,0,1\n", ["g", "h"], "line 1: t,0,1 is not of the form group,topic,partition,offset"),
    ],
)
def test_malformed_or_missing_plan_files_are_rejected(tmp_path: Path, text: str, groups: list[str], words: str) -> None:
    file = tmp_path / "plan.csv"
    file.write_text(text)
    with pytest.raises(UsageError) as raised:
        read_plan(str(file), groups)
    assert words in str(raised.value)
    with pytest.raises(UsageError, match=r"cannot read .*none"):
        read_plan(str(tmp_path / "none"), groups)


def test_plan_is_printed_as_a_table(capsys: pytest.CaptureFixture[str]) -> None:
    print_plans(PLANS)
    assert [line.split() for line in capsys.readouterr().out.splitlines() if line] == [
        ["GROUP", "TOPIC", "PARTITION", "NEW-OFFSET"],
        ["f", "u", "0", "0"],
        ["g,1", "t", "0", "4"],
        ["g,1", "t", "1", "5"],
    ]
