"""The disk interface of a node (`port`), with a real implementation and a simulated one that knows what was fsynced."""
