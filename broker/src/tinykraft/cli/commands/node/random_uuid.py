"""`tinykraft random-uuid`: an id for a new cluster, as kafka-storage.sh random-uuid prints it."""

from tinykraft.clock.randomness import Randomness
from tinykraft.node.identity import new_cluster_id


def main(argv: list[str]) -> int:
    print(new_cluster_id(Randomness()))
    return 0
