"""The HTTP endpoints ("calls") of `tinykraft test-cluster` for topics, groups, leaders and users, and for resets."""

import secrets
import time
from collections.abc import Callable
from typing import TypeVar

from tinykraft_wire.client.login import OAUTHBEARER
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.metadata import MetadataResponse

from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.failures import Unavailable
from tinykraft.testing import groups, topics
from tinykraft.testing.clients import ClientSettings
from tinykraft.testing.cluster import WAIT_TIMEOUT_S, Cluster
from tinykraft.testing.command.fault_calls import FaultCalls
from tinykraft.testing.command.node_calls import NodeCalls
from tinykraft.testing.command.routing import Routes, Settings, as_texts, explain
from tinykraft.testing.process import BrokerProcess
from tinykraft.testing.settings import CLIENT_ID
from tinykraft.testing.waiting import wait_until

POLL_S = 0.02
# A Metadata request times out early, because its broker may get paused; the retry then goes to another broker.
LOOKUP_TIMEOUT_S = 3.0
# The largest int16, the protocol's type for a replication factor. It caps partitions too, which brokers limit further.
COUNT_MAX = 32767
BAD_TOPIC = (ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.INVALID_CONFIG, ErrorCode.INVALID_PARTITIONS)
T = TypeVar("T")


def client_fields(client: ClientSettings) -> dict[str, object]:
    """Return how a user connects: for Java, for librdkafka, and as plain values for all other clients."""
    return {
        "bootstrap_servers": client.bootstrap_servers,
        "client_properties": client.java,
        "properties_file": client.properties_file,
        "librdkafka_properties": client.confluent_kafka,
        "security_protocol": client.protocol,
        "sasl_mechanism": client.mechanism,
        "username": client.user,
        "password": client.password,
        "oauth_token": client.token() if client.mechanism == OAUTHBEARER else None,
        "ca_file": client.authority_path,
        "certificate_file": client.certificate and client.certificate.certificate_path,
        "key_file": client.certificate and client.certificate.key_path,
    }


class ClusterCalls:
    """The handlers, which take no lock, so a waiting call blocks no other. A "view" is one broker's own Metadata response."""

    def __init__(self, cluster: Cluster, nodes: NodeCalls, faults: FaultCalls) -> None:
        self._cluster, self._nodes, self._faults = cluster, nodes, faults
        self._security = cluster.client().for_tinykraft

    def routes(self) -> Routes:
        return {
            "POST /reset": self._reset,
            "POST /topics": self.create_topic,
            "DELETE /topics": self._delete_all_topics,
            "DELETE /groups": self._delete_all_groups,
            "DELETE /topics/{name}": self._delete_topic,
            "GET /topics/{name}/partitions/{index}": self._partition,
            "GET /controller": lambda: {"node_id": self._cluster.controller_id()},
            "GET /transaction-coordinator": self._transaction_coordinator,
            "POST /wait-until-in-sync": self.wait_until_in_sync,
            "GET /users/{name}": self._user,
            "POST /users/{name}/grant": self._grant,
            "POST /users/{name}/revoke": self._revoke,
        }

    def create_topic(
        self,
        *,
        name: str | None = None,
        partitions: int = 1,
        replicas: int | None = None,
        configs: Settings | None = None,
        replace: bool = False,
    ) -> dict[str, object]:
        """Create a topic, and wait until every reachable broker knows its leaders."""
        for field, count in (("partitions", partitions), ("replicas", replicas)):
            if count is not None and not 1 <= count <= COUNT_MAX:
                raise ValueError(f"a topic has 1 to {COUNT_MAX} {field}, not {count}")
        topic = f"topic-{secrets.token_hex(topics.SUFFIX_BYTES)}" if name is None else name
        try:
            with Connections(self._cluster.healthiest_servers, CLIENT_ID, security=self._security) as connections:
                topics.create_named(
                    connections, topic, partitions, as_texts(configs), replicas=replicas or topics.BY_DEFAULT, replace=replace
                )
        except KafkaError as error:
            if error.code in BAD_TOPIC:
                raise ValueError(explain(error)) from None
            raise

        def has_leaders() -> bool:  # during a network cut, some brokers cannot learn of the topic, so only one is asked
            views = [self._metadata(self._cluster.healthiest_servers, [topic])] if self._cluster.is_cut else self._views([topic])
            return all(sum(state.leader_id >= 0 for state in view.topics[0].partitions) >= partitions for view in views)

        self._wait(has_leaders, f"topic {topic!r} was created, but not every broker knows its leaders")
        return {"name": topic}

    def wait_until_in_sync(self, timeout_s: float = WAIT_TIMEOUT_S) -> None:
        """Wait until every broker reports full ISRs. All are asked, because a resumed or reconnected one has stale metadata."""

        def check() -> bool:
            views = self._views(None)
            live_ids = set(self._responsive(self._cluster.broker_ids))
            states = [state for view in views for topic in view.topics for state in topic.partitions]
            are_all_listed = all(live_ids <= {broker.node_id for broker in view.brokers} for view in views)  # so none is fenced
            are_leaders_live = all(state.leader_id in live_ids for state in states)
            are_isrs_full = all(live_ids.intersection(state.isr_nodes) == set(state.replica_nodes) for state in states)
            return bool(views) and are_all_listed and are_leaders_live and are_isrs_full

        self._wait(check, "a broker is fenced, or replicas are out of sync", timeout_s)

    def _reset(self) -> None:
        self._faults.forget_faults()
        self._nodes.mend()  # undo all node and network failures
        self.wait_until_in_sync()
        if self._cluster.credentials is not None:
            initial_acls, current_acls = set(self._cluster.credentials.security.acls), self._cluster.acls()
            self._cluster.change_acls(add=initial_acls - current_acls, remove=current_acls - initial_acls)
        self._faults.forget_requests()

    def _delete_topic(self, name: str) -> None:
        topics.delete_topic(self._cluster.healthiest_servers, name, self._security)

    def _delete_all_topics(self) -> dict[str, object]:
        """Delete all but Kafka's internal topics, and wait until no broker lists them."""
        self._require_whole_cluster()
        doomed = self._topic_names_by_id()
        for name in doomed.values():
            self._delete_topic(name)
        # The ids are compared, because a running client may auto-create a topic of the same name.
        self._wait(lambda: doomed.keys().isdisjoint(self._topic_names_by_id()), "a broker still lists a deleted topic")
        return {"deleted": sorted(set(doomed.values()))}

    def _topic_names_by_id(self) -> dict[object, str]:
        listed = [topic for view in self._views(None) for topic in view.topics]
        return {topic.topic_id: topic.name for topic in listed if topic.name and not topic.is_internal}

    def _delete_all_groups(self) -> dict[str, object]:
        self._require_whole_cluster()
        self.wait_until_in_sync()  # No broker lists a group that has no coordinator yet.
        with Connections(self._cluster.healthiest_servers, CLIENT_ID, security=self._security) as connections:
            return {"deleted": groups.delete_all(connections)}

    def _require_whole_cluster(self) -> None:
        """Raise RuntimeError if a node is out of reach, because a list of all topics or groups could then be incomplete."""
        node_ids = list(self._cluster.joined_nodes)
        if self._cluster.is_cut or len(self._responsive(node_ids)) < len(node_ids):
            raise RuntimeError("a node is down, paused or cut off; call POST /reset first")

    def _partition(self, name: str, index: int, timeout_s: float = WAIT_TIMEOUT_S) -> dict[str, object]:
        def find() -> dict[str, object]:  # an empty result makes `_wait` try again
            states = self._metadata(self._cluster.healthiest_servers, [name]).topics[0].partitions
            if (state := next((candidate for candidate in states if candidate.partition_index == index), None)) is None:
                # The topic may just have been created through another broker, so retry briefly before reporting it missing.
                if time.monotonic() - began < min(timeout_s, LOOKUP_TIMEOUT_S):
                    return {}
                raise LookupError(f"partition {index} of topic {name!r} does not exist; create it with --topic or POST /topics")
            # For a while after a kill or a pause, the metadata still names the old leader, so retry until it changes.
            if state.leader_id not in self._responsive(self._cluster.broker_ids):
                return {}
            return {"leader": state.leader_id, "isr": sorted(state.isr_nodes), "replicas": list(state.replica_nodes)}

        began = time.monotonic()
        return self._wait(find, f"{name}-{index} has no running leader", timeout_s)

    def _transaction_coordinator(self, transactional_id: str) -> dict[str, object]:
        def find() -> dict[str, object]:
            node_id = self._cluster.transaction_coordinator_of(transactional_id)
            return {"node_id": node_id} if self._responsive([node_id]) else {}

        return self._wait(find, f"the coordinator of {transactional_id!r} is paused")

    def _user(self, name: str, password: str | None = None) -> dict[str, object]:
        return client_fields(self._cluster.client(name, password=password))

    def _grant(self, name: str, rights: str) -> None:
        self._cluster.grant(name, rights)

    def _revoke(self, name: str, rights: str | None = None) -> None:
        self._cluster.revoke(name, *([] if rights is None else [rights]))

    def _views(self, names: list[str] | None) -> list[MetadataResponse]:
        """Return each responsive broker's own Metadata response for these topics, or for all topics if `names` is None."""
        return [self._metadata(node.bootstrap_servers, names) for node in self._responsive(self._cluster.broker_ids).values()]

    def _metadata(self, servers: str, names: list[str] | None) -> MetadataResponse:
        with Connections(servers, CLIENT_ID, LOOKUP_TIMEOUT_S, security=self._security) as connections:
            return connections.metadata(names)

    def _responsive(self, node_ids: list[int]) -> dict[int, BrokerProcess]:
        """Return those of the nodes that are neither down nor paused."""
        nodes = self._cluster.brokers.copy()
        return {node_id: node for node_id, node in nodes.items() if node_id in node_ids and node.running and not node.paused}

    def _wait(self, find: Callable[[], T], what: str, timeout_s: float = WAIT_TIMEOUT_S) -> T:
        """Poll `find` until its result is truthy, and return that. `what` describes the problem in the TimeoutError."""

        def message() -> str:
            voters = self._cluster.controller_ids
            has_majority = 2 * len(self._responsive(voters)) > len(voters)
            hint = "" if has_majority else f", and no majority of the controllers {voters} is running"
            return f"after {timeout_s} s: {what}{hint}; see GET /nodes, or undo all failures with POST /reset"

        # The final check lets `find` raise a more specific error once the time is up.
        return wait_until(find, message, timeout_s, POLL_S, retry_on=(Unavailable,), final_check=True)
