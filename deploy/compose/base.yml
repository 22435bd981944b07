# What the services' containers in docker-compose.yml have in common, above all their environment.
# Most versions of Compose read this file again for every container that extends it, and expand every alias each time.
# So only one entry here has the environment, and none extends another (ADR 0155).

services:
  # By default a log is never rotated, and the logs share the disk with all data. Both Docker and Podman have this driver.
  logged: &logged
    logging:
      driver: json-file
      options: { max-size: 10m, max-file: "3" }

  # Of every container whose image is built here. To Docker, board/web means docker.io/board/web, which is not ours.
  ours: &ours
    <<: *logged
    pull_policy: never

  service:
    <<: *ours
    environment:
      # These four say who uses the board. Drills (failure experiments) are on only if it is a learner's own (ADR 0032).
      # Unless BOARD_CONSOLE says who reads the console, everybody does while this is a loopback address, and otherwise staff.
      BOARD_COMPOSE_ADDRESS: ${WEB_ADDRESS:-127.0.0.1}
      BOARD_MODE: ${BOARD_MODE:-}
      BOARD_PUBLIC_URL: ${BOARD_PUBLIC_URL:-}
      BOARD_PROXY: ${BOARD_PROXY:-}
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
      # Further names in the Host header. A service accepts this machine's, the containers' and those of the addresses above.
      ALLOWED_HOSTS: ${ALLOWED_HOSTS:-}
      BOARD_COMPARE_SECONDS: ${BOARD_COMPARE_SECONDS:-600}
      # Where this machine reaches the brokers. By this variable, the pages know to show commands for Docker Compose.
      BOARD_COMPOSE_BROKERS: "127.0.0.1:${BROKER_PORT:-${BOARD_NUMBER:-}9092},\
        127.0.0.1:${BROKER_2_PORT:-${BOARD_NUMBER:-}9093},\
        127.0.0.1:${BROKER_3_PORT:-${BOARD_NUMBER:-}9094}"
      # With our own brokers, idle consumers use long polls. board/broker means ours, whatever its tag is.
      BOARD_COMPOSE_BROKER_IMAGE: ${BROKER_IMAGE:-board/broker}
      BOARD_CONSOLE: ${BOARD_CONSOLE:-}
      BOARD_INCLUDE_GROUPS: ${BOARD_INCLUDE_GROUPS:-}
      BOARD_IGNORE_GROUPS: ${BOARD_IGNORE_GROUPS:-}
      # Where web finds the notes of backups and purges.
      BOARD_DATA: /data
      # The container `purge` makes the nightly backups, and web offers them.
      BOARD_BACKUPS: ${BOARD_BACKUPS:-}
      # What links begin with when there is no public address.
      BOARD_LOCAL_URL: http://127.0.0.1:${WEB_PORT:-${BOARD_NUMBER:-}8000}
      # Tells the cookies of a second board from those of the first on the same machine.
      BOARD_COOKIE_SUFFIX: ${BOARD_COOKIE_SUFFIX:-${BOARD_NUMBER:-}}
      BOARD_CACHE: ${BOARD_CACHE:-}
      BOARD_CHANGE_STREAMS: ${BOARD_CHANGE_STREAMS:-}
      BOARD_CORS_ORIGINS: ${BOARD_CORS_ORIGINS:-}
      BOARD_READING: ${BOARD_READING:-}
      BOARD_SIGN_UP: ${BOARD_SIGN_UP:-}
      BOARD_POSTING_LIMITS: ${BOARD_POSTING_LIMITS:-}
      BOARD_UPLOADS: ${BOARD_UPLOADS:-/data/uploads}
      BOARD_PICTURE_QUOTA_MB: ${BOARD_PICTURE_QUOTA_MB:-}
      BOARD_ZONE: ${BOARD_ZONE:-}
      LOG_LEVEL: ${LOG_LEVEL:-INFO}
      BOARD_DB_POOL_SIZE: ${BOARD_DB_POOL_SIZE:-}
      BOARD_SERVER_PROCESSES: ${BOARD_SERVER_PROCESSES:-}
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
