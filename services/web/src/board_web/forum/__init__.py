"""What members read and write: the pages and their REST routes, pictures, notifications, mail and moderation."""
