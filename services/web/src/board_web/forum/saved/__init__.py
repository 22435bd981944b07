"""Members' saved posts (bookmarks). They are private, and are not published as events."""
