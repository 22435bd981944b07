"""The command `board`, which runs, maintains and checks a board. cli/README.md has a map of the packages."""

__version__ = "1.4.0"
