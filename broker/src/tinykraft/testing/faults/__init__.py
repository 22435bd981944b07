"""Faults on demand: a test tells its brokers to refuse, delay or drop the next requests of its clients (docs/testing.md).

`control` is the test's side and `interceptor` the broker's; they meet in the files of `table`.
"""
