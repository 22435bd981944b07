"""The benchmark of servicekit's inbox, in a Django project that is no part of the board."""
