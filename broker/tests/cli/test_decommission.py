"""When `tinykraft decommission` calls a broker empty. tests/conformance/test_reassignment.py has its moves."""

from functools import partial

import pytest
from tinykraft.config.security import STANDARD_AUTHORIZER
from tinykraft.testing import Cluster
from waiting import wait_until

from .conftest import Run


@pytest.mark.full
def test_a_broker_with_a_topic_that_the_user_may_not_describe_is_not_empty(run: Run) -> None:
    with Cluster(1, {"authorizer.class.name": STANDARD_AUTHORIZER, "allow.everyone.if.no.acl.found": "true"}) as cluster:
        run = partial(run, server=cluster.bootstrap_servers)
        assert run("topics", "--create", "--topic", "hidden").status == 0
        assert run("acls", "--add", "--allow-principal", "User:bob", "--topic", "hidden").status == 0
        wait_until(lambda: not run("topics", "--list").lines, "the ACL to apply")
        cluster.add_node()
        found = run("decommission", "1")
    assert found.status == 1, found.out
    assert "broker 1 still has hidden-0" in found.err
