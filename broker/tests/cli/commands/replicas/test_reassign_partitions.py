"""Tests the files and options of the reassignment commands on one broker. tests/conformance tests real moves."""

import json
from functools import partial
from pathlib import Path

import pytest
from tinykraft.cli.commands.replicas.reassignment_file import read_assignment, read_topics
from tinykraft.config.security import STANDARD_AUTHORIZER
from tinykraft.testing import Cluster
from waiting import wait_until

from ...conftest import MakeTopic, Run
from ...fake_broker import listening


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_files_are_read_as_editors_save_them(tmp_path: Path, encoding: str) -> None:
    partition = {"topic": "t", "partition": 0, "replicas": [2, 1], "log_dirs": ["any", "/my data"]}
    path = tmp_path / "plan.json"
    path.write_text(json.dumps({"topics": [{"topic": "t"}], "partitions": [partition]}, indent=2), encoding, newline="\r\n")
    assert read_topics(str(path)) == ["t"]
    # The replicas by partition, and the directories other than "any" by (broker, topic, partition).
    assert read_assignment(str(path)) == ({("t", 0): (2, 1)}, {(1, "t", 0): "/my data"})


def test_invalid_plan_is_rejected_with_the_reason(run: Run, make_topic: MakeTopic, tmp_path: Path) -> None:
    good, path = {"topic": make_topic(), "partition": 0, "replicas": [1]}, tmp_path / "plan.json"

    def changed(**fields: object) -> str:
        return json.dumps({"partitions": [good | fields]})

    for text, message in [
        ("", "not valid JSON"),
        ("[" * 100_000, "not valid JSON"),
        ("[]", "not of the form"),
        ('{"version": 2}', "has version 2"),
        ('{"partitions": []}', "list cannot be empty"),
        (json.dumps({"partitions": [good, good]}), "duplicate partitions"),
        (changed(replicas=[]), "replica list cannot be empty"),
        (changed(replicas=[1, 1]), "duplicate entries"),
        (changed(replicas=["1"]), 'not a list of broker ids: partitions[0].replicas[0] is "1", but must be a whole number'),
        (changed(replicas=[1, 2.5]), "partitions[0].replicas[1] is 2.5"),
        (changed(replicas=None), "partitions[0].replicas is missing, but must be a list"),
        (json.dumps({"partitions": [good, good | {"partition": "1"}]}), 'partitions[1].partition is "1", but must be a whole'),
        (json.dumps({"partitions": [good, [good]]}), "partitions[1] is a list, but must be an object"),
        (changed(topic=7), "partitions[0].topic is 7, but must be a name in double quotes"),
        (changed(log_dirs=[1]), "partitions[0].log_dirs[0] is 1"),
        (changed(replicas=[2**40]), f"Unknown broker id {2**40}"),
        (changed(partition=2**40), "Unable to find partition"),
        (changed(topic="absent"), "Topic absent not found"),
        (changed(log_dirs=[]), "for each replica"),
        (changed(log_dirs=["/other"]), "names the log directory /other"),
    ]:
        path.write_text(text)
        result = run("reassign-partitions", "--execute", "--reassignment-json-file", str(path))
        assert (result.status, result.out) == (1, "") and message in result.err


@pytest.mark.full
def test_a_refused_plan_sets_no_throttle_and_starts_no_move(run: Run, tmp_path: Path) -> None:
    with Cluster(1, {"authorizer.class.name": STANDARD_AUTHORIZER, "allow.everyone.if.no.acl.found": "true"}) as cluster:
        run, path = partial(run, server=cluster.bootstrap_servers), tmp_path / "plan.json"
        cluster.add_node()
        assert run("topics", "--create", "--topic", "t", "--replica-assignment", "1,1").status == 0
        wait_until(lambda: "t" in run("topics", "--list").lines, "the topic to be known")
        partitions = [{"topic": "t", "partition": index, "replicas": target} for index, target in enumerate([[2], [1, 2]])]
        path.write_text(json.dumps({"partitions": partitions}))

        def refusal(*arguments: str) -> str:
            """Execute the plan, check that it fails without throttling or moving anything, and return the error."""
            found = run("reassign-partitions", "--execute", "--reassignment-json-file", str(path), "--throttle=1", *arguments)
            assert found.status == 1, found.out
            assert "throttled" not in run("configs", "--describe", "--topic", "t").out
            assert " ".join(run("topics", "--describe", "--topic", "t").lines).count("Replicas: 1 ") == 2
            return found.err

        assert "t-1: The replication factor is changed from 1 to 2" in refusal("--disallow-replication-factor-change")
        assert run("acls", "--add", "--allow-principal", "User:*", "--cluster").status == 0
        assert run("acls", "--add", "--deny-principal", "User:*", "--operation", "Alter", "--cluster").status == 0
        wait_until(lambda: "DENY" in run("acls", "--list", "--cluster").out, "the ACL to apply")
        assert "needs the permission Alter on the cluster" in refusal()


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("reassign-partitions", "one of the arguments --generate"),
        ("reassign-partitions --verify", "--verify needs --reassignment-json-file"),
        ("reassign-partitions --list --throttle 0", "--throttle cannot be used with --list"),
        ("reassign-partitions --generate --broker-list 1,1", "duplicate entries"),
        ("rebalance --throttle 10MB", "10MB is not a whole number"),
        ("rebalance --replication-factor 0", "0 is not a whole number from 1"),
        ("rebalance --topic absent", "Topic absent not found"),
        ("decommission 1", "broker 1 is the only broker"),
    ],
)
def test_invalid_options_are_rejected_with_the_reason(run: Run, command: str, message: str) -> None:
    result = run(*command.split())
    assert (result.status, result.out) == (1, "") and message in result.err


def test_a_bootstrap_server_that_accepts_and_does_not_respond_is_skipped(run: Run, bootstrap: str) -> None:
    # A fake server that closes every connection at once.
    with listening(lambda connection: None) as broken:
        assert run("rebalance", "--dry-run", server=broken).status == 1
        assert "Nothing to move." in run("rebalance", "--dry-run", server=f"{broken},{bootstrap}").lines
