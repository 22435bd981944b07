[build-system]
requires = ["setuptools>=77"]
build-backend = "setuptools.build_meta"

[project]
name = "board-$name"
version = "0.1.0"
description = "Counts the words of each article"
requires-python = ">=3.11"
dependencies = []  # Django and the board's libraries are there already.

[tool.setuptools.packages.find]
where = ["src"]

# How ./board and Docker Compose run this service. After a change, run ./board compose.
[tool.board]
port = $port  # Added to the port base, which is 8000 by default.
database = true
group = "$name"
reads = ["article-topic"]  # A secured board lets the group read no other topic.
replays = true  # The console may send dead letters to /v1/replays.
# The board's own address forwards these paths, without the service's name. All other routes are internal.
# {id} stands for a number, and another word in braces for any one segment.
routes = ["/$name/v1/articles", "/$name/v1/openapi"]
