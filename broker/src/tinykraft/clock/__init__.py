"""A node's time: the `Clock` interface (`port`), with a real implementation on asyncio and a simulated one for tests."""
