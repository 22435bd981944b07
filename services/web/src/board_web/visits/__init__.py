"""When a member last opened a thread, so that pages can mark what is new to them."""
