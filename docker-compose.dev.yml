# Runs the services from your checkout, with debug pages, and restarts them when you save a file. Written by `./board compose`.
# Turn it on with `sh deploy/reload.sh`, and off with `sh deploy/reload.sh off`. See docs/developing.md.

# With -f, the next command without -f would run the images' old code.
x-required: ${BOARD_RELOAD:?do not name this file with -f, but run sh deploy/reload.sh}

x-environment: &environment
  # These come before the code in the image.
  PYTHONPATH: "/checkout/cli/src:\
    /checkout/libs/celery/src:\
    /checkout/libs/cluster/src:\
    /checkout/libs/events/src:\
    /checkout/libs/lessons/src:\
    /checkout/libs/rules/src:\
    /checkout/libs/servicekit/src:\
    /checkout/libs/wire/src:\
    /checkout/services/web/src:\
    /checkout/services/article/src:\
    /checkout/services/comment/src:\
    /checkout/services/popular/src:\
    /checkout/services/read-view/src:\
    /checkout/services/search/src:\
    /checkout/services/notification/src"

x-source: &source
  environment: *environment
  # With z, SELinux lets the containers read the files.
  volumes:
    - ./cli:/checkout/cli:ro,z
    - ./libs:/checkout/libs:ro,z
    - ./services:/checkout/services:ro,z

x-reloading: &reloading
  <<: *source
  environment:
    <<: *environment
    BOARD_DEBUG: "on"
    PYTHONBREAKPOINT: board_cli.running.processes.foreground.enter_debugger
  init: true
  # For breakpoint(): docker compose attach NAME
  stdin_open: true
  tty: true

services:
  # Some commands write into the checkout. The entry point runs those as its owner, and all others as the user board.
  board:
    environment: *environment
    volumes: [".:/checkout:z"]
    user: root
    entrypoint: [python3, -m, board_cli.compose.dev_command]
  drills: *source
  purge: *source
  republish: *source
  restore: *source
  # This container builds the image of `board`, in which `manage web messages` needs Babel.
  web-keys:
    build: { args: { TOOLS: babel } }

  web-migrate: *source
  web:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, web]
  web-worker:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, web]

  article-migrate: *source
  article:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, article]
  article-worker:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, article]

  comment-migrate: *source
  comment:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, comment]
  comment-worker:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, comment]

  popular:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, --drills, popular]
  popular-worker:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, --drills, popular]
  popular-jobs:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, popular]

  read-view:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, read-view]
  read-view-worker:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, --drills, read-view]
  read-view-jobs:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, read-view]

  search-migrate: *source
  search:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, search]
  search-worker:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, --drills, search]

  notification-migrate: *source
  notification:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, notification]
  notification-worker:
    <<: *reloading
    entrypoint: [python3, -m, board_cli.compose.reloader, --drills, notification]
