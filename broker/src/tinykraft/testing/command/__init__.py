"""`tinykraft test-cluster`: a test cluster with an HTTP control API, for tests in any language (docs/test-cluster.md).

`main` has the options, `worker` starts the cluster, and `supervisor` or `windows` cleans up however the command ends. `server`
speaks HTTP, and `routing` validates and dispatches requests. The endpoints are in `cluster_calls`, `node_calls`, `fault_calls`.
"""
