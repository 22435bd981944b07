"""Tests `decommission` and `rebalance` when ACLs hide topics. tests/conformance/test_reassignment.py tests their moves.

`decommission` moves all replicas off a broker, and `rebalance` evens them out. `Cluster` starts real broker processes.
"""

from functools import partial

import pytest
from tinykraft.config.security import STANDARD_AUTHORIZER
from tinykraft.testing import Cluster
from waiting import wait_until

from ...conftest import Run


@pytest.mark.full
def test_commands_report_and_change_only_what_acls_let_them_verify(run: Run) -> None:
    with Cluster(1, {"authorizer.class.name": STANDARD_AUTHORIZER, "allow.everyone.if.no.acl.found": "true"}) as cluster:
        run = partial(run, server=cluster.bootstrap_servers)
        leaving = cluster.add_node()
        for topic in ("hidden", "shown"):
            assert run("topics", "--create", "--topic", topic, "--replica-assignment", str(leaving)).status == 0
        assert run("acls", "--add", "--allow-principal", "User:*", "--topic", "*").status == 0

        def refusal(*arguments: str) -> str:
            """Run `decommission`, check that it fails without moving or throttling anything, and return its error."""
            found = run("decommission", str(leaving), *arguments)
            assert found.status == 1, found.out
            assert f"Replicas: {leaving} " in " ".join(run("topics", "--describe", "--topic", "shown").lines)
            assert "throttled" not in run("configs", "--describe", "--entity-type", "brokers").out
            return found.err

        def deny(operation: str, *resource: str) -> None:
            """Deny everybody the operation, and wait until the ACL is in force."""
            assert run("acls", "--add", "--deny-principal", "User:*", "--operation", operation, *resource).status == 0
            wait_until(lambda: operation.upper() in run("acls", "--list", *resource).out.replace("_", ""), "the ACL to apply")

        # The user may not set a topic's throttle.
        deny("AlterConfigs", "--topic", "shown")
        assert "the throttle of topic shown" in refusal("--throttle", "1000")
        # The user cannot see the topic "hidden", but the running broker still reports its replica.
        deny("Describe", "--topic", "hid", "--resource-pattern-type", "prefixed")
        assert f"broker {leaving} still has hidden-0" in refusal()
        assert "The topics that this user may describe are balanced." in run("rebalance").lines

        # A stopped broker cannot report its replicas, so the command cannot rule out hidden ones.
        cluster.stop(leaving)
        wait_until(lambda: len(cluster.metadata().brokers) == 1, "the broker to be fenced")
        assert "may have replicas of topics that ACLs hide" in refusal()
