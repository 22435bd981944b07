"""What every process needs: settings, logging, health checks, and the worker that runs components in threads."""
