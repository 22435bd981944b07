# Lets services have replicas, by giving each service a range of ten ports in place of one. Written by `./board compose`.
#   docker compose -f docker-compose.yml -f docker-compose.scale.yml up --build --wait --scale web=2 --scale article=2
# `docker compose port --index 2 web 8000` prints the address of a replica. See docs/replicas.md.
services:
  web:
    ports: !override ["${WEB_ADDRESS:-127.0.0.1}:${WEB_PORTS:-${BOARD_NUMBER:-}8000-${BOARD_NUMBER:-}8009}:8000"]
  article:
    ports: !override ["127.0.0.1:${ARTICLE_PORTS:-${BOARD_NUMBER:-}8010-${BOARD_NUMBER:-}8019}:8000"]
  comment:
    ports: !override ["127.0.0.1:${COMMENT_PORTS:-${BOARD_NUMBER:-}8020-${BOARD_NUMBER:-}8029}:8000"]
  popular:
    ports: !override ["127.0.0.1:${POPULAR_PORTS:-${BOARD_NUMBER:-}8030-${BOARD_NUMBER:-}8039}:8000"]
  read-view:
    ports: !override ["127.0.0.1:${READ_VIEW_PORTS:-${BOARD_NUMBER:-}8040-${BOARD_NUMBER:-}8049}:8000"]
  search:
    ports: !override ["127.0.0.1:${SEARCH_PORTS:-${BOARD_NUMBER:-}8050-${BOARD_NUMBER:-}8059}:8000"]
  notification:
    ports: !override ["127.0.0.1:${NOTIFICATION_PORTS:-${BOARD_NUMBER:-}8070-${BOARD_NUMBER:-}8079}:8000"]
