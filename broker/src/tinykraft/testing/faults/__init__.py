"""Fault injection: a test makes its brokers fail, delay or drop the next requests of its clients (docs/testing.md).

`control` is the test's side and `interceptor` the broker's. They communicate through the files of `table`.
"""
