# The board in containers: docker compose up --build --wait
# Then: docker compose run --rm board seed, or groups, drill NAME, verify, load, jobs, token NAME, staff NAME.
# A backup: docker compose run --rm -T board backup - > FILE; into a new project: docker compose run --rm -T restore - < FILE
# Three brokers, PostgreSQL, Valkey, and the services with a web and a worker process each, some with periodic jobs as well.
# Addresses as with ./board up.
# Every partition has a replica on each broker and two of them have to be in sync: the board goes on without any one broker.
# Other ports on this machine: BROKER_PORT, BROKER_2_PORT, BROKER_3_PORT, WEB_PORT, ARTICLE_PORT and so on; for the brokers' metrics
# BROKER_METRICS_PORT, BROKER_2_METRICS_PORT, BROKER_3_METRICS_PORT.
# The pages for other machines as well: WEB_ADDRESS=0.0.0.0. The console is then for staff alone.
# Behind a proxy on this machine (docs/Caddyfile): BOARD_PUBLIC_URL=https://board.example.org, best in the file .env.
# The link that creates its first staff account: docker compose run --rm board setup-link
# TLS, a user for each service, ACLs and a password for Valkey: BOARD_SECURE=on. It is remembered, and the default for a new public board.
# Several replicas of a service: see docker-compose.scale.yml.
# Apache Kafka as the brokers, and nothing else changed: BROKER_IMAGE=apache/kafka:4.3.1 docker compose up --build --wait

name: board

# Docker's default driver never rotates a log, and the logs share the disk with all data.
x-logging: &logging
  driver: local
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
  BOARD_COMPOSE_BROKERS: 127.0.0.1:${BROKER_PORT:-9092},127.0.0.1:${BROKER_2_PORT:-9093},127.0.0.1:${BROKER_3_PORT:-9094}
  # With our own brokers, idle consumers use long polls.
  BOARD_COMPOSE_BROKER_IMAGE: ${BROKER_IMAGE:-board/broker}
  BOARD_CONSOLE: ${BOARD_CONSOLE:-}
  # Where web finds the notes of backups and purges.
  BOARD_DATA: /data
  # What links begin with when there is no public address.
  BOARD_LOCAL_URL: http://127.0.0.1:${WEB_PORT:-8000}
  # Tells the cookies of a restored board from those of its original on the same machine.
  BOARD_COOKIE_SUFFIX: ${BOARD_COOKIE_SUFFIX:-}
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

# What a container waits for in another.
x-states:
  healthy: &healthy { condition: service_healthy }
  started: &started { condition: service_started }
  secrets: &secrets { secrets: { condition: service_healthy, restart: true } }
  completed: &completed { condition: service_completed_successfully }

# Each check costs the engine a new process. A long interval would slow the start down, and `start_interval` needs Docker 25.
# So a check that follows a success stays for an hour, and probes every two minutes until one fails. /dev/shm is empty whenever a
# container starts.
x-probe: &probe |-
  if [ -e /dev/shm/healthy ]; then
    rm /dev/shm/healthy
    for round in $$(seq 30); do sleep 120; timeout 5 "$$@" || exit 1; done
  fi
  timeout 5 "$$@" && : >/dev/shm/healthy

# A shell sends the request, because starting Python would cost several times as much.
x-readyz: &readyz |-
  exec 3<>/dev/tcp/127.0.0.1/$$1 && printf 'GET /readyz HTTP/1.0\r\nHost: localhost\r\n\r\n' >&3 && grep -q '^HTTP/1.. 200' <&3

x-health: &health
  interval: 3s
  timeout: 65m
  retries: 40
  start_period: 60s

# Every service is one image in several containers: what runs once before it, then its web process, worker and periodic jobs.
# All services wait for the keys, so none starts on half a restore.
x-keys: &keys
  <<: *ours
  entrypoint: [sh, -ec]
  command:
    - |
      [ ! -e /data/restore-unfinished ] || { echo "the restore has not finished; if it was interrupted, run it again"; false; }
      exec python3 manage.py keys

x-migrate: &migrate
  <<: *ours
  command: [migrate, --no-input]

x-web: &web
  <<: *ours
  command: [web, --host, 0.0.0.0, --port, "8000"]
  restart: unless-stopped
  stop_grace_period: 15s
  healthcheck:
    <<: *health
    test: [CMD, sh, -c, *probe, probe, bash, -c, *readyz, readyz, "8000"]

x-worker: &worker
  <<: *ours
  command: [worker, --health-host, 0.0.0.0, --health-port, "8010"]
  restart: unless-stopped
  stop_grace_period: 15s
  healthcheck:
    <<: *health
    test: [CMD, sh, -c, *probe, probe, bash, -c, *readyz, readyz, "8010"]

# Celery's worker and its beat, in one process. Their queue is a topic.
x-jobs: &jobs
  <<: *worker
  command: [jobs, --health-host, 0.0.0.0, --health-port, "8010"]

# Node 1, 2 and 3 differ in their names, in the port that this machine reaches them by, and in where their data is.
x-broker-environment: &broker-environment
  <<: *audience
  CLUSTER_ID: Ym9hcmQtZGVtby1jbHVzdA
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_LISTENERS: PLAINTEXT://:19092,EXTERNAL://:9092,CONTROLLER://:29093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@broker-1:29093,2@broker-2:29093,3@broker-3:29093
  KAFKA_LOG_DIRS: /var/lib/kafka/data
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"
  KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "3"
  KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "3"
  KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "2"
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
  BOARD_SECURE: ${BOARD_SECURE:-}
  # Of Apache Kafka, when that is the image.
  KAFKA_HEAP_OPTS: -Xmx512m

x-broker: &broker
  image: ${BROKER_IMAGE:-board/broker}
  extends: { file: docker-compose.pull.yml, service: "broker${BROKER_IMAGE:+-from-a-registry}" }
  logging: *logging
  # On a secured board that file makes every listener SASL_SSL. Kafka's images start with a script, ours with the program.
  # Our followers use long polls while the board is idle (ADR 0060).
  # The parent process lets drills kill and pause the broker. Where drills are off, it replaces itself with the broker.
  entrypoint: &broker-entrypoint
    - sh
    - -ec
    - |
      . /secrets/brokers/environment
      command -v tinykraft >/dev/null || for script in /etc/*/docker/run; do [ ! -x $$script ] || exec $$script; done
      [ $$# = 0 ] || exec tinykraft "$$@"
      export KAFKA_REPLICA_FETCH_WAIT_MAX_MS=$${KAFKA_REPLICA_FETCH_WAIT_MAX_MS:-8000}
      export KAFKA_METADATA_MAX_IDLE_INTERVAL_MS=$${KAFKA_METADATA_MAX_IDLE_INTERVAL_MS:-10000}
      parent=/opt/board/container_parent.py
      [ ! -e $$parent ] || exec python3 -IS $$parent $${PARENT_OPTIONS:-} tinykraft start --short-waits
      exec tinykraft start --short-waits
    - broker
  depends_on: *secrets
  restart: unless-stopped
  stop_grace_period: 15s
  healthcheck:
    <<: *health
    test: [CMD, sh, -c, *probe, probe, bash, -c, "</dev/tcp/127.0.0.1/19092"]

services:
  broker-1:
    <<: *broker
    hostname: broker-1
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: "1"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-1:19092,EXTERNAL://127.0.0.1:${BROKER_PORT:-9092}
    volumes: [broker-1:/var/lib/kafka/data, brokers-secrets:/secrets/brokers:ro, drill-key:/drill-key:ro]
    ports: ["127.0.0.1:${BROKER_PORT:-9092}:9092", "127.0.0.1:${BROKER_METRICS_PORT:-9404}:9404"]

  broker-2:
    <<: *broker
    hostname: broker-2
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: "2"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-2:19092,EXTERNAL://127.0.0.1:${BROKER_2_PORT:-9093}
    volumes: [broker-2:/var/lib/kafka/data, brokers-secrets:/secrets/brokers:ro, drill-key:/drill-key:ro]
    ports: ["127.0.0.1:${BROKER_2_PORT:-9093}:9092", "127.0.0.1:${BROKER_2_METRICS_PORT:-9405}:9404"]

  broker-3:
    <<: *broker
    hostname: broker-3
    environment:
      <<: *broker-environment
      KAFKA_NODE_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-3:19092,EXTERNAL://127.0.0.1:${BROKER_3_PORT:-9094}
    volumes: [broker-3:/var/lib/kafka/data, brokers-secrets:/secrets/brokers:ro, drill-key:/drill-key:ro]
    ports: ["127.0.0.1:${BROKER_3_PORT:-9094}:9092", "127.0.0.1:${BROKER_3_METRICS_PORT:-9406}:9404"]

  # The broker that the drill new-broker adds and removes again. At all other times this container runs no broker.
  broker-4:
    <<: *ours
    image: board/broker
    hostname: broker-4
    entrypoint: *broker-entrypoint
    command: []
    environment:
      <<: *broker-environment
      PARENT_OPTIONS: --on-demand
      KAFKA_NODE_ID: "4"
      KAFKA_PROCESS_ROLES: broker
      KAFKA_LISTENERS: PLAINTEXT://:19092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-4:19092
      KAFKA_LOG_DIRS: /var/lib/kafka/data/log
    volumes: [broker-4:/var/lib/kafka/data, brokers-secrets:/secrets/brokers:ro, drill-key:/drill-key:ro]
    depends_on: *secrets
    init: true
    restart: unless-stopped
    stop_grace_period: 15s
    healthcheck:
      <<: *health
      test: [CMD, sh, -c, *probe, probe, test, -w, /var/lib/kafka/data]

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
    healthcheck:
      <<: *health
      test: [CMD, sh, -c, *probe, probe, pg_isready, --host, 127.0.0.1, --username, board, --dbname, postgres]

  valkey:
    <<: *ours
    build: { context: ., target: valkey, tags: ["board/valkey:1.0.0"] }
    image: board/valkey
    restart: unless-stopped
    command: [valkey-server, /secrets/valkey.conf, --appendonly, "yes", --appendfsync, everysec, --maxmemory, "${BOARD_VALKEY_MAXMEMORY:-1gb}", --maxmemory-policy, noeviction, --save, "", --hz, "2", --protected-mode, "no"]
    environment: { BOARD_SECURE: "${BOARD_SECURE:-}" }
    volumes: [valkey:/data, valkey-secrets:/secrets:ro]
    depends_on: *secrets
    healthcheck:
      <<: *health
      test: [CMD, sh, -c, *probe, probe, valkey-cli, ping]

  # Runs a program of examples/, as you have saved it: docker compose run --rm example read_articles.py
  example:
    <<: *ours
    image: board/web
    profiles: [commands]
    working_dir: /examples
    entrypoint: [python3]
    command: [read_articles.py]
    init: true
    environment: { KAFKA_BOOTSTRAP_SERVERS: "broker-1:19092,broker-2:19092,broker-3:19092" }
    volumes: [./examples:/examples:ro]

  # Kafka's command line tools, for either kind of broker:
  #   docker compose run --rm kafka kafka-topics.sh --bootstrap-server broker-1:19092 --list
  # It depends on nothing, so it starts no broker that a lesson has killed. It logs in as the administrator unless a file is given.
  kafka:
    <<: *ours
    image: board/broker
    profiles: [commands]
    entrypoint:
      - bash
      - -ec
      - |
        PATH=/opt/kafka/bin:$$PATH
        [[ "$$*" != *\ --@(command-|producer.|consumer.)config* ]] || exec "$$@"
        for word; do
          [[ $$word != --bootstrap-* ]] || words+=(--command-config /secrets/client.properties)
          words+=("$$word")
        done
        exec "$${words[@]}"
      - kafka
    command: [ls, /opt/kafka/bin]
    init: true
    volumes: [admin-secrets:/secrets:ro]

  # Below: written by `./board compose` from the table [tool.board] of each service's pyproject.toml.

  secrets:
    <<: *ours
    build: { context: ., target: code }
    image: board/secrets
    entrypoint: [sh, -ec]
    command:
      - |
        rm -f /tmp/written
        python3 -m board_cli.compose.security start
        touch /tmp/written
        while sleep 86400; do python3 -m board_cli.compose.security renew || true; done
    init: true
    restart: unless-stopped
    environment:
      BOARD_SECURE: ${BOARD_SECURE:-}
      BOARD_PUBLIC_URL: ${BOARD_PUBLIC_URL:-}
    volumes: [private-keys:/keys/private, broker-1:/brokers/broker-1:ro, authority-secrets:/secrets/authority, brokers-secrets:/secrets/brokers, valkey-secrets:/secrets/valkey, admin-secrets:/secrets/admin, web-client:/secrets/services/web, article-client:/secrets/services/article, comment-client:/secrets/services/comment, popular-client:/secrets/services/popular, read-view-client:/secrets/services/read-view, search-client:/secrets/services/search, notification-client:/secrets/services/notification]
    healthcheck:
      <<: *health
      test: [CMD, sh, -c, *probe, probe, test, -e, /tmp/written]

  acls:
    <<: *ours
    image: board/secrets
    entrypoint: [sh, -ec]
    command:
      - |
        [ ! -s $$BOARD_KAFKA_CONFIG ] || python3 -m board_cli.compose.security acls
        [ -z "$$BOARD_PARTITIONS$$BOARD_RECOVER_PARTITIONS" ] || python3 -m board_cli.compose.partitions
    environment:
      <<: *service-environment
      BOARD_PARTITIONS: ${BOARD_PARTITIONS:-}
      BOARD_RECOVER_PARTITIONS: ${BOARD_RECOVER_PARTITIONS:-}
    volumes: [admin-secrets:/secrets:ro]
    depends_on: { secrets: *healthy, broker-1: *healthy, broker-2: *healthy, broker-3: *healthy }

  topics:
    <<: *ours
    build: { context: ., target: broker, tags: ["board/broker:1.0.0"] }
    image: board/broker
    volumes: [admin-secrets:/secrets:ro]
    depends_on: { broker-1: *healthy, broker-2: *healthy, broker-3: *healthy, acls: *completed }
    entrypoint: [sh, -ec]
    command:
      - |
        tries=0
        cluster="--bootstrap-server broker-1:19092,broker-2:19092,broker-3:19092 --command-config /secrets/client.properties"
        topics() {
          tinykraft topics $$cluster "$$@"
        }
        attempt() {
          until "$$@"; do
            tries=$$((tries + 1))
            [ $$tries -lt 30 ]
            sleep 1
          done
        }
        create() {
          attempt topics --create --if-not-exists --replication-factor 3 "$$@"
        }
        keeps_events() {
          topics --describe --topic $$1 | grep --quiet retention.ms=-1 ||
            { echo "$$1 was there before and loses old events, but pages are made of all: set its retention.ms=-1"; false; }
        }
        for topic in user-topic article-topic comment-topic; do
          create --topic $$topic --partitions 3 --config retention.ms=-1
          attempt keeps_events $$topic
          for group in popular read-view search notification; do
            create --topic $$topic.$$group.dlt --partitions 3 --config retention.ms=-1
          done
        done
        features() {
          tinykraft features $$cluster "$$@"
        }
        for wanted in transaction.version=2 group.version=1 share.version=1; do
          for try in 1 2 3 4 5; do
            features describe | grep --quiet "^Feature: $${wanted%=*} .* FinalizedVersionLevel: $${wanted#*=} " && break
            features upgrade --feature $$wanted && break
            sleep 1
          done
        done
        features describe | grep --quiet "^Feature: share.version .* FinalizedVersionLevel: [1-9]" || for topic in popular-jobs read-view-jobs; do
          create --topic $$topic --partitions 1 --config retention.ms=86400000
        done

  databases:
    image: postgres:17
    logging: *logging
    environment: { PGHOST: /run/postgresql, PGUSER: board, PGDATABASE: postgres }
    volumes: [postgres-socket:/run/postgresql, web-password:/passwords/web, article-password:/passwords/article, comment-password:/passwords/comment, search-password:/passwords/search, notification-password:/passwords/notification]
    depends_on: { postgres: *healthy }
    entrypoint: [sh, -ec]
    command:
      - |
        umask 077
        for name in web article comment search notification; do
          file=/passwords/$$name/pgpass
          [ -s $$file ] || echo "*:*:*:$$name:$$(od -An -N24 -tx1 -w24 /dev/urandom | tr -d ' ')" >$$file
          chown 1000 $$file
          psql --quiet --set ON_ERROR_STOP=1 --set name=$$name --set password="$$(cut -d: -f5 $$file)" <<'SQL'
            SELECT format('CREATE ROLE %I', :'name') WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'name') \gexec
            ALTER ROLE :"name" LOGIN PASSWORD :'password';
            SELECT format('CREATE DATABASE %I ENCODING UTF8 TEMPLATE template0', :'name')
              WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'name') \gexec
            ALTER DATABASE :"name" OWNER TO :"name";
            \connect :name
            SELECT format('ALTER TABLE %I OWNER TO %I', tablename, :'name') FROM pg_tables
              WHERE schemaname = 'public' AND tableowner <> :'name' \gexec
        SQL
        done
        psql --quiet --set ON_ERROR_STOP=1 <<'SQL'
          SELECT format('REVOKE ALL ON DATABASE %I FROM PUBLIC', datname) FROM pg_database \gexec
          ALTER ROLE board PASSWORD NULL;
        SQL

  web-keys:
    <<: *keys
    build: { context: ., target: service, args: { MEMBER: web }, tags: ["board/web:1.0.0"] }
    image: board/web
    environment: &web-environment
      <<: [*service-environment, *private-keys, *s3]
      DATABASE_URL: postgresql://web@postgres:5432/web
      PGPASSFILE: /passwords/web/pgpass
    volumes: [public-keys:/keys/public, private-keys:/keys/private, web-client:/secrets:ro, web-password:/passwords/web:ro, data:/data, ledger:/data/ledger]
    depends_on: { secrets: *healthy }

  web-migrate:
    <<: *migrate
    image: board/web
    environment: *web-environment
    volumes: [public-keys:/keys/public, private-keys:/keys/private, web-client:/secrets:ro, web-password:/passwords/web:ro]
    depends_on: { web-keys: *completed, secrets: *healthy, databases: *completed }

  web:
    <<: *web
    image: board/web
    environment:
      <<: [*web-environment, *mail, *control]
    volumes: [public-keys:/keys/public, private-keys:/keys/private, web-client:/secrets:ro, web-password:/passwords/web:ro, data:/data]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, web-migrate: *completed }
    ports: ["${WEB_ADDRESS:-127.0.0.1}:${WEB_PORT:-8000}:8000"]

  web-worker:
    <<: *worker
    image: board/web
    environment:
      <<: [*web-environment, *mail]
    volumes: [public-keys:/keys/public, private-keys:/keys/private, web-client:/secrets:ro, web-password:/passwords/web:ro, data:/data]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, web-migrate: *completed }

  article-migrate:
    <<: *migrate
    build: { context: ., target: service, args: { MEMBER: article }, tags: ["board/article:1.0.0"] }
    image: board/article
    environment: &article-environment
      <<: *service-environment
      DATABASE_URL: postgresql://article@postgres:5432/article
      PGPASSFILE: /passwords/article/pgpass
    volumes: [public-keys:/keys/public:ro, article-client:/secrets:ro, article-password:/passwords/article:ro]
    depends_on: { secrets: *healthy, databases: *completed }

  article:
    <<: *web
    image: board/article
    environment: *article-environment
    volumes: [public-keys:/keys/public:ro, article-client:/secrets:ro, article-password:/passwords/article:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, article-migrate: *completed }
    ports: ["127.0.0.1:${ARTICLE_PORT:-8001}:8000"]

  article-worker:
    <<: *worker
    image: board/article
    environment: *article-environment
    volumes: [public-keys:/keys/public:ro, article-client:/secrets:ro, article-password:/passwords/article:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, article-migrate: *completed }

  comment-migrate:
    <<: *migrate
    build: { context: ., target: service, args: { MEMBER: comment }, tags: ["board/comment:1.0.0"] }
    image: board/comment
    environment: &comment-environment
      <<: *service-environment
      DATABASE_URL: postgresql://comment@postgres:5432/comment
      PGPASSFILE: /passwords/comment/pgpass
    volumes: [public-keys:/keys/public:ro, comment-client:/secrets:ro, comment-password:/passwords/comment:ro]
    depends_on: { secrets: *healthy, databases: *completed }

  comment:
    <<: *web
    image: board/comment
    environment: *comment-environment
    volumes: [public-keys:/keys/public:ro, comment-client:/secrets:ro, comment-password:/passwords/comment:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, comment-migrate: *completed }
    ports: ["127.0.0.1:${COMMENT_PORT:-8002}:8000"]

  comment-worker:
    <<: *worker
    image: board/comment
    environment: *comment-environment
    volumes: [public-keys:/keys/public:ro, comment-client:/secrets:ro, comment-password:/passwords/comment:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, comment-migrate: *completed }

  popular:
    <<: *web
    build: { context: ., target: service, args: { MEMBER: popular }, tags: ["board/popular:1.0.0"] }
    image: board/popular
    environment: &popular-environment
      <<: *service-environment
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    volumes: [public-keys:/keys/public:ro, popular-client:/secrets:ro, drill-key:/drill-key:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy }
    ports: ["127.0.0.1:${POPULAR_PORT:-8003}:8000"]

  popular-worker:
    <<: *worker
    image: board/popular
    environment: *popular-environment
    entrypoint: [python3, -IS, /opt/board/container_parent.py, python3, manage.py]
    volumes: [public-keys:/keys/public:ro, popular-client:/secrets:ro, drill-key:/drill-key:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, popular: *started }

  popular-jobs:
    <<: *jobs
    image: board/popular
    environment: *popular-environment
    volumes: [public-keys:/keys/public:ro, popular-client:/secrets:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, popular: *started, republish: *completed }

  read-view:
    <<: *web
    build: { context: ., target: service, args: { MEMBER: read-view }, tags: ["board/read-view:1.0.0"] }
    image: board/read-view
    environment: &read-view-environment
      <<: *service-environment
    volumes: [public-keys:/keys/public:ro, read-view-client:/secrets:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy }
    ports: ["127.0.0.1:${READ_VIEW_PORT:-8004}:8000"]

  read-view-worker:
    <<: *worker
    image: board/read-view
    environment: *read-view-environment
    volumes: [public-keys:/keys/public:ro, read-view-client:/secrets:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, read-view: *started }

  read-view-jobs:
    <<: *jobs
    image: board/read-view
    environment: *read-view-environment
    volumes: [public-keys:/keys/public:ro, read-view-client:/secrets:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, read-view: *started, republish: *completed }

  search-migrate:
    <<: *migrate
    build: { context: ., target: service, args: { MEMBER: search }, tags: ["board/search:1.0.0"] }
    image: board/search
    environment: &search-environment
      <<: *service-environment
      DATABASE_URL: postgresql://search@postgres:5432/search
      PGPASSFILE: /passwords/search/pgpass
    volumes: [public-keys:/keys/public:ro, search-client:/secrets:ro, search-password:/passwords/search:ro]
    depends_on: { secrets: *healthy, databases: *completed }

  search:
    <<: *web
    image: board/search
    environment: *search-environment
    volumes: [public-keys:/keys/public:ro, search-client:/secrets:ro, search-password:/passwords/search:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, search-migrate: *completed }
    ports: ["127.0.0.1:${SEARCH_PORT:-8005}:8000"]

  search-worker:
    <<: *worker
    image: board/search
    environment: *search-environment
    volumes: [public-keys:/keys/public:ro, search-client:/secrets:ro, search-password:/passwords/search:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, search-migrate: *completed }

  notification-migrate:
    <<: *migrate
    build: { context: ., target: service, args: { MEMBER: notification }, tags: ["board/notification:1.0.0"] }
    image: board/notification
    environment: &notification-environment
      <<: *service-environment
      DATABASE_URL: postgresql://notification@postgres:5432/notification
      PGPASSFILE: /passwords/notification/pgpass
    volumes: [public-keys:/keys/public:ro, notification-client:/secrets:ro, notification-password:/passwords/notification:ro]
    depends_on: { secrets: *healthy, databases: *completed }

  notification:
    <<: *web
    image: board/notification
    environment: *notification-environment
    volumes: [public-keys:/keys/public:ro, notification-client:/secrets:ro, notification-password:/passwords/notification:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, notification-migrate: *completed }
    ports: ["127.0.0.1:${NOTIFICATION_PORT:-8007}:8000"]

  notification-worker:
    <<: *worker
    image: board/notification
    environment: *notification-environment
    volumes: [public-keys:/keys/public:ro, notification-client:/secrets:ro, notification-password:/passwords/notification:ro]
    depends_on: { web-keys: *completed, topics: *completed, valkey: *healthy, notification-migrate: *completed }

  board:
    <<: *ours
    image: board/web
    profiles: [commands]
    entrypoint: [python3, -m, board_cli]
    command: [--help]
    init: true
    environment: &commands-environment
      <<: [*service-environment, *private-keys, *s3]
      BOARD_IN_COMPOSE: "1"
      BOARD_COMMAND: docker compose run --rm board
    volumes: &commands-volumes
      [data:/data, ledger:/data/ledger, public-keys:/keys/public:ro, private-keys:/keys/private:ro,
       admin-secrets:/secrets:ro, drill-key:/drill-key, broker-1:/brokers/broker-1:ro, broker-2:/brokers/broker-2:ro, broker-3:/brokers/broker-3:ro, broker-4:/brokers/broker-4, web-password:/passwords/web:ro, article-password:/passwords/article:ro, comment-password:/passwords/comment:ro, search-password:/passwords/search:ro, notification-password:/passwords/notification:ro]

  restore:
    <<: *ours
    image: board/web
    profiles: [commands]
    entrypoint: [python3, -m, board_cli, restore]
    command: ["-"]
    init: true
    environment: *commands-environment
    volumes: [data:/data, public-keys:/keys/public, private-keys:/keys/private, web-password:/passwords/web:ro, article-password:/passwords/article:ro, comment-password:/passwords/comment:ro, search-password:/passwords/search:ro, notification-password:/passwords/notification:ro]
    depends_on: { databases: *completed }

  republish:
    <<: *ours
    image: board/web
    entrypoint: [sh, -ec]
    command:
      - |
        [ -e /data/republish-pending ] || exit 0
        python3 -m board_cli republish
        rm -f /data/republish-pending
    init: true
    environment: *commands-environment
    volumes: [data:/data, public-keys:/keys/public:ro, private-keys:/keys/private:ro, admin-secrets:/secrets:ro, web-password:/passwords/web:ro, article-password:/passwords/article:ro, comment-password:/passwords/comment:ro, search-password:/passwords/search:ro, notification-password:/passwords/notification:ro]
    depends_on: { web: *started, web-worker: *started, article: *started, article-worker: *started, comment: *started, comment-worker: *started, popular: *started, popular-worker: *started, read-view: *started, read-view-worker: *started, search: *started, search-worker: *started, notification: *started, notification-worker: *started }

  purge:
    <<: *ours
    image: board/web
    entrypoint: [python3, -m, board_cli, purge]
    command: [--watch]
    init: true
    restart: unless-stopped
    environment:
      <<: *commands-environment
      BOARD_PURGE_SECONDS: ${BOARD_PURGE_SECONDS:-}
      BOARD_PURGE_LOCK_SECONDS: ${BOARD_PURGE_LOCK_SECONDS:-}
    volumes: *commands-volumes
    depends_on: { republish: *completed }
    healthcheck:
      <<: *health
      test: [CMD, sh, -c, *probe, probe, test, -s, /data/purge/schedule.json]

  drills:
    <<: *ours
    image: board/web
    entrypoint: [python3, -m, board_cli.supervisor.compose_control]
    command: []
    init: true
    restart: unless-stopped
    environment: *commands-environment
    volumes: *commands-volumes
    depends_on: { republish: *completed, broker-4: *started }
    healthcheck:
      <<: *health
      test: [CMD, sh, -c, *probe, probe, test, -e, /dev/shm/ready]

volumes:
  web-password:
  article-password:
  comment-password:
  search-password:
  notification-password:
  authority-secrets:
  brokers-secrets:
  valkey-secrets:
  admin-secrets:
  web-client:
  article-client:
  comment-client:
  popular-client:
  read-view-client:
  search-client:
  notification-client:
  # Above: written by `./board compose`.
  broker-1:
  broker-2:
  broker-3:
  broker-4:
  # The digest of the running drill's key, which the parent processes check.
  drill-key:
  public-keys:
  private-keys:
  postgres:
  postgres-socket:
  valkey:
  # The commands' data directory: uploads, and how far a restore has come.
  data:
  # What `load` was promised, for `verify`.
  ledger:
