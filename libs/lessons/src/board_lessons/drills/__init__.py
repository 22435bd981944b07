"""All drills (experiments on the Kafka cluster, each with a quiz question) by name, collected from one module per subject."""

from board_lessons.drills import brokers, groups, growing, moves, queues, topics, transactions, writes

_MODULES = (topics, groups, brokers, writes, transactions, queues, growing, moves)
DRILLS = {drill.name: drill for module in _MODULES for drill in module.DRILLS}
