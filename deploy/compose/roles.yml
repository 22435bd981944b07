# The services' environment, and what all containers of one role have in common. services.yml extends these roles.

# By default a log is never rotated, and the logs share the disk with all data. Both Docker and Podman have this driver.
x-logging: &logging
  driver: json-file
  options: { max-size: 10m, max-file: "3" }

# Of every container whose image is built here. To Docker, board/web means docker.io/board/web, which is not ours.
x-ours: &ours
  pull_policy: never
  logging: *logging

# Who uses the board. Drills (failure experiments) are on only if these say that it is a learner's own (ADR 0131).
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

x-service-environment: &service-environment
  <<: *audience
  KAFKA_BOOTSTRAP_SERVERS: broker-1:19092,broker-2:19092,broker-3:19092
  VALKEY_URL: redis://valkey:6379/0
  # Written by the container `secrets`, and empty on a plain board.
  BOARD_KAFKA_CONFIG: /secrets/client.properties
  VALKEY_PASSWORD_FILE: /secrets/valkey-password
  # Here and in brokers and Valkey only so that a switch replaces the container.
  BOARD_SECURE: ${BOARD_SECURE:-}
  # The services' addresses, written by `./board compose`.
  WEB_URL: http://web:8000
  ARTICLE_URL: http://article:8000
  COMMENT_URL: http://comment:8000
  POPULAR_URL: http://popular:8000
  READ_VIEW_URL: http://read-view:8000
  SEARCH_URL: http://search:8000
  NOTIFICATION_URL: http://notification:8000
  # With this key the services verify tokens.
  TOKEN_PUBLIC_KEY_FILE: /keys/public/public.pem
  ALLOWED_HOSTS: "*"
  BOARD_COMPARE_SECONDS: ${BOARD_COMPARE_SECONDS:-600}
  # Where this machine reaches the brokers. By this variable, the pages know to show commands for Docker Compose.
  BOARD_COMPOSE_BROKERS: "127.0.0.1:${BROKER_PORT:-${BOARD_NUMBER:-}9092},\
    127.0.0.1:${BROKER_2_PORT:-${BOARD_NUMBER:-}9093},\
    127.0.0.1:${BROKER_3_PORT:-${BOARD_NUMBER:-}9094}"
  # With our own brokers, idle consumers use long polls. board/broker means ours, whatever BOARD_NUMBER is.
  BOARD_COMPOSE_BROKER_IMAGE: ${BROKER_IMAGE:-board/broker}
  BOARD_CONSOLE: ${BOARD_CONSOLE:-}
  # Where web finds the notes of backups and purges.
  BOARD_DATA: /data
  # What links begin with when there is no public address.
  BOARD_LOCAL_URL: http://127.0.0.1:${WEB_PORT:-${BOARD_NUMBER:-}8000}
  # Tells the cookies of a second board from those of the first on the same machine.
  BOARD_COOKIE_SUFFIX: ${BOARD_COOKIE_SUFFIX:-${BOARD_NUMBER:-}}
  BOARD_CORS_ORIGINS: ${BOARD_CORS_ORIGINS:-}
  BOARD_READING: ${BOARD_READING:-}
  READING_CHECKS: strict
  BOARD_SIGN_UP: ${BOARD_SIGN_UP:-}
  BOARD_POSTING_LIMITS: ${BOARD_POSTING_LIMITS:-}
  BOARD_UPLOADS: ${BOARD_UPLOADS:-/data/uploads}
  BOARD_PICTURE_QUOTA_MB: ${BOARD_PICTURE_QUOTA_MB:-}
  BOARD_ZONE: ${BOARD_ZONE:-}
  LOG_LEVEL: ${LOG_LEVEL:-INFO}
  BOARD_DB_POOL_SIZE: ${BOARD_DB_POOL_SIZE:-}
  BOARD_DRAIN_SECONDS: ${BOARD_DRAIN_SECONDS:-2}
  # This port is not published, so only containers on the project's network reach it.
  BOARD_METRICS: ${BOARD_METRICS-:9100}
  # A variable without a value is passed on only if it is set.
  OTEL_SDK_DISABLED:
  OTEL_TRACES_EXPORTER:
  OTEL_TRACES_SAMPLER:
  OTEL_TRACES_SAMPLER_ARG:
  OTEL_RESOURCE_ATTRIBUTES:
  OTEL_BSP_SCHEDULE_DELAY:
  OTEL_EXPORTER_OTLP_ENDPOINT:
  OTEL_EXPORTER_OTLP_TRACES_ENDPOINT:
  OTEL_EXPORTER_OTLP_HEADERS:
  OTEL_EXPORTER_OTLP_PROTOCOL:

# For the containers that read or write uploads, when BOARD_UPLOADS names a bucket.
x-s3: &s3
  AWS_ACCESS_KEY_ID:
  AWS_SECRET_ACCESS_KEY:
  AWS_SESSION_TOKEN:
  AWS_ENDPOINT_URL:
  AWS_DEFAULT_REGION:
  AWS_REQUEST_CHECKSUM_CALCULATION:
  AWS_RESPONSE_CHECKSUM_VALIDATION:

# Of the one service that signs tokens and cookies.
x-private-keys: &private-keys
  TOKEN_PRIVATE_KEY_FILE: /keys/private/private.pem
  DJANGO_SECRET_KEY_FILE: /keys/private/secret

# Of the one container that sends mail: the address has a password.
x-mail: &mail
  BOARD_SMTP_URL: ${BOARD_SMTP_URL:-}
  BOARD_MAIL_FROM: ${BOARD_MAIL_FROM:-}

# Of the pages, which start drills through the container `drills`. It writes the token only while drills are on.
x-control: &control
  BOARD_CONTROL_URL: http://drills:8016
  BOARD_CONTROL_TOKEN_FILE: /data/run/control-token

x-commands-environment: &commands-environment
  <<: [*service-environment, *private-keys, *s3]
  BOARD_IN_COMPOSE: "1"
  BOARD_COMMAND: docker compose run --rm board

services:
  logged:
    logging: *logging

  long-running: &long-running
    <<: *ours
    restart: unless-stopped
    healthcheck: *health

  # Every service is one image in several containers: what runs once before it, then its server, worker and periodic jobs.
  migrate: &migrate
    <<: *ours
    command: [migrate, --no-input]
    environment: *service-environment

  server: &server
    <<: *long-running
    command: [web, --host, 0.0.0.0, --port, "8000"]
    environment: *service-environment
    stop_grace_period: 15s
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, /opt/board/scripts/readyz.sh, "8000"]

  worker: &worker
    <<: *server
    command: [worker, --health-host, 0.0.0.0, --health-port, "8010"]
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, /opt/board/scripts/readyz.sh, "8010"]

  # Celery's worker and its beat, in one process. Their queue is a topic.
  jobs: &jobs
    <<: *worker
    command: [jobs, --health-host, 0.0.0.0, --health-port, "8010"]

  # The same roles for web, which serves the pages. No other service gets the private keys, or the passwords for mail and S3.
  pages-keys:
    <<: *ours
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/keys.sh]
    environment: &pages-environment
      <<: [*service-environment, *private-keys, *s3]

  pages-migrate:
    <<: *migrate
    environment: *pages-environment

  pages-server:
    <<: *server
    environment:
      <<: [*pages-environment, *mail, *control]

  pages-worker:
    <<: *worker
    environment:
      <<: [*pages-environment, *mail]

  pages-jobs:
    <<: *jobs
    environment: *pages-environment

  # Prepares the cluster, as Kafka's administrator. Only root can write into a new volume.
  kafka-setup:
    <<: *ours
    image: board${BOARD_NUMBER:-}/topics
    user: root
    entrypoint: [sh, -ec]
    environment:
      <<: *service-environment
      BOARD_COMMAND: docker compose run --rm board
      BOARD_PARTITIONS: ${BOARD_PARTITIONS:-}
      BOARD_RECOVER_PARTITIONS: ${BOARD_RECOVER_PARTITIONS:-}
    volumes: [admin-secrets:/secrets:ro]

  # Runs a command of ./board.
  command: &command
    <<: *ours
    image: board${BOARD_NUMBER:-}/web
    init: true
    environment: *commands-environment

  long-running-command:
    <<: [*command, *long-running]
