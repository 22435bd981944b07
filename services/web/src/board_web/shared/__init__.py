"""What several features use: parts of views, live updates, Markdown, the storage of uploads, and clients of other services."""
