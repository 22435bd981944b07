"""Manages ACLs, quotas, credentials and tokens, logs in, and lets alice try what the ACLs may allow her."""

from differential.cleaning import ANY_ACL
from differential.family import TIMEOUT_MS, Family, action
from differential.messages import Values, batch
from differential.target import TOPIC_CONFIG
from tinykraft_wire.protocol.acls import AclOperation, AclPermissionType, PatternType, ResourceType

TOPIC, GROUP_ID, TRANSACTIONAL_ID, USER = "~t", "~g", "~x", "~u"
RESOURCES = {
    ResourceType.TOPIC: TOPIC,
    ResourceType.GROUP: GROUP_ID,
    ResourceType.TRANSACTIONAL_ID: TRANSACTIONAL_ID,
    ResourceType.CLUSTER: "kafka-cluster",
}
OPERATIONS = ("ALL", "ALL", "READ", "WRITE", "DESCRIBE", "DELETE", "ALTER", "DESCRIBE_CONFIGS")
QUOTAS = ("producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate")


class Security(Family):
    def begin(self) -> None:
        self.create_topic(TOPIC, [1])
        self.acls = [self.acl() for _ in range(3)]
        self.send("CreateAcls", creations=self.acls)

    def acl(self) -> Values:
        kind = self.pick(ResourceType.TOPIC, *RESOURCES)
        literal = [(RESOURCES[kind], PatternType.LITERAL)] * 2
        name, pattern = self.pick(*literal, ("~", PatternType.PREFIXED), ("*", PatternType.LITERAL))
        resource = {"resource_type": int(kind), "resource_name": name, "resource_pattern_type": int(pattern)}
        permission = AclPermissionType.ALLOW if self.chance(0.85) else AclPermissionType.DENY
        who = {"principal": self.pick("User:alice", "User:alice", "User:*"), "host": self.pick("*", "127.0.0.1")}
        return resource | who | {"operation": int(AclOperation[self.pick(*OPERATIONS)]), "permission_type": int(permission)}

    def acl_filter(self) -> Values:
        acl = self.pick(*self.acls)
        exact = {f"{name}_filter": acl[name] for name in ("resource_type", "resource_name", "principal", "host")}
        exact |= {name: acl[name] for name in ("operation", "permission_type")}
        exact["pattern_type_filter"] = self.pick(acl["resource_pattern_type"], int(PatternType.MATCH))
        return {name: self.pick(value, value, ANY_ACL[name]) for name, value in exact.items()}

    @action(2)
    def create_acls(self) -> None:
        self.acls.append(self.acl())
        self.send("CreateAcls", creations=self.acls[-1:])

    @action()
    def delete_acls(self) -> None:
        self.send("DeleteAcls", filters=[self.acl_filter()])

    @action(2)
    def describe_acls(self) -> None:
        self.send("DescribeAcls", **self.acl_filter())

    @action(8)
    def act_as_alice(self) -> None:
        topic, group = self.named(TOPIC), {"group_id": GROUP_ID}
        data = [topic | {"partition_data": [{"records": [batch(1)]}]}]
        operations = {"include_authorized_operations": True}
        requests: dict[str, Values] = {
            "Produce": {"acks": 1, "timeout_ms": TIMEOUT_MS, "topic_data": data},
            "Fetch": {"topics": [self.named(TOPIC, "topic") | {"partitions": [{"partition_max_bytes": 1000}]}]},
            "ListOffsets": {"replica_id": -1, "topics": [{"name": TOPIC, "partitions": [{"timestamp": -1}]}]},
            "Metadata": {"topics": [{"name": TOPIC}], "include_topic_authorized_operations": True},
            "OffsetCommit": group | {"topics": [topic | {"partitions": [{}]}]},
            "OffsetFetch": group | {"topics": None, "groups": [group | {"topics": None}]},
            "DescribeGroups": {"groups": [GROUP_ID], **operations},
            "ListGroups": {},
            "DeleteGroups": {"groups_names": [GROUP_ID]},
            "InitProducerId": {"transactional_id": self.pick(None, TRANSACTIONAL_ID), "transaction_timeout_ms": 60_000},
            "DescribeConfigs": {"resources": [{"resource_type": TOPIC_CONFIG, "resource_name": TOPIC}]},
            "CreateTopics": {"topics": [{"name": "~new", "num_partitions": 1, "replication_factor": 1}], "validate_only": True},
            "DescribeCluster": {"include_cluster_authorized_operations": True},
            "DescribeAcls": ANY_ACL,
        }
        api = self.pick(*requests)
        self.send(api, via="alice", **requests[api])

    def entity(self) -> list[Values]:
        # Each entity has a name of this sequence, since a default quota would apply to all clients.
        user, client = {"entity_type": "user", "entity_name": USER}, {"entity_type": "client-id", "entity_name": "~c"}
        return self.pick([user], [client], [user, client], [user, client | {"entity_name": None}])

    @action(2)
    def alter_quotas(self) -> None:
        operations = [{"key": key, "value": 1e9, "remove": self.chance(0.2)} for key in self.several(*QUOTAS)]
        entries = [{"entity": self.entity(), "ops": operations}]
        self.send("AlterClientQuotas", keep=["entity_name"], entries=entries, validate_only=self.chance(0.2))

    @action(2)
    def describe_quotas(self) -> None:
        components = [
            {"entity_type": part["entity_type"], "match": part["entity_name"], "match_type": int(part["entity_name"] is None)}
            for part in self.entity()
        ]
        self.send("DescribeClientQuotas", components=components, strict=self.chance())

    @action(2)
    def alter_credentials(self) -> None:
        credential = {"name": USER, "mechanism": self.pick(1, 2)}
        secret = {"iterations": 4096, "salt": "salt", "salted_password": "p" * 32}
        self.send("AlterUserScramCredentials", **self.pick({"deletions": [credential]}, {"upsertions": [credential | secret]}))
        self.send("DescribeUserScramCredentials", users=self.pick(None, [{"name": USER}]))

    @action(2)
    def log_in(self) -> None:
        # Each attempt has a connection of its own. After version 0 of the handshake, the tokens would have no Kafka header.
        via = f"login {len(self.trace)}"
        if self.chance(0.1):
            self.send("SaslHandshake", [0], via=via, mechanism=self.pick("PLAIN", "GSSAPI"))
        elif (
            self.send("SaslHandshake", [1], via=via, mechanism=self.pick("PLAIN", "PLAIN", "SCRAM-SHA-256")).get("error_code")
            == 0
        ):
            token = self.pick(*["\0alice\0secret"] * 3, "alice\0alice\0secret", "bob\0alice\0secret", "\0alice\0wrong")
            if self.send("SaslAuthenticate", via=via, auth_bytes=token).get("error_code") == 0:
                self.send("DescribeCluster", via=via, exact=True)

    @action()
    def log_in_without_sasl(self) -> None:
        self.send("SaslHandshake", mechanism="PLAIN")
        self.send("SaslAuthenticate", auth_bytes="\0alice\0secret")

    @action(3)
    def use_delegation_tokens(self) -> None:
        user = {"principal_type": "User", "principal_name": "alice"}
        owner = {f"owner_{name}": value for name, value in user.items()}
        api, request = self.pick(
            ("CreateDelegationToken", owner | {"renewers": [user], "max_lifetime_ms": 1000}),
            ("RenewDelegationToken", {"hmac": "token", "renew_period_ms": 1000}),
            ("ExpireDelegationToken", {"hmac": "token", "expiry_time_period_ms": 1000}),
            ("DescribeDelegationToken", {"owners": [user]}),
        )
        self.send(api, **request)
        self.send(api, via="alice", **request)

    def inspect(self) -> None:
        self.send("DescribeAcls", **ANY_ACL)
        self.send("DescribeClientQuotas")
        self.send("DescribeUserScramCredentials", users=None)
