"""What the views of all apps share: log-in checks, error pages, base forms, the template context and writers' names."""
