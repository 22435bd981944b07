"""Records when a member last opened each thread, so that pages can mark the comments that are new to them."""
