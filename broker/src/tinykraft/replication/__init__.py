"""The partition replicas on this node, as leaders or followers, and the requests that wait for them. Start at `manager`."""
