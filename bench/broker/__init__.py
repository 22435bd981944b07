"""Benchmarks of the broker, most of them compared with Apache Kafka. `catalog.py` lists those of `./board bench`."""
