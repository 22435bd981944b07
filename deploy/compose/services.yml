# Written by `./board compose` from the table [tool.board] of each service's pyproject.toml. Do not edit it.
# docker-compose.yml extends these containers. Change one in docker-compose.override.yml.

x-conditions:
  - &healthy { condition: service_healthy }
  - &started { condition: service_started }
  - &completed { condition: service_completed_successfully }

services:
  web-keys:
    extends: { file: roles.yml, service: pages-keys }
    image: board${BOARD_NUMBER:-}/web
    build: { context: ../.., target: service, args: { MEMBER: web }, tags: ["board${BOARD_NUMBER:-}/web:1.1.0"] }
    environment:
      DATABASE_URL: postgresql://web@postgres:5432/web
      PGPASSFILE: /passwords/web/pgpass
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
      - data:/data
      - ledger:/data/ledger
    depends_on: { secrets: *healthy }

  web-migrate:
    extends: { file: roles.yml, service: pages-migrate }
    image: board${BOARD_NUMBER:-}/web
    environment:
      DATABASE_URL: postgresql://web@postgres:5432/web
      PGPASSFILE: /passwords/web/pgpass
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
    depends_on: { secrets: *healthy, databases: *completed, web-keys: *completed }

  web:
    extends: { file: roles.yml, service: pages-server }
    image: board${BOARD_NUMBER:-}/web
    environment:
      DATABASE_URL: postgresql://web@postgres:5432/web
      PGPASSFILE: /passwords/web/pgpass
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
      - data:/data
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, web-migrate: *completed }

  web-worker:
    extends: { file: roles.yml, service: pages-worker }
    image: board${BOARD_NUMBER:-}/web
    environment:
      DATABASE_URL: postgresql://web@postgres:5432/web
      PGPASSFILE: /passwords/web/pgpass
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
      - data:/data
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, web-migrate: *completed }

  article-migrate:
    extends: { file: roles.yml, service: migrate }
    image: board${BOARD_NUMBER:-}/article
    build: { context: ../.., target: service, args: { MEMBER: article }, tags: ["board${BOARD_NUMBER:-}/article:1.1.0"] }
    environment:
      DATABASE_URL: postgresql://article@postgres:5432/article
      PGPASSFILE: /passwords/article/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - article-client:/secrets:ro
      - article-password:/passwords/article:ro
    depends_on: { secrets: *healthy, databases: *completed }

  article:
    extends: { file: roles.yml, service: server }
    image: board${BOARD_NUMBER:-}/article
    environment:
      DATABASE_URL: postgresql://article@postgres:5432/article
      PGPASSFILE: /passwords/article/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - article-client:/secrets:ro
      - article-password:/passwords/article:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, article-migrate: *completed }

  article-worker:
    extends: { file: roles.yml, service: worker }
    image: board${BOARD_NUMBER:-}/article
    environment:
      DATABASE_URL: postgresql://article@postgres:5432/article
      PGPASSFILE: /passwords/article/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - article-client:/secrets:ro
      - article-password:/passwords/article:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, article-migrate: *completed }

  comment-migrate:
    extends: { file: roles.yml, service: migrate }
    image: board${BOARD_NUMBER:-}/comment
    build: { context: ../.., target: service, args: { MEMBER: comment }, tags: ["board${BOARD_NUMBER:-}/comment:1.1.0"] }
    environment:
      DATABASE_URL: postgresql://comment@postgres:5432/comment
      PGPASSFILE: /passwords/comment/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - comment-client:/secrets:ro
      - comment-password:/passwords/comment:ro
    depends_on: { secrets: *healthy, databases: *completed }

  comment:
    extends: { file: roles.yml, service: server }
    image: board${BOARD_NUMBER:-}/comment
    environment:
      DATABASE_URL: postgresql://comment@postgres:5432/comment
      PGPASSFILE: /passwords/comment/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - comment-client:/secrets:ro
      - comment-password:/passwords/comment:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, comment-migrate: *completed }

  comment-worker:
    extends: { file: roles.yml, service: worker }
    image: board${BOARD_NUMBER:-}/comment
    environment:
      DATABASE_URL: postgresql://comment@postgres:5432/comment
      PGPASSFILE: /passwords/comment/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - comment-client:/secrets:ro
      - comment-password:/passwords/comment:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, comment-migrate: *completed }

  popular:
    extends: { file: roles.yml, service: server }
    image: board${BOARD_NUMBER:-}/popular
    build: { context: ../.., target: service, args: { MEMBER: popular }, tags: ["board${BOARD_NUMBER:-}/popular:1.1.0"] }
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    volumes:
      - public-keys:/keys/public:ro
      - popular-client:/secrets:ro
      - drill-key:/drill-key:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy }

  popular-worker:
    extends: { file: roles.yml, service: worker }
    image: board${BOARD_NUMBER:-}/popular
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    volumes:
      - public-keys:/keys/public:ro
      - popular-client:/secrets:ro
      - drill-key:/drill-key:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, popular: *started }

  popular-jobs:
    extends: { file: roles.yml, service: jobs }
    image: board${BOARD_NUMBER:-}/popular
    volumes:
      - public-keys:/keys/public:ro
      - popular-client:/secrets:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, popular: *started, republish: *completed }

  read-view:
    extends: { file: roles.yml, service: server }
    image: board${BOARD_NUMBER:-}/read-view
    build: { context: ../.., target: service, args: { MEMBER: read-view }, tags: ["board${BOARD_NUMBER:-}/read-view:1.1.0"] }
    volumes:
      - public-keys:/keys/public:ro
      - read-view-client:/secrets:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy }

  read-view-worker:
    extends: { file: roles.yml, service: worker }
    image: board${BOARD_NUMBER:-}/read-view
    volumes:
      - public-keys:/keys/public:ro
      - read-view-client:/secrets:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, read-view: *started }

  read-view-jobs:
    extends: { file: roles.yml, service: jobs }
    image: board${BOARD_NUMBER:-}/read-view
    volumes:
      - public-keys:/keys/public:ro
      - read-view-client:/secrets:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, read-view: *started, republish: *completed }

  search-migrate:
    extends: { file: roles.yml, service: migrate }
    image: board${BOARD_NUMBER:-}/search
    build: { context: ../.., target: service, args: { MEMBER: search }, tags: ["board${BOARD_NUMBER:-}/search:1.1.0"] }
    environment:
      DATABASE_URL: postgresql://search@postgres:5432/search
      PGPASSFILE: /passwords/search/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - search-client:/secrets:ro
      - search-password:/passwords/search:ro
    depends_on: { secrets: *healthy, databases: *completed }

  search:
    extends: { file: roles.yml, service: server }
    image: board${BOARD_NUMBER:-}/search
    environment:
      DATABASE_URL: postgresql://search@postgres:5432/search
      PGPASSFILE: /passwords/search/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - search-client:/secrets:ro
      - search-password:/passwords/search:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, search-migrate: *completed }

  search-worker:
    extends: { file: roles.yml, service: worker }
    image: board${BOARD_NUMBER:-}/search
    environment:
      DATABASE_URL: postgresql://search@postgres:5432/search
      PGPASSFILE: /passwords/search/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - search-client:/secrets:ro
      - search-password:/passwords/search:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, search-migrate: *completed }

  notification-migrate:
    extends: { file: roles.yml, service: migrate }
    image: board${BOARD_NUMBER:-}/notification
    build: { context: ../.., target: service, args: { MEMBER: notification }, tags: ["board${BOARD_NUMBER:-}/notification:1.1.0"] }
    environment:
      DATABASE_URL: postgresql://notification@postgres:5432/notification
      PGPASSFILE: /passwords/notification/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - notification-client:/secrets:ro
      - notification-password:/passwords/notification:ro
    depends_on: { secrets: *healthy, databases: *completed }

  notification:
    extends: { file: roles.yml, service: server }
    image: board${BOARD_NUMBER:-}/notification
    environment:
      DATABASE_URL: postgresql://notification@postgres:5432/notification
      PGPASSFILE: /passwords/notification/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - notification-client:/secrets:ro
      - notification-password:/passwords/notification:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, notification-migrate: *completed }

  notification-worker:
    extends: { file: roles.yml, service: worker }
    image: board${BOARD_NUMBER:-}/notification
    environment:
      DATABASE_URL: postgresql://notification@postgres:5432/notification
      PGPASSFILE: /passwords/notification/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - notification-client:/secrets:ro
      - notification-password:/passwords/notification:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, notification-migrate: *completed }

  # Writes the certificates and passwords into a volume for each recipient. Brokers and Valkey are replaced together with this
  # container, so it has no service's code, and knows only the built-in services.
  secrets:
    extends: { file: roles.yml, service: long-running }
    build: { context: ../.., target: secrets }
    image: board${BOARD_NUMBER:-}/secrets
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/secrets.sh]
    init: true
    environment:
      BOARD_SECURE: ${BOARD_SECURE:-}
      BOARD_PUBLIC_URL: ${BOARD_PUBLIC_URL:-}
    volumes:
      - private-keys:/keys/private
      - broker-1:/brokers/broker-1:ro
      - authority-secrets:/secrets/authority
      - brokers-secrets:/secrets/brokers
      - valkey-secrets:/secrets/valkey
      - admin-secrets:/secrets/admin
      - web-client:/secrets/services/web
      - article-client:/secrets/services/article
      - comment-client:/secrets/services/comment
      - popular-client:/secrets/services/popular
      - read-view-client:/secrets/services/read-view
      - search-client:/secrets/services/search
      - notification-client:/secrets/services/notification
    depends_on: { board-scripts: *completed }
    healthcheck:
      test: [CMD, /opt/board/scripts/probe.sh, test, -e, /tmp/written]

  # Sets the ACLs, and writes the logins of added services into their volumes.
  acls:
    extends: { file: roles.yml, service: kafka-setup }
    command: [/opt/board/scripts/acls.sh]
    volumes: []
    depends_on: { secrets: *healthy, broker-1: *healthy, broker-2: *healthy, broker-3: *healthy }

  topics:
    extends: { file: roles.yml, service: kafka-setup }
    build: { context: ../.., target: topics }
    command: [/opt/board/scripts/topics.sh]
    volumes: []
    depends_on: { acls: *completed }

  databases:
    extends: { file: roles.yml, service: logged }
    image: postgres:17
    entrypoint: [sh, -ec]
    command: [sh /run/postgresql/scripts/databases.sh web article comment search notification]
    environment: { PGHOST: /run/postgresql, PGUSER: board, PGDATABASE: postgres }
    volumes:
      # The image declares a volume here. Without a mount, each new container would leave an anonymous volume behind.
      - { type: tmpfs, target: /var/lib/postgresql/data }
      - postgres-socket:/run/postgresql
      - web-password:/passwords/web
      - article-password:/passwords/article
      - comment-password:/passwords/comment
      - search-password:/passwords/search
      - notification-password:/passwords/notification
    depends_on: { postgres: *healthy }

  # Runs the commands of ./board. Its profile keeps `up` from starting it. It has no `depends_on`, because with one, `run` would
  # start a broker that was stopped on purpose, and replace containers when the shell lacks their original ports.
  board:
    extends: { file: roles.yml, service: command }
    profiles: [commands]
    entrypoint: [python3, -m, board_cli]
    command: [--help]
    volumes: &commands-volumes
      - data:/data
      - ledger:/data/ledger
      - public-keys:/keys/public:ro
      - private-keys:/keys/private:ro
      - admin-secrets:/secrets:ro
      - drill-key:/drill-key
      - broker-1:/brokers/broker-1:ro
      - broker-2:/brokers/broker-2:ro
      - broker-3:/brokers/broker-3:ro
      - broker-4:/brokers/broker-4
      - web-password:/passwords/web:ro
      - article-password:/passwords/article:ro
      - comment-password:/passwords/comment:ro
      - search-password:/passwords/search:ro
      - notification-password:/passwords/notification:ro

  # Unlike `board`, it may write the keys. It needs databases that nothing has migrated.
  restore:
    extends: { file: roles.yml, service: command }
    profiles: [commands]
    entrypoint: [python3, -m, board_cli, restore]
    command: ["-"]
    volumes:
      - data:/data
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-password:/passwords/web:ro
      - article-password:/passwords/article:ro
      - comment-password:/passwords/comment:ro
      - search-password:/passwords/search:ro
      - notification-password:/passwords/notification:ro
    depends_on: { databases: *completed }

  # Sends restored data to Kafka. `up --wait` fails if a container exits that nothing depends on, so the jobs depend on this one.
  republish:
    extends: { file: roles.yml, service: command }
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/republish.sh]
    volumes:
      - data:/data
      - public-keys:/keys/public:ro
      - private-keys:/keys/private:ro
      - admin-secrets:/secrets:ro
      - web-password:/passwords/web:ro
      - article-password:/passwords/article:ro
      - comment-password:/passwords/comment:ro
      - search-password:/passwords/search:ro
      - notification-password:/passwords/notification:ro
    depends_on:
      web: *started
      web-worker: *started
      article: *started
      article-worker: *started
      comment: *started
      comment-worker: *started
      popular: *started
      popular-worker: *started
      read-view: *started
      read-view-worker: *started
      search: *started
      search-worker: *started
      notification: *started
      notification-worker: *started

  # Periodically erases deleted data from all files.
  purge:
    extends: { file: roles.yml, service: long-running-command }
    entrypoint: [python3, -m, board_cli, purge]
    command: [--watch]
    environment:
      BOARD_PURGE_SECONDS: ${BOARD_PURGE_SECONDS:-}
      BOARD_PURGE_LOCK_SECONDS: ${BOARD_PURGE_LOCK_SECONDS:-}
    volumes: *commands-volumes
    depends_on: { republish: *completed }
    healthcheck:
      test: [CMD, /opt/board/scripts/probe.sh, test, -s, /data/purge/schedule.json]

  # Runs the drills (failure experiments) that the pages start. Where drills are off, it only sleeps.
  drills:
    extends: { file: roles.yml, service: long-running-command }
    entrypoint: [python3, -m, board_cli.supervisor.compose_control]
    command: []
    volumes: *commands-volumes
    depends_on: { republish: *completed, broker-4: *started }
    healthcheck:
      test: [CMD, /opt/board/scripts/probe.sh, test, -e, /dev/shm/ready]
