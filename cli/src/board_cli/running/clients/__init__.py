"""Clients of a running board: its REST API, accounts, consumer groups, task queues and the brokers' metrics."""
