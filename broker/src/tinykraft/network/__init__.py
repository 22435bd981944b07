"""The network interface of a node (`port`), with a real implementation on uvloop and a simulated one."""
