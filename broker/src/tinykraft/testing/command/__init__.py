"""`tinykraft test-cluster`: a test cluster with an HTTP control API, for tests in any language (docs/test-cluster.md).

`main` has the options, `supervisor` cleans up after any end, and `worker` starts the cluster. `server` speaks HTTP, and `routing`
finds and checks a call. The calls are in `cluster_calls`, `node_calls` and `fault_calls`.
"""
