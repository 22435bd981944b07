"""The only app of the project that `./board bench inbox` measures."""
