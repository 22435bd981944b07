"""The pages of notifications, which the notification service keeps."""
