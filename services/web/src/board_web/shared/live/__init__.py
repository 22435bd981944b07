"""Live updates: server-sent events that push changes of posts, notifications and the cluster to open pages."""
