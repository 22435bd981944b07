"""Authorization test: sends every API in every version, on both listeners, as a user without ACLs, and compares with Kafka.

Further users have a few ACLs, so that they pass a request's first authorization check and reach the later ones.
`testdata/permissions-*.txt` hold Apache Kafka's responses, and both brokers are compared with them. After changing the requests
or the API table, record them again: `KAFKA_ANSWERS=write pytest --tier soak tests/conformance/test_permissions.py -k
apache_kafka`.

`guarded` starts that broker with an authorizer and SASL users, and `running.raw(user)` is a connection that is logged in as the
user. `TABLE` lists the APIs that tinykraft serves, each with its versions `first` to `last`. `requests` returns the field values
of sample requests by API key, and `built` turns such values into the request of one version.
"""

import difflib
import os
import uuid
from collections.abc import Iterator
from itertools import groupby
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer
from repeats import soak_after
from tinykraft.server.api_table import TABLE, Api
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Struct
from waiting import wait_until

from .conftest import Target
from .every_api import GROUP, NO_TOPIC_ID, TOPIC, TRANSACTION, built, requests
from .guarded import Guarded, allow, guarded
from .raw import Raw

TESTDATA = Path(__file__).parent / "testdata"
# Each ACL is (user, operation, resource type, name). A name that ends in a dash is a prefix.
RIGHTS = (
    allow("viewer", "DESCRIBE", "TOPIC", "t-"),
    allow("viewer", "DESCRIBE", "GROUP", GROUP),
    allow("viewer", "DESCRIBE", "TRANSACTIONAL_ID", TRANSACTION),
    allow("viewer", "DESCRIBE", "CLUSTER"),
    allow("member", "ALL", "GROUP", GROUP),
    allow("member", "WRITE", "TRANSACTIONAL_ID", TRANSACTION),
    allow("transactor", "WRITE", "TRANSACTIONAL_ID", TRANSACTION),
    allow("creator", "CREATE_TOKENS", "USER", "User:alice"),
    allow("creator", "CREATE", "TOPIC", "t-"),
)
# The APIs that each user sends. Other APIs are left out, because the user's ACLs might let them change the broker's state.
SENT = {
    "nobody": {api.key.name for api in TABLE},
    "viewer": {api.key.name for api in TABLE},
    "member": {
        "CONSUMER_GROUP_HEARTBEAT",
        "OFFSET_COMMIT",
        "OFFSET_FETCH",
        "OFFSET_DELETE",
        "TXN_OFFSET_COMMIT",
        "LIST_GROUPS",
        "DESCRIBE_GROUPS",
    },
    "transactor": {"PRODUCE", "ADD_PARTITIONS_TO_TXN", "ADD_OFFSETS_TO_TXN", "TXN_OFFSET_COMMIT", "LIST_TRANSACTIONS"},
    "creator": {"CREATE_TOPICS", "METADATA", "CREATE_PARTITIONS", "CREATE_DELEGATION_TOKEN"},
}
SENT["member"] |= {"SHARE_GROUP_HEARTBEAT", "SHARE_FETCH", "SHARE_ACKNOWLEDGE", "DESCRIBE_SHARE_GROUP_OFFSETS"}
# Apache Kafka's controllers advertise these APIs, and answer everybody with UNKNOWN_SERVER_ERROR.
BROKEN_IN_KAFKA = {(ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS, "controller"), (ApiKey.DESCRIBE_DELEGATION_TOKEN, "controller")}
# Fields that do not depend on permissions: messages, addresses and features.
NOT_COMPARED = {"error_message", "brokers", "cluster_id", "api_keys", "supported_features", "finalized_features", "mechanisms"}
NOT_COMPARED |= {"finalized_features_epoch", "port", "zk_migration_ready", "subscription_id"}
# Users with ACLs see times, sizes and ids that vary, so for them only fields whose names end like this are compared.
VERDICTS = ("error_code", "name", "topic", "group_id", "transactional_id", "authorized_operations", "principal")


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def broker(request: pytest.FixtureRequest) -> Iterator[tuple[Guarded, uuid.UUID]]:
    """Yield a broker with a topic, a committed offset and a transactional id, which unauthorized users must not discover."""
    if request.param == "apache_kafka":
        request.getfixturevalue("kafka_jars")
    with guarded(request.param) as running:
        topic_id = running.create(TOPIC)
        running.grant(*RIGHTS)
        producer = Producer(running.settings("admin") | {"transactional.id": TRANSACTION})
        producer.init_transactions(60)
        find, commit = (next(api for api in TABLE if api.key is key) for key in (ApiKey.FIND_COORDINATOR, ApiKey.OFFSET_COMMIT))
        with running.raw("admin") as admin:

            def ask(api: Api) -> Any:
                return admin.ask(built(api.request, requests(topic_id, api.last)[api.key][0], api.last))

            def is_committed() -> bool:
                ask(find)
                return any(topic.partitions[0].error_code == 0 for topic in ask(commit).topics)

            wait_until(is_committed, "the offset to be committed")
        yield running, topic_id


def shown(value: Any, *, only_verdicts: bool) -> str:
    """Format a response for comparison, without default values and with sorted lists."""
    if isinstance(value, list):
        return f"[{', '.join(sorted(shown(element, only_verdicts=only_verdicts) for element in value))}]"
    if isinstance(value, uuid.UUID):
        return "unknown" if value == NO_TOPIC_ID else "known"
    if not isinstance(value, Struct):
        return str(value)
    parts = []
    for field in value.FIELDS:
        field_value = getattr(value, field.name)
        is_nested = isinstance(field_value, list) and field_value and isinstance(field_value[0], Struct)
        if (
            field.name in NOT_COMPARED
            or field_value in (field.default_value(), [], b"")
            or (field_value is None and field.name != "name")
        ):
            continue
        if field.name.endswith("error_code"):
            parts.append(f"{ErrorCode(field_value).name}")
        elif is_nested or not only_verdicts or field.name.endswith(VERDICTS):
            parts.append(f"{field.name}={shown(field_value, only_verdicts=only_verdicts)}")
    return f"({' '.join(parts)})"


def answers(running: Guarded, topic_id: uuid.UUID, user: str, api: Api, listener: str) -> Iterator[str]:
    """Return one line for each request and each range of versions that get the same response."""
    found: dict[int, list[tuple[int, str]]] = {}  # Request number -> (version, formatted response).
    # After a login, SaslHandshake would start a reauthentication. So it goes to the listener without SASL, whose user ANONYMOUS
    # has no ACLs either.
    with Raw(Target(running.name, running.anonymous)) if api.key is ApiKey.SASL_HANDSHAKE else running.raw(user, listener) as raw:
        for version in range(api.first, api.last + 1):
            for number, values in enumerate(requests(topic_id, version)[api.key], 1):
                answer = raw.ask(built(api.request, values, version), version)
                found.setdefault(number, []).append((version, shown(answer, only_verdicts=user != "nobody")))
    for number, of_versions in found.items():
        for text, run in groupby(of_versions, key=lambda pair: pair[1]):
            versions = [version for version, _ in run]
            yield f"{api.title} #{number} to the {listener}, v{versions[0]}-{versions[-1]}: {text}"


def test_every_api_in_the_table_has_a_sample_request() -> None:
    assert set(requests(NO_TOPIC_ID, 0)) == {api.key for api in TABLE}, "add it to every_api.py, and write the answers again"


@pytest.mark.parametrize("user", SENT)
def test_responses_equal_kafkas_recorded_responses(broker: tuple[Guarded, uuid.UUID], user: str) -> None:
    running, topic_id = broker
    rows = sorted((api for api in TABLE if api.key.name in SENT[user]), key=lambda api: api.title)
    asked = [(api, listener) for api in rows for listener in sorted(api.listeners) if (api.key, listener) not in BROKEN_IN_KAFKA]
    lines = [line for api, listener in asked for line in answers(running, topic_id, user, api, listener)]
    path = TESTDATA / f"permissions-{user}.txt"
    if running.name == "apache_kafka" and os.environ.get("KAFKA_ANSWERS") == "write":
        path.write_text("\n".join(lines) + "\n")
    difference = "\n".join(difflib.unified_diff(path.read_text().splitlines(), lines, "Kafka", running.name, n=0, lineterm=""))
    assert not difference, f"\n{difference}"
