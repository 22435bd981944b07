"""Tests the errors of `tinykraft share-groups`, and its options beyond Kafka's tool. tests/conformance compares the rest.

A share group (KIP-932) consumes like a queue, and has a start offset for each partition instead of a committed offset.
"""

from ...conftest import Fresh, MakeTopic, Run

TOOL = "share-groups"


def test_offsets_are_reset_with_every_reset_option(run: Run, fresh: Fresh, make_topic: MakeTopic) -> None:
    topic, group = make_topic(), fresh("shared")
    assert run("console-producer", "--topic", topic, stdin=b"v\n" * 10).status == 0
    reset = (TOOL, "--reset-offsets", "--group", group)
    # Without --execute, the command only prints the plan (group, topic, partition, new offset) and creates no group.
    assert run(*reset, "--topic", topic, "--to-offset", "4").lines[1:] == [f"{group} {topic} 0 4"]
    assert group not in run(TOOL, "--list").lines
    assert run(*reset, "--topic", topic, "--to-offset", "4", "--execute").status == 0
    assert run(*reset, "--all-topics", "--shift-by", "2", "--execute", "--export").lines == [f"{topic},0,6"]
    assert f"{group} {topic} 0 6 4" in run(TOOL, "--describe", "--all-groups").lines  # Partition 0, start offset 6, lag 4.
    assert f"{group} Empty" in run(TOOL, "--list", "--state").lines
    members = run(TOOL, "--describe", "--group", group, "--members")
    assert (members.lines, members.err.strip()) == ([], f"Share group '{group}' has no active members.")

    # Delete the offsets, with one unknown topic, and then the group.
    deleted = run(TOOL, "--delete-offsets", "--group", group, "--topic", topic, "--topic", "absent")
    assert deleted.status == 1
    assert deleted.lines[1:] == ["absent Error: This server does not host this topic-partition.", f"{topic} Successful"]
    assert run(TOOL, "--delete", "--group", group).status == 0
    missing = run(TOOL, "--describe", "--group", group)
    assert (missing.status, "not found" in missing.err) == (1, True)


def test_a_group_of_another_type_is_left_alone(run: Run, fresh: Fresh, make_topic: MakeTopic) -> None:
    group = fresh("classic")
    reset = ("--reset-offsets", "--group", group, "--topic", make_topic(), "--to-earliest", "--execute")
    assert run("consumer-groups", *reset).status == 0
    for arguments in (reset, ("--delete", "--group", group), ("--describe", "--group", group)):
        refused = run(TOOL, *arguments)
        assert (refused.status, "is not a share group" in refused.err) == (1, True), refused
    assert group in run("consumer-groups", "--list").lines
