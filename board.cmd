@>&2 echo board: the board does not run on Windows itself; use Docker Compose (docker compose up) or WSL 2
@exit /b 1
