"""The management commands that only a service of the board has, such as `web` and `jobs`."""
