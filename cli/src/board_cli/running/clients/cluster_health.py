"""Finds the brokers and controllers that do not respond although the cluster's metadata counts on them, for `board status`.

Without a quorum nobody can fence a broker or shrink an ISR, so the metrics of the remaining brokers show no problem.
"""

from tinykraft_cluster.snapshots import NoResponse

from board_cli.running.clients.broker_metrics import Finding
from board_cli.running.clients.groups import POLL_SECONDS, cluster_snapshot
from board_cli.waiting import attempts

TIMEOUT_SECONDS = 3.0  # Long enough for an election of the controller.


def silent_nodes(bootstrap_servers: str, *, needs_quorum: bool) -> list[Finding]:
    """Return the findings. Without `needs_quorum` an unknown quorum is no fault, as a cluster may refuse to describe it."""
    findings: list[Finding] = []
    for _ in attempts(TIMEOUT_SECONDS, POLL_SECONDS):
        try:
            cluster = cluster_snapshot(bootstrap_servers)
        except NoResponse:
            return [Finding("replicas: not known whether they are in sync, because no broker answers", is_fault=True)]
        silent_ids = [node_id for node_id in cluster.unfenced if node_id not in cluster.alive]
        findings = [Finding(f"broker {node_id} does not answer", is_fault=True) for node_id in silent_ids]
        if cluster.quorum is None:
            findings.append(Finding("replicas: not known whether they are in sync, because no controller answers", needs_quorum))
        if not any(finding.is_fault for finding in findings):
            break
    return findings
