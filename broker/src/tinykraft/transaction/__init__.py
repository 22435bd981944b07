"""The transaction coordinator: who holds a transactional id, what its transaction has written to, and how that ends."""
