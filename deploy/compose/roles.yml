# The roles of the services' containers, for your override file to extend. docker-compose.yml does not use this file, because
# Compose would read all of it for every container (ADR 0155). So a change here does not reach the board's own containers.

# scripts/probe.sh explains the long timeout.
x-health: &health { interval: 3s, timeout: 65m, retries: 40, start_period: 60s }

x-service: &service
  extends: { file: base.yml, service: service }

x-pages-environment: &pages-environment
  TOKEN_PRIVATE_KEY_FILE: /keys/private/private.pem
  DJANGO_SECRET_KEY_FILE: /keys/private/secret
  AWS_ACCESS_KEY_ID:
  AWS_SECRET_ACCESS_KEY:
  AWS_SESSION_TOKEN:
  AWS_ENDPOINT_URL:
  AWS_DEFAULT_REGION:
  AWS_REQUEST_CHECKSUM_CALCULATION:
  AWS_RESPONSE_CHECKSUM_VALIDATION:

x-mail: &mail
  BOARD_SMTP_URL: ${BOARD_SMTP_URL:-}
  BOARD_MAIL_FROM: ${BOARD_MAIL_FROM:-}

services:
  logged:
    extends: { file: base.yml, service: logged }

  long-running: &long-running
    extends: { file: base.yml, service: ours }
    restart: unless-stopped
    healthcheck: *health

  # Every service is one image in several containers: what runs once before it, then its server, worker and periodic jobs.
  migrate: &migrate
    <<: *service
    command: [migrate, --no-input]

  server: &server
    <<: [*service, *long-running]
    command: [web, --host, 0.0.0.0, --port, "8000"]
    stop_grace_period: 15s
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, /opt/board/scripts/readyz.sh, "8000"]

  worker: &worker
    <<: *server
    command: [worker, --health-host, 0.0.0.0, --health-port, "8010"]
    healthcheck:
      <<: *health
      test: [CMD, /opt/board/scripts/probe.sh, /opt/board/scripts/worker-health.sh, "8010"]
    init: true

  # Celery's worker and its beat, in one process. Their queue is a topic.
  jobs: &jobs
    <<: *worker
    command: [jobs, --health-host, 0.0.0.0, --health-port, "8010"]

  # The same roles for web, which serves the pages. No other service gets the private keys, or the passwords for mail and S3.
  pages-keys:
    <<: *service
    entrypoint: [sh, -ec]
    command: [/opt/board/scripts/keys.sh]
    environment: *pages-environment

  pages-migrate:
    <<: *migrate
    environment: *pages-environment

  pages-server:
    <<: *server
    environment:
      <<: [*pages-environment, *mail]
      BOARD_CONTROL_URL: http://drills:8016
      BOARD_CONTROL_TOKEN_FILE: /data/run/control-token

  pages-worker:
    <<: *worker
    environment:
      <<: [*pages-environment, *mail]

  pages-jobs:
    <<: *jobs
    environment: *pages-environment

  # Prepares the cluster, as Kafka's administrator. Only root can write into a new volume.
  kafka-setup:
    <<: *service
    image: board${BOARD_NUMBER:-}/topics
    user: root
    entrypoint: [sh, -ec]
    environment:
      BOARD_COMMAND: docker compose run --rm board
      BOARD_PARTITIONS: ${BOARD_PARTITIONS:-}
      BOARD_RECOVER_PARTITIONS: ${BOARD_RECOVER_PARTITIONS:-}
    volumes: [admin-secrets:/secrets:ro]

  # Runs a command of ./board.
  command: &command
    <<: *service
    image: board${BOARD_NUMBER:-}/web
    init: true
    environment:
      <<: *pages-environment
      BOARD_IN_COMPOSE: "1"
      BOARD_COMMAND: docker compose run --rm board

  long-running-command:
    <<: [*command, *long-running]
