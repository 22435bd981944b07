"""The active controller, which decides changes to the cluster and writes them to the metadata log. Start at `manager`."""
