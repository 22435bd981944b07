"""Running a board: the steps of its start, its processes, and the clients that talk to it."""
