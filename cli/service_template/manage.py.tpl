"""Django's command line for this service: web, worker, migrate."""

from servicekit.runtime.command_line import main

if __name__ == "__main__":
    main("$package.settings")
