"""A transactional outbox and inbox for Django over Kafka, and the infrastructure that the board's services share.

The public API is what `outbox`, `inbox`, `consuming`, `projections`, `envelope` and `testing` list in `__all__`, and the few
modules of optional features that their docstrings name.
"""
