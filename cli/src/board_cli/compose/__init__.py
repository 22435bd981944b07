"""Docker Compose: the generator of docker-compose.yml, and the programs that its setup containers run."""
