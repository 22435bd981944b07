"""The common runtime of all coordinators: state machines whose records are kept in the partitions of an internal topic."""
