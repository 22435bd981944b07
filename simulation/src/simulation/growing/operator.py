"""A simulated admin client that reconfigures a cluster: reassignments, throttles, cordons, ACLs and changes of the voters.

Each method is a generator (see `script`) that sends one request to any broker and returns its error code. An error that Kafka
would not give raises InvariantBroken.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any
from uuid import UUID

from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE
from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.acls import AclOperation, AclPermissionType, PatternType, ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.add_raft_voter import AddRaftVoterRequest, Listener
from tinykraft_wire.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from tinykraft_wire.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.remove_raft_voter import RemoveRaftVoterRequest
from tinykraft_wire.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest

from simulation.admin import SET
from simulation.growing.voters import directory_id
from simulation.oracle import InvariantBroken
from simulation.script import Client, Script
from simulation.world import CLUSTER_ID, DATA, PORT, Host, Simulation

TIMEOUT_MS = 1000
SIDES = ("leader", "follower")  # the two ends at which replication can be throttled


class Operator(Client):
    """A client that sends an operator's requests, each once."""

    def __init__(self, simulation: Simulation, name: str, brokers: str | Sequence[str]) -> None:
        super().__init__(simulation, name, brokers)
        self.request_timeout_ms = TIMEOUT_MS + 200

    def _send(
        self,
        what: str,
        request: Request,
        *allowed: ErrorCode,  # the non-retriable errors that a correct broker may return
        parts: Callable[[Any], Iterable[Any]] = lambda response: [response],
        host: str | None = None,
    ) -> Script:
        """Send a request, and return the first error among the response's `parts`. `what` describes it in the trace."""
        self.note(what)
        response = yield self.send_request(request, host=host)
        code, message = ErrorCode.NETWORK_EXCEPTION, None
        if isinstance(response, Response):
            errors = ((error_of(part.error_code), part.error_message) for part in parts(response) if part.error_code)
            code, message = next(errors, (ErrorCode.NONE, None))
        if code not in {ErrorCode.NONE, *RETRIABLE, *allowed}:
            raise InvariantBroken(f"{self.name} {what}, which ended in {code.name}: {message}")
        self.note(f"{what}: {code.name}" + (f" ({message})" if message else ""))
        if code in RETRIABLE:
            self.ask_another()  # uses another broker next time
        return code

    def move(self, topic: str, index: int, target: Sequence[int] | None) -> Script:
        """Reassign a partition, or cancel its reassignment with None."""
        partition = ReassignablePartition(partition_index=index, replicas=None if target is None else list(target))
        topics = [ReassignableTopic(name=topic, partitions=[partition])]
        return self._send(
            f"cancels the move of {topic}-{index}" if target is None else f"moves {topic}-{index} to {list(target)}",
            AlterPartitionReassignmentsRequest(timeout_ms=TIMEOUT_MS, topics=topics),
            # A broker is cordoned or not registered yet, or a cancellation would leave no replica in sync.
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            ErrorCode.NO_REASSIGNMENT_IN_PROGRESS,
            parts=lambda response: [response, *(partition for topic in response.responses for partition in topic.partitions)],
        )

    def throttle(self, topics: Iterable[str], bytes_per_second: int, sides: Sequence[str] = SIDES) -> Script:
        """Throttle all replicas of these topics, on every broker."""
        rates = {f"{side}.replication.throttled.rate": str(bytes_per_second) for side in sides}
        replicas = {f"{side}.replication.throttled.replicas": "*" if side in sides else "" for side in SIDES}
        resources = {(BROKER_RESOURCE, ""): rates} | {(TOPIC_RESOURCE, topic): replicas for topic in topics}
        return self.configure(f"throttles each {' and '.join(sides)} to {bytes_per_second} bytes a second", resources)

    def cordon(self, host: Host, *, cordoned: bool = True) -> Script:  # a cordoned broker gets no new replicas
        resources = {(BROKER_RESOURCE, str(host.config.node_id)): {"cordoned.log.dirs": DATA if cordoned else ""}}
        return self.configure(f"{'cordons' if cordoned else 'uncordons'} {host.name}", resources, host.name)

    def configure(self, what: str, resources: Mapping[tuple[int, str], Mapping[str, str]], host: str | None = None) -> Script:
        request = IncrementalAlterConfigsRequest(resources=[])
        for (kind, name), settings in resources.items():
            configs = [AlterableConfig(name=key, config_operation=SET, value=value) for key, value in settings.items()]
            request.resources.append(AlterConfigsResource(resource_type=kind, resource_name=name, configs=configs))
        return self._send(what, request, parts=lambda response: response.responses, host=host)

    def configure_topic(self, topic: str, settings: Mapping[str, str]) -> Script:
        return self.configure(f"changes the settings of {topic}", {(TOPIC_RESOURCE, topic): settings})

    def hide_topic(self, topic: str, from_host: str) -> Script:
        """Allow everything on a topic to every machine but one."""
        creations = [
            AclCreation(
                resource_type=ResourceType.TOPIC,
                resource_name=topic,
                resource_pattern_type=PatternType.LITERAL,
                principal="User:*",
                host=host,
                operation=AclOperation.ALL,
                permission_type=permission,
            )
            for host, permission in (("*", AclPermissionType.ALLOW), (from_host, AclPermissionType.DENY))
        ]
        request = CreateAclsRequest(creations=creations)
        return self._send(f"hides {topic} from {from_host}", request, parts=lambda response: response.results)

    def add_voter(self, host: Host) -> Script:
        request = AddRaftVoterRequest(
            cluster_id=CLUSTER_ID,
            timeout_ms=TIMEOUT_MS,
            voter_id=host.config.node_id,
            voter_directory_id=directory_id(host),
            listeners=[Listener(name="CONTROLLER", host=host.name, port=PORT + 1)],
        )
        return self._send(f"adds voter {host.config.node_id}", request, ErrorCode.DUPLICATE_VOTER)

    def remove_voter(self, node_id: int, directory: UUID) -> Script:
        request = RemoveRaftVoterRequest(cluster_id=CLUSTER_ID, voter_id=node_id, voter_directory_id=directory)
        return self._send(f"removes voter {node_id}", request, ErrorCode.VOTER_NOT_FOUND)

    def upgrade_quorum(self) -> Script:
        """Make a static quorum dynamic. The leader refuses that until it has heard from every voter."""
        updates = [FeatureUpdateKey(feature="kraft.version", max_version_level=1)]
        request = UpdateFeaturesRequest(timeout_ms=TIMEOUT_MS, feature_updates=updates)
        return self._send("raises kraft.version", request, ErrorCode.INVALID_UPDATE_VERSION)
