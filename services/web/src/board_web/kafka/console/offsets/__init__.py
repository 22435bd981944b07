"""The history of the consumer groups' offsets: `recorder` samples it, `store` keeps it, and `series` reads one group's."""
