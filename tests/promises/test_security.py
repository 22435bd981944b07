"""Stored users, ACLs and quotas open: today's broker starts on the directory that their first release left when it was killed.

`write_fixture` made it, and it is never written again. A part of it is in a snapshot, and the rest in the log behind that.
"""

import tarfile
from pathlib import Path

import pytest
from promises.stored import TESTDATA
from promises.test_data import unpack
from promises.write_data import portable
from secured import configs, write
from tinykraft.testing import BrokerProcess, Security
from tinykraft.testing.rights import acls_of
from tinykraft.testing.topics import replace_topic
from waiting import wait_until

NAME, TOPIC = "security-6", "orders"
RIGHTS = {"shop": "write topic order*", "guest": "write topic *; deny write topic orders", "gone": "write topic orders"}
LATER_RIGHT = "write topic orders"


def write_fixture(directory: Path) -> None:
    snapshots = {"metadata.log.max.record.bytes.between.snapshots": "1"}
    with BrokerProcess(snapshots, directory, security=Security(users=RIGHTS)) as broker:
        configs(broker.client(), "--alter", "--user", "shop", "--add-config", "producer_byte_rate=1000000")
        replace_topic(broker.bootstrap_servers, TOPIC, 1, {"retention_ms": -1}, broker.client().for_tinykraft)
        wait_until(lambda: list(broker.data.glob("__cluster_metadata-0/*.checkpoint")), "a snapshot")
    with BrokerProcess(None, directory, security=Security(users={"gone": ""})) as broker:
        configs(broker.client(), "--alter", "--user", "late", "--add-config", "SCRAM-SHA-512=[password=added,iterations=8192]")
        configs(broker.client(), "--alter", "--user", "gone", "--delete-config", "SCRAM-SHA-512")
        configs(
            broker.client(),
            "--alter",
            "--entity-type",
            "clients",
            "--entity-default",
            "--add-config",
            "consumer_byte_rate=2000000",
        )
        broker.change_acls(add=acls_of("late", LATER_RIGHT))
        broker.revoke("gone")
        broker.kill()
    with tarfile.open(TESTDATA / f"{NAME}.tar.xz", "x:xz") as archive:
        archive.add(broker.data, "data", filter=portable)


@pytest.mark.ci
def test_users_acls_and_quotas_are_found(tmp_path: Path) -> None:
    unpack(NAME, tmp_path)
    # Without users: all that it knows of them is in the directory.
    with BrokerProcess(None, tmp_path, security=Security(users={})) as broker:
        assert broker.acls() == {
            *acls_of("shop", RIGHTS["shop"]),
            *acls_of("guest", RIGHTS["guest"]),
            *acls_of("late", LATER_RIGHT),
        }
        for user, password, outcome in (
            ("shop", "shop-secret", "WRITTEN"),
            ("late", "added", "WRITTEN"),
            ("guest", "guest-secret", "TOPIC_AUTHORIZATION_FAILED"),
            ("gone", "gone-secret", "_AUTHENTICATION"),
        ):
            assert write(broker.client(user, password=password), TOPIC) == {outcome}, user
        assert "producer_byte_rate=1000000" in configs(broker.client(), "--describe", "--user", "shop")
        assert "consumer_byte_rate=2000000" in configs(broker.client(), "--describe", "--entity-type", "clients")
