"""Fault scripts in which delayed requests or a second process impersonate a broker of a simulated cluster (see `impostors`).

Each script drives a running cluster (`run`) and asserts nothing: the simulation's general invariants are checked throughout.
"""

from simulation.calm import FORGOTTEN_MS  # after this long, earlier faults no longer justify fencing a broker
from simulation.scripted.cluster_scenario import ScriptedCluster

IDLE_MS = 1200  # long enough for two empty fetches, after which a follower knows the high watermark, and its leader knows that
SETTLED_MS = 1000  # long enough for a broker to start and register, and for late requests to be served


def late_fetches_reach_an_idle_partition(run: ScriptedCluster) -> None:
    """Send fetches in the names of both followers, in an old and a new version, and then replay the brokers' own requests."""
    key = run.partition  # the topic id and index of a test partition
    # Wait for the preferred leader, so that no later election resets the followers' fetch sessions.
    preferred = run.audit.hosts[run.audit.view.partitions[key].replicas[0]]
    run.wait_until("the preferred replica leads", lambda: run.leader(key) is preferred and run.isr(key) == set(run.hosts))
    for producer in run.producers:
        producer.network.pause()
    run.let_pass(IDLE_MS)
    for follower, version in zip(run.followers(key), (4, 17), strict=True):  # versions of the Fetch API
        run.plan.impostors.fetch_as(follower, key, run.log(follower, key).end, version)
    run.let_pass(SETTLED_MS)
    for producer in run.producers:
        producer.network.resume()
    run.wait_for_more("committed records", lambda: run.committed_end(key))
    for host in run.hosts:
        run.plan.impostors.repeat_requests(host)
    run.let_pass(SETTLED_MS)


def second_process_has_the_id_of_a_broker(run: ScriptedCluster) -> None:
    """Start brokers on copies of disks: as a quorum of one, with the cluster's voters, and disguised as the original."""
    run.let_pass(FORGOTTEN_MS)
    broker = run.others(run.controller)[0]
    for host in run.hosts:
        run.plan.impostors.start_copy(host, alone=True, lasts_ms=SETTLED_MS)
    run.plan.impostors.start_copy(broker, alone=False)
    run.plan.impostors.start_copy(broker, alone=False, disguised=True)  # without the file that reveals a copied disk
    run.let_pass(SETTLED_MS)
    # The real broker must reconnect to the controller while the second process tries to register.
    run.cut_connections(run.controller, broker)
    run.let_pass(SETTLED_MS)


SCRIPTS = (late_fetches_reach_an_idle_partition, second_process_has_the_id_of_a_broker)
