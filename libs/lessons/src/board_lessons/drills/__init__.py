"""All drills, by their names. The words of each are in the module of what it is about."""

from board_lessons.drills import brokers, groups, growing, moves, queues, topics, transactions, writes

DRILLS = {
    one.name: one for module in (topics, groups, brokers, writes, transactions, queues, growing, moves) for one in module.DRILLS
}
