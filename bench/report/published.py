"""Names the tables of bench/RESULTS.md, and the parts of the benchmarks that their rows come from.

The page itself is the list of rows: a run replaces those that it finds there, and only prints its other figures. Only a table
without any rows takes all those of its first run.
"""

PARTS = {
    "Fsync": ("three", "one"),
    "One broker": (
        "small-producers",
        "offset-commits",
        "many-partitions",
        "checked-records",
        "without-compiler",
        "compaction",
        "producers",
        "secure",
    ),
    "Three brokers": (
        "start",
        "small-records",
        "move",
        "create-partitions",
        "kill",
        "kill-controller",
        "stop",
    ),
    "Celery": ("all",),
    "Pages": ("seeded", "compose"),
    "The REST API": ("all",),
    "The event pipeline": ("all",),
    "The inbox": ("all",),
    "A small server": ("all",),
    "Console": ("all",),
    "A large board": ("all",),
}
