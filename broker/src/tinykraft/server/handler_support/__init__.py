"""Code that several API handlers in `tinykraft.server.handlers` share."""
