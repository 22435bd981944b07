# The details of the brokers, stores and tools in docker-compose.yml. Nothing here may depend on the services' code or on their
# list, because Compose would then replace brokers and stores whenever a service changes.
# docker-compose.yml repeats what `extends` does not always pass on: `depends_on` for Compose 2.32, `profiles` for podman-compose.

# By default a log is never rotated, and the logs share the disk with all data. Both Docker and Podman have this driver.
x-logging: &logging
  driver: json-file
  options: { max-size: 10m, max-file: "3" }

# Of every container whose image is built here. To Docker, board/web means docker.io/board/web, which is not ours.
x-ours: &ours
  pull_policy: never
  logging: *logging

# Who uses the board. Drills (failure experiments) are on only if these say that it is a learner's own (ADR 0032).
x-audience: &audience
  # Unless BOARD_CONSOLE says who reads the console, everybody does while this is a loopback address, and otherwise staff.
  BOARD_COMPOSE_ADDRESS: ${WEB_ADDRESS:-127.0.0.1}
  BOARD_MODE: ${BOARD_MODE:-}
  BOARD_PUBLIC_URL: ${BOARD_PUBLIC_URL:-}
  BOARD_PROXY: ${BOARD_PROXY:-}

# scripts/probe.sh explains the long timeout.
x-health: &health
  interval: 3s
  timeout: 65m
  retries: 40
  start_period: 60s

# Brokers and Valkey read their passwords only when they start.
x-after-secrets: &after-secrets
  secrets: { condition: service_healthy, restart: true }

x-broker-tuning: &broker-tuning
  <<: *audience
  KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: "0"
  # Under the consumer protocol the brokers decide how soon a killed consumer is replaced; Kafka's default is 45 s.
  KAFKA_GROUP_CONSUMER_SESSION_TIMEOUT_MS: "5000"
  KAFKA_GROUP_CONSUMER_MIN_SESSION_TIMEOUT_MS: "5000"
  KAFKA_GROUP_CONSUMER_HEARTBEAT_INTERVAL_MS: "2000"
  KAFKA_GROUP_CONSUMER_MIN_HEARTBEAT_INTERVAL_MS: "2000"
  KAFKA_GROUP_CONSUMER_ASSIGNMENT_INTERVAL_MS: "0"
  # Enough for a few queues; Kafka's default is 50.
  KAFKA_SHARE_COORDINATOR_STATE_TOPIC_NUM_PARTITIONS: "3"
  # Apache Kafka deletes the segments before a cut only at this check, and a purge waits for that.
  KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS: "10000"
  TINYKRAFT_METRICS: ":9404"
  # The port is published, so a page of another site could read it under that site's name (DNS rebinding).
  TINYKRAFT_METRICS_HOSTS: ${TINYKRAFT_METRICS_HOSTS:-host.docker.internal}
  BOARD_SECURE: ${BOARD_SECURE:-}
  # Of Apache Kafka, when that is the image.
  KAFKA_HEAP_OPTS: -Xmx512m

x-node: &node
  logging: *logging
  entrypoint: [sh, /secrets/brokers/scripts/broker.sh]
  volumes: [brokers-secrets:/secrets/brokers:ro, drill-key:/drill-key:ro]
  depends_on: *after-secrets
  restart: unless-stopped
  stop_grace_period: 15s

services:
  # Our image is never pulled, and one that BROKER_IMAGE names is pulled when it is missing. These are two entries, because
  # Compose can choose between two values by a variable only through `extends`.
  broker: &broker
    <<: [*node, *ours]
    environment: *broker-tuning
    healthcheck:
      <<: *health
      test: [CMD, sh, /secrets/brokers/scripts/probe.sh, bash, /secrets/brokers/scripts/listens.sh, "19092"]

  broker-from-a-registry:
    <<: *broker
    pull_policy: missing

  # Either of the two, for a further broker in your override file.
  kafka-node:
    extends: { service: "broker${BROKER_IMAGE:+-from-a-registry}" }

  spare-node:
    <<: [*node, *ours]
    image: board/broker:${COMPOSE_PROJECT_NAME}
    command: []
    init: true
    environment:
      <<: *broker-tuning
      PARENT_OPTIONS: --on-demand
    healthcheck:
      <<: *health
      test: [CMD, sh, /secrets/brokers/scripts/probe.sh, test, -w, /var/lib/kafka/data]

  postgres:
    image: postgres:17
    logging: *logging
    restart: unless-stopped
    # The WAL has deleted texts: a file of it is closed every hour, and then removed instead of being kept for reuse.
    command: [postgres, -c, wal_recycle=off, -c, archive_timeout=3600, -c, "max_connections=${BOARD_POSTGRES_CONNECTIONS:-200}"]
    environment:
      POSTGRES_USER: board
      # The image demands one. `databases` removes it before any service starts: the superuser connects by the socket alone.
      POSTGRES_PASSWORD: board
    volumes: [postgres:/var/lib/postgresql/data, postgres-socket:/run/postgresql]
    depends_on:
      board-scripts: { condition: service_completed_successfully }
    healthcheck:
      <<: *health
      test: [CMD, sh, /run/postgresql/scripts/probe.sh, pg_isready, --host, 127.0.0.1, --username, board, --dbname, postgres]

  valkey:
    <<: *ours
    build: { context: ../.., target: valkey, tags: ["board${BOARD_NUMBER:-}/valkey:1.4.0"] }
    image: board/valkey:${COMPOSE_PROJECT_NAME}
    restart: unless-stopped
    command: >-
      sh /secrets/scripts/repair-aof.sh
      valkey-server /secrets/valkey.conf --appendonly yes --appendfsync everysec
      --maxmemory ${BOARD_VALKEY_MAXMEMORY:-1gb} --maxmemory-policy noeviction --save "" --hz 2 --protected-mode no
    environment: { BOARD_SECURE: "${BOARD_SECURE:-}", BOARD_PUBLIC_URL: "${BOARD_PUBLIC_URL:-}" }
    volumes: [valkey:/data, valkey-secrets:/secrets:ro]
    depends_on: *after-secrets
    healthcheck:
      <<: *health
      test: [CMD, sh, /secrets/scripts/probe.sh, valkey-cli, ping]

  # Builds the broker's image, and copies scripts/ from it into volumes that the brokers and stores mount anyway.
  board-scripts:
    <<: *ours
    build: { context: ../.., target: broker, tags: ["board${BOARD_NUMBER:-}/broker:1.4.0"] }
    image: board/broker:${COMPOSE_PROJECT_NAME}
    user: root
    entrypoint: [/opt/board/scripts/share.sh]
    volumes: [brokers-secrets:/volumes/brokers, postgres-socket:/volumes/postgres, valkey-secrets:/volumes/valkey]

  clone-check:
    <<: *ours
    build: { context: ../.., target: scripts }
    image: board/scripts:${COMPOSE_PROJECT_NAME}
    entrypoint: [/opt/board/scripts/clone-check.sh]
    network_mode: none
    environment:
      PROJECT: ${COMPOSE_PROJECT_NAME}
      BOARD_NUMBER: ${BOARD_NUMBER:-}

  # Kafka's command line tools, for either kind of broker. It depends on no broker, so it starts none that a lesson has killed.
  kafka:
    <<: *ours
    image: board/broker:${COMPOSE_PROJECT_NAME}
    profiles: [commands]
    entrypoint: [/opt/board/scripts/kafka-tool.sh]
    command: [ls, /opt/kafka/bin]
    init: true
    volumes: [admin-secrets:/secrets:ro]

  example:
    <<: *ours
    image: board/web:${COMPOSE_PROJECT_NAME}
    profiles: [commands]
    # The mounted files may be readable only by their owner.
    user: root
    working_dir: /examples
    entrypoint: [python3]
    command: [read_articles.py]
    init: true
