"""Django's command line for this service: web, worker, migrate, keys, tokens."""

from servicekit.runtime.command_line import main

if __name__ == "__main__":
    main("board_web.settings")
