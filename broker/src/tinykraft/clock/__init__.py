"""Time: the port, its real implementation on the event loop and its simulated implementation on a virtual clock."""
