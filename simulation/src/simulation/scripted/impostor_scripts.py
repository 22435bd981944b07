"""Scripts in which somebody else speaks in a broker's name (`impostors`)."""

from simulation.calm import FORGOTTEN_MS
from simulation.scripted.cluster_scenario import ScriptedCluster

# Two fetches of a follower have waited in vain: it knows the high watermark, and its leader knows that.
IDLE_MS = 1200
# Long enough for a broker to start and register, and for late requests to be served.
SETTLED_MS = 1000


def late_fetches_reach_an_idle_partition(run: ScriptedCluster) -> None:
    """In the names of both followers, in an old and a new version; then requests of their own arrive again."""
    key = run.partition
    # From here on no election of a preferred leader makes the followers begin anew.
    preferred = run.audit.hosts[run.audit.view.partitions[key].replicas[0]]
    run.wait_until("the preferred replica leads", lambda: run.leader(key) is preferred and run.isr(key) == set(run.hosts))
    for producer in run.producers:
        producer.network.pause()
    run.let_pass(IDLE_MS)
    for follower, version in zip(run.followers(key), (4, 17), strict=True):
        run.plan.impostors.fetch_as(follower, key, run.log(follower, key).end, version)
    run.let_pass(SETTLED_MS)
    for producer in run.producers:
        producer.network.resume()
    run.wait_for_more("committed records", lambda: run.committed_end(key))
    for host in run.hosts:
        run.plan.impostors.repeat_requests(host)
    run.let_pass(SETTLED_MS)


def second_process_has_the_id_of_a_broker(run: ScriptedCluster) -> None:
    """Copies of a disk start: as a quorum of one, with the cluster's voters, and as one that nothing shows to be a copy."""
    run.let_pass(FORGOTTEN_MS)
    broker = run.others(run.controller)[0]
    for host in run.hosts:
        run.plan.impostors.start_copy(host, alone=True, lasts_ms=SETTLED_MS)
    run.plan.impostors.start_copy(broker, alone=False)
    run.plan.impostors.start_copy(broker, alone=False, disguised=True)
    run.let_pass(SETTLED_MS)
    # The controller has to hear the broker again, while the second process asks to be registered.
    run.cut_connections(run.controller, broker)
    run.let_pass(SETTLED_MS)


SCRIPTS = (late_fetches_reach_an_idle_partition, second_process_has_the_id_of_a_broker)
