"""The registry of simulation runs whose faults follow a script instead of chance. Clients and checks are those of every run.

A seed that once reached a dangerous situation may miss it after any change to the broker. A script waits for the states that it
needs, so it works with any seed. A "kind" is a named configuration of cluster, clients and random faults. `run` accepts the name
of a script in place of a kind: `./board simulate --kind leader-is-cut-off --seed 0`.
"""

from collections.abc import Callable
from functools import partial

from simulation.scenario import Outcome, Scenario
from simulation.scripted import (
    cluster_scripts,
    command_scripts,
    compaction_scripts,
    group_scripts,
    growing_scripts,
    impostor_scripts,
    quorum_scripts,
    single_broker_scripts,
    transaction_scripts,
)
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.scripted.command_scenario import ScriptedCommands
from simulation.scripted.group_scenario import ScriptedConsumerGroup, ScriptedShareGroup
from simulation.scripted.growing_scenario import ScriptedGrowth, ScriptedGrowthWithTransactions
from simulation.scripted.scenario import ScriptedScenario, name_of
from simulation.scripted.transaction_scenario import ScriptedTransactions

# Maps the name of each script to a function that creates its scenario from a seed. Each string is the kind that it runs in.
SCRIPTS: dict[str, Callable[[int | str], Scenario]] = {
    **{name_of(script): partial(ScriptedScenario, script, "machine") for script in single_broker_scripts.SCRIPTS},
    **{name_of(script): partial(ScriptedCluster, script, "cluster") for script in cluster_scripts.SCRIPTS},
    **{name_of(script): partial(ScriptedCluster, script, "cluster") for script in impostor_scripts.SCRIPTS},
    **{name_of(script): partial(ScriptedCluster, script, "cluster-beyond") for script in cluster_scripts.BEYOND_BUDGET},
    **{name_of(script): partial(ScriptedCluster, script, "cluster-flushed") for script in cluster_scripts.FLUSHED},
    **{name_of(script): partial(ScriptedCluster, script, "cluster-compacted") for script in compaction_scripts.SCRIPTS},
    **{name_of(script): partial(ScriptedTransactions, script, "transactions") for script in transaction_scripts.SCRIPTS},
    **{name_of(script): partial(ScriptedCluster, script, "cluster-wiped") for script in quorum_scripts.SCRIPTS},
    **{
        name_of(script): partial(ScriptedTransactions, script, "transactions-five")
        for script in quorum_scripts.FIVE_WITH_TRANSACTIONS
    },
    **{name_of(script): partial(ScriptedConsumerGroup, script, "consumer-groups") for script in group_scripts.CONSUMER_GROUPS},
    **{name_of(script): partial(ScriptedShareGroup, script, "share-groups") for script in group_scripts.SHARE_GROUPS},
    **{name_of(script): partial(ScriptedGrowth, script, "growing-1-3") for script in growing_scripts.ONE_CONTROLLER},
    **{name_of(script): partial(ScriptedGrowth, script, "growing-3-4") for script in growing_scripts.THREE_CONTROLLERS},
    **{
        name_of(script): partial(ScriptedGrowthWithTransactions, script, "growing-5-transactions")
        for script in growing_scripts.FIVE_WITH_TRANSACTIONS
    },
    **{name_of(script): partial(ScriptedCommands, script, "growing-3-4") for script in command_scripts.FOUR_BROKERS},
    **{name_of(script): partial(ScriptedCommands, script, "growing-5") for script in command_scripts.FIVE_NODES},
}
# The scripts that draw their faults from the seed, so that many seeds are worth running.
RANDOM_SCRIPTS = tuple(name_of(script) for script in command_scripts.RANDOM)


def run(seed: int | str, kind: str, prepare: Callable[[Scenario], None] = lambda scenario: None) -> Outcome:
    """Run one seed of a kind or a script. `prepare` may change the scenario before it starts."""
    scenario = SCRIPTS[kind](seed) if kind in SCRIPTS else Scenario(seed, kind)
    prepare(scenario)
    return scenario.run()
