"""The commands that write and print records: the console producer and consumers, and `producer-perf-test`."""
