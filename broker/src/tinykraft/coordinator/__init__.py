"""What all coordinators share: state machines whose records are kept in the partitions of an internal topic."""
