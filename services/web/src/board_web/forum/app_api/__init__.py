"""The REST routes for what members do on the pages. Each calls the same functions as its page, and has no rules of its own."""
