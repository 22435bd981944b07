"""What every process needs: environment variables, logging, health checks, Valkey clients, and the handling of outages."""
