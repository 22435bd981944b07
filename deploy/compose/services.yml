# Written by `./board compose` from the table [tool.board] of each service's pyproject.toml. Do not edit it.
# These are the services' containers without their ports, for your override file to extend. docker-compose.yml does not use
# this file, because Compose would read all of it for every container (ADR 0155).

x-conditions:
  - &healthy { condition: service_healthy }
  - &started { condition: service_started }
  - &completed { condition: service_completed_successfully }

x-health: &health { interval: 3s, timeout: 65m, retries: 40, start_period: 60s }

x-roles:
  - &server { extends: { file: roles.yml, service: server } }
  - &worker { extends: { file: roles.yml, service: worker } }

services:
  web-keys:
    extends: { file: base.yml, service: service }
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/keys.sh]
    image: board${BOARD_NUMBER:-}/web
    build: { context: ../.., target: service, args: { MEMBER: web }, tags: ["board${BOARD_NUMBER:-}/web:1.4.0"] }
    environment: &pages-environment
      DATABASE_URL: postgresql://web@postgres:5432/web
      PGPASSFILE: /passwords/web/pgpass
      # Only web and the commands get the keys that sign tokens and cookies, and the login for a bucket in BOARD_UPLOADS.
      TOKEN_PRIVATE_KEY_FILE: /keys/private/private.pem
      DJANGO_SECRET_KEY_FILE: /keys/private/secret
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
      AWS_SESSION_TOKEN:
      AWS_ENDPOINT_URL:
      AWS_DEFAULT_REGION:
      AWS_REQUEST_CHECKSUM_CALCULATION:
      AWS_RESPONSE_CHECKSUM_VALIDATION:
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
      - data:/data
      - ledger:/data/ledger
    depends_on: { secrets: *healthy }

  web-migrate:
    extends: { file: base.yml, service: service }
    command: [migrate, --no-input]
    image: board${BOARD_NUMBER:-}/web
    environment:
      <<: *pages-environment
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
    depends_on: { secrets: *healthy, databases: *completed, web-keys: *completed }

  web:
    <<: *server
    image: board${BOARD_NUMBER:-}/web
    environment:
      <<: *pages-environment
      # The mail server's address has a password, so no other service gets it.
      BOARD_SMTP_URL: ${BOARD_SMTP_URL:-}
      BOARD_MAIL_FROM: ${BOARD_MAIL_FROM:-}
      # The pages start drills through the container `drills`. It writes the token only while drills are on.
      BOARD_CONTROL_URL: http://drills:8016
      BOARD_CONTROL_TOKEN_FILE: /data/run/control-token
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
      - data:/data
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, web-migrate: *completed }

  web-worker:
    <<: *worker
    image: board${BOARD_NUMBER:-}/web
    environment:
      <<: *pages-environment
      # The mail server's address has a password, so no other service gets it.
      BOARD_SMTP_URL: ${BOARD_SMTP_URL:-}
      BOARD_MAIL_FROM: ${BOARD_MAIL_FROM:-}
    volumes:
      - public-keys:/keys/public
      - private-keys:/keys/private
      - web-client:/secrets:ro
      - web-password:/passwords/web:ro
      - data:/data
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, web-migrate: *completed }

  article-migrate:
    extends: { file: base.yml, service: service }
    command: [migrate, --no-input]
    image: board${BOARD_NUMBER:-}/article
    build: { context: ../.., target: service, args: { MEMBER: article }, tags: ["board${BOARD_NUMBER:-}/article:1.4.0"] }
    environment:
      DATABASE_URL: postgresql://article@postgres:5432/article
      PGPASSFILE: /passwords/article/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - article-client:/secrets:ro
      - article-password:/passwords/article:ro
    depends_on: { secrets: *healthy, databases: *completed }

  article:
    <<: *server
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
    <<: *worker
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
    extends: { file: base.yml, service: service }
    command: [migrate, --no-input]
    image: board${BOARD_NUMBER:-}/comment
    build: { context: ../.., target: service, args: { MEMBER: comment }, tags: ["board${BOARD_NUMBER:-}/comment:1.4.0"] }
    environment:
      DATABASE_URL: postgresql://comment@postgres:5432/comment
      PGPASSFILE: /passwords/comment/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - comment-client:/secrets:ro
      - comment-password:/passwords/comment:ro
    depends_on: { secrets: *healthy, databases: *completed }

  comment:
    <<: *server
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
    <<: *worker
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
    <<: *server
    image: board${BOARD_NUMBER:-}/popular
    build: { context: ../.., target: service, args: { MEMBER: popular }, tags: ["board${BOARD_NUMBER:-}/popular:1.4.0"] }
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    volumes:
      - public-keys:/keys/public:ro
      - popular-client:/secrets:ro
      - drill-key:/drill-key:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy }

  popular-worker:
    <<: *worker
    image: board${BOARD_NUMBER:-}/popular
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    volumes:
      - public-keys:/keys/public:ro
      - popular-client:/secrets:ro
      - drill-key:/drill-key:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, popular: *started }

  popular-jobs:
    <<: *worker
    command: [jobs, --health-host, 0.0.0.0, --health-port, "8010"]
    image: board${BOARD_NUMBER:-}/popular
    volumes:
      - public-keys:/keys/public:ro
      - popular-client:/secrets:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, popular: *started, republish: *completed }

  read-view:
    <<: *server
    image: board${BOARD_NUMBER:-}/read-view
    build: { context: ../.., target: service, args: { MEMBER: read-view }, tags: ["board${BOARD_NUMBER:-}/read-view:1.4.0"] }
    volumes:
      - public-keys:/keys/public:ro
      - read-view-client:/secrets:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy }

  read-view-worker:
    <<: *worker
    image: board${BOARD_NUMBER:-}/read-view
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    volumes:
      - public-keys:/keys/public:ro
      - read-view-client:/secrets:ro
      - drill-key:/drill-key:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, read-view: *started }

  read-view-jobs:
    <<: *worker
    command: [jobs, --health-host, 0.0.0.0, --health-port, "8010"]
    image: board${BOARD_NUMBER:-}/read-view
    volumes:
      - public-keys:/keys/public:ro
      - read-view-client:/secrets:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, read-view: *started, republish: *completed }

  search-migrate:
    extends: { file: base.yml, service: service }
    command: [migrate, --no-input]
    image: board${BOARD_NUMBER:-}/search
    build: { context: ../.., target: service, args: { MEMBER: search }, tags: ["board${BOARD_NUMBER:-}/search:1.4.0"] }
    environment:
      DATABASE_URL: postgresql://search@postgres:5432/search
      PGPASSFILE: /passwords/search/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - search-client:/secrets:ro
      - search-password:/passwords/search:ro
    depends_on: { secrets: *healthy, databases: *completed }

  search:
    <<: *server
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
    <<: *worker
    image: board${BOARD_NUMBER:-}/search
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    environment:
      DATABASE_URL: postgresql://search@postgres:5432/search
      PGPASSFILE: /passwords/search/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - search-client:/secrets:ro
      - search-password:/passwords/search:ro
      - drill-key:/drill-key:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, search-migrate: *completed }

  notification-migrate:
    extends: { file: base.yml, service: service }
    command: [migrate, --no-input]
    image: board${BOARD_NUMBER:-}/notification
    build: { context: ../.., target: service, args: { MEMBER: notification }, tags: ["board${BOARD_NUMBER:-}/notification:1.4.0"] }
    environment:
      DATABASE_URL: postgresql://notification@postgres:5432/notification
      PGPASSFILE: /passwords/notification/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - notification-client:/secrets:ro
      - notification-password:/passwords/notification:ro
    depends_on: { secrets: *healthy, databases: *completed }

  notification:
    <<: *server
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
    <<: *worker
    image: board${BOARD_NUMBER:-}/notification
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    environment:
      DATABASE_URL: postgresql://notification@postgres:5432/notification
      PGPASSFILE: /passwords/notification/pgpass
    volumes:
      - public-keys:/keys/public:ro
      - notification-client:/secrets:ro
      - notification-password:/passwords/notification:ro
      - drill-key:/drill-key:ro
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, notification-migrate: *completed }

  # Writes the certificates and passwords into a volume for each recipient. Brokers and Valkey are replaced together with this
  # container, so it has no service's code, and knows only the built-in services.
  secrets:
    extends: { file: base.yml, service: ours }
    build: { context: ../.., target: secrets }
    image: board${BOARD_NUMBER:-}/secrets
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/secrets.sh]
    init: true
    restart: unless-stopped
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
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, test, -e, /tmp/written]

  # Sets the ACLs, and writes the logins of added services into their volumes.
  acls: &kafka-setup
    extends: { file: base.yml, service: service }
    image: board${BOARD_NUMBER:-}/topics
    # Only root can write into a new volume.
    user: root
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/acls.sh]
    environment:
      BOARD_COMMAND: docker compose run --rm board
      BOARD_PARTITIONS: ${BOARD_PARTITIONS:-}
      BOARD_RECOVER_PARTITIONS: ${BOARD_RECOVER_PARTITIONS:-}
    volumes:
      - admin-secrets:/secrets:ro
    depends_on: { secrets: *healthy, broker-1: *healthy, broker-2: *healthy, broker-3: *healthy }

  # Creates the topics, and exits.
  topics:
    <<: *kafka-setup
    build: { context: ../.., target: topics }
    command: [/opt/board/scripts/topics.sh]
    depends_on: { acls: *completed, broker-1: *healthy, broker-2: *healthy, broker-3: *healthy }

  databases:
    extends: { file: base.yml, service: logged }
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
    extends: { file: base.yml, service: service }
    image: board${BOARD_NUMBER:-}/web
    init: true
    profiles: [commands]
    entrypoint: [python3, -m, board_cli]
    command: [--help]
    environment: &commands-environment
      BOARD_IN_COMPOSE: "1"
      BOARD_COMMAND: docker compose run --rm board
      # Only web and the commands get the keys that sign tokens and cookies, and the login for a bucket in BOARD_UPLOADS.
      TOKEN_PRIVATE_KEY_FILE: /keys/private/private.pem
      DJANGO_SECRET_KEY_FILE: /keys/private/secret
      AWS_ACCESS_KEY_ID:
      AWS_SECRET_ACCESS_KEY:
      AWS_SESSION_TOKEN:
      AWS_ENDPOINT_URL:
      AWS_DEFAULT_REGION:
      AWS_REQUEST_CHECKSUM_CALCULATION:
      AWS_RESPONSE_CHECKSUM_VALIDATION:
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
    extends: { file: base.yml, service: service }
    image: board${BOARD_NUMBER:-}/web
    init: true
    profiles: [commands]
    entrypoint: [python3, -m, board_cli, restore]
    command: ["-"]
    environment: *commands-environment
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
    extends: { file: base.yml, service: service }
    image: board${BOARD_NUMBER:-}/web
    init: true
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/republish.sh]
    environment: *commands-environment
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
    extends: { file: base.yml, service: service }
    image: board${BOARD_NUMBER:-}/web
    init: true
    restart: unless-stopped
    entrypoint: [python3, -m, board_cli, purge]
    command: [--watch]
    environment:
      <<: *commands-environment
      BOARD_PURGE_SECONDS: ${BOARD_PURGE_SECONDS:-}
      BOARD_PURGE_LOCK_SECONDS: ${BOARD_PURGE_LOCK_SECONDS:-}
    volumes: *commands-volumes
    depends_on: { republish: *completed }
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, test, -s, /data/purge/schedule.json]

  # Runs the drills (failure experiments) that the pages start. Where drills are off, it only sleeps.
  drills:
    extends: { file: base.yml, service: service }
    image: board${BOARD_NUMBER:-}/web
    init: true
    restart: unless-stopped
    entrypoint: [python3, -m, board_cli.supervisor.compose_control]
    command: []
    environment: *commands-environment
    volumes: *commands-volumes
    depends_on: { republish: *completed, broker-4: *started }
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, test, -e, /dev/shm/ready]
