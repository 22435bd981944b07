"""Deletes the groups that tests have left behind, with their offsets."""

from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse
from tinykraft_wire.protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse, MemberIdentity

from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.client.group_offsets import with_coordinator_retries
from tinykraft.cli.client.groups import describe_group, list_all_groups
from tinykraft.cli.failures import check


def delete_all(connections: Connections) -> list[str]:
    """Delete all groups, and return their ids. If some are in use, it deletes the rest and raises RuntimeError."""
    groups = [group.group_id for group in list_all_groups(connections)]
    in_use = []
    for group in groups:
        if not with_coordinator_retries(connections, group, partial(_delete, connections, group)):
            in_use.append(group)
    if in_use:
        raise RuntimeError(f"the groups {in_use} still have members; close their consumers first")
    return groups


def _delete(connections: Connections, group: str) -> bool:
    """Delete a group, and return whether it is gone."""
    _remove_members(connections, group)
    response = connections.coordinator(group).ask(DeleteGroupsRequest(groups_names=[group]), DeleteGroupsResponse)
    error_code = response.results[0].error_code
    if error_code == ErrorCode.NON_EMPTY_GROUP:
        return False
    if error_code != ErrorCode.GROUP_ID_NOT_FOUND:
        check(error_code, f"cannot delete group '{group}'")
    return True


def _remove_members(connections: Connections, group: str) -> None:
    """Remove a consumer group's members, because static and killed ones would stay until their sessions expire."""
    try:
        members = describe_group(connections, group).members
    except KafkaError as error:
        if error.code != ErrorCode.GROUP_ID_NOT_FOUND:
            raise
        return  # It is a share group, whose members no request can remove.
    identities = [MemberIdentity(member_id=member.member_id, group_instance_id=member.instance_id or None) for member in members]
    if identities:
        connections.coordinator(group).ask(LeaveGroupRequest(group_id=group, members=identities), LeaveGroupResponse)
