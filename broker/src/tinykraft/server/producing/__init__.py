"""Support for producers: producer ids, verification of transactional writes, and errors that are safe to retry."""
