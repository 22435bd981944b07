"""The worker process of a service, which runs components in threads, and what those components share."""
