"""The transaction coordinator, which tracks each transactional id's producer and partitions, and ends its transactions."""
