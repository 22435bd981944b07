"""The pages for notifications, which the notification service stores."""
