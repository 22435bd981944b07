"""Removes what a sequence left on the brokers, so that the next one starts from the same state and lists stay short."""

from differential.messages import Values, find
from differential.target import GROUP, GROUP_CONFIG, Target

# The only broker that sequences register and unregister. It never runs.
ABSENT_BROKER = 77
ANY_ACL = dict.fromkeys(("resource_type_filter", "pattern_type_filter", "operation", "permission_type"), 1) | dict.fromkeys(
    ("resource_name_filter", "principal_filter", "host_filter")
)
LEAVING_EPOCH = -1


def clean_up(target: Target, prefix: str, used_apis: set[str]) -> None:
    def own(answer: Values, field: str) -> list[str]:
        # A mutation can make a name empty, and then it has no prefix.
        return [name for name in find(answer, field) if name == "" or name.startswith(prefix)]

    ask = target.ask
    if "InitProducerId" in used_apis:
        for node in target.nodes.values():
            for name in own(node.ask("ListTransactions", state_filters=["Ongoing"]), "transactional_id"):
                node.ask("InitProducerId", transactional_id=name, transaction_timeout_ms=60_000)  # This aborts it.
    if any("Group" in api or "OffsetCommit" in api for api in used_apis):
        for node in target.nodes.values():
            for group in own(node.ask("ListGroups"), "group_id"):
                _delete_group(target, group)
    if topics := own(ask("Metadata", topics=None), "name"):
        ask("DeleteTopics", 5, topic_names=topics, timeout_ms=30_000)
    if used_apis & {"AlterConfigs", "IncrementalAlterConfigs"}:
        for group in own(ask("ListConfigResources", resource_types=[GROUP_CONFIG]), "resource_name"):
            ask("AlterConfigs", resources=[{"resource_type": GROUP_CONFIG, "resource_name": group}])
    if "AlterClientQuotas" in used_apis:
        for entry in ask("DescribeClientQuotas")["entries"]:
            if own({"names": [name or "" for name in find(entry, "entity_name")]}, "names"):
                removals = [{"key": key, "remove": True} for key in find(entry, "key")]
                ask("AlterClientQuotas", entries=[{"entity": entry["entity"], "ops": removals}])
    if "AlterUserScramCredentials" in used_apis:
        for user in ask("DescribeUserScramCredentials", users=None)["results"]:
            for mechanism in find(user, "mechanism") if own(user, "user") else ():
                ask("AlterUserScramCredentials", deletions=[{"name": user["user"], "mechanism": mechanism}])
    if "CreateAcls" in used_apis:
        ask("DeleteAcls", filters=[ANY_ACL])
    if "BrokerRegistration" in used_apis:
        ask("UnregisterBroker", broker_id=ABSENT_BROKER)
    if used_apis & {"AlterClientQuotas", "CreateAcls", "BrokerRegistration"}:
        target.await_metadata()


def _delete_group(target: Target, group: str) -> None:
    ask = target.nodes[target.coordinator(GROUP, group)].ask
    for kind in ("Consumer", "Share"):
        for member in find(ask(f"{kind}GroupDescribe", group_ids=[group]), "member_id"):
            ask(f"{kind}GroupHeartbeat", group_id=group, member_id=member, member_epoch=LEAVING_EPOCH)
    if members := find(ask("DescribeGroups", groups=[group]), "member_id"):
        ask("LeaveGroup", group_id=group, members=[{"member_id": member} for member in members])
    ask("DeleteGroups", groups_names=[group])
