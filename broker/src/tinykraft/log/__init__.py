"""A partition's log on disk, in Kafka's file format: segments, indexes, producer state, recovery, retention and compaction.

Start reading at `partition_log`. Long work is written as generators that yield after each short *step*; `clock.slices` runs them
in time slices, so that they do not block the event loop.
"""
