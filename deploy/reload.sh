#!/bin/sh
# Starts the board under Docker Compose so that a saved file is live at once, as with `./board up --reload`:
#     sh deploy/reload.sh        turns the mode on
#     sh deploy/reload.sh off    turns it off
# It adds docker-compose.dev.yml to COMPOSE_FILE in .env, so every later `docker compose` command has the mode too (ADR 0156).
set -eu
cd "$(dirname "$0")/.."

# With the containerd image store, an attestation gives each build a new image id. Compose before 5.4 then replaces the brokers.
export BUILDX_NO_DEFAULT_ATTESTATIONS=1

MARK='# deploy/reload.sh'
OVERRIDE=docker-compose.override.yml
EMPTY_OVERRIDE='services: {}  # For your own changes. COMPOSE_FILE in .env names this file, so it must exist.'

fail() {
    echo "reload.sh: $1" >&2
    exit 1
}

refuse() {
    fail "$1, and debug pages show code and private data. Develop in another clone, with BOARD_NUMBER=2 in its .env"
}

# The services check this too, but only after Compose has replaced the containers of a board that people use.
require_own_board() {
    configuration=$(docker compose config)
    if echo "$configuration" | grep -Eiq '^ +BOARD_MODE: .*club'; then
        refuse "this is a club's board (BOARD_MODE)"
    fi
    if echo "$configuration" | grep -Eq '^ +BOARD_(PUBLIC_URL|PROXY): .*[[:alnum:]]'; then
        refuse "other machines can reach this board (BOARD_PUBLIC_URL or BOARD_PROXY)"
    fi
    ports=$(echo "$configuration" | grep -Ec '^[ -]+target: [0-9]+$' || true)
    loopback_ports=$(echo "$configuration" | grep -Ec '^[ -]+host_ip: .?(127\.|::1)' || true)
    if [ "$ports" != "$loopback_ports" ]; then
        refuse "other machines can reach a port of this board (WEB_ADDRESS, or ports in your override file)"
    fi
    # The running board may have been started with other settings.
    running=$(docker compose exec -T web env </dev/null 2>/dev/null || true)
    if echo "$running" | grep -Eiq '^BOARD_(MODE=.*club|PUBLIC_URL=.|PROXY=.)'; then
        refuse "the running board is public or a club's"
    fi
    if echo "$running" | grep '^BOARD_COMPOSE_ADDRESS=' | grep -Evq '=(127\.|\[?::1)'; then
        refuse "other machines can reach the running board"
    fi
    # Staff can choose the mode on a page. A new board has no database yet, and PostgreSQL would log an error for the query.
    docker compose up --build --wait --no-recreate postgres
    has_database="psql -U board -At -c 'SELECT datname FROM pg_database' postgres | grep -qx web"
    read_mode="psql -U board -At -c 'SELECT mode FROM site' web"
    mode=$(docker compose exec -T postgres sh -c "$has_database && $read_mode" </dev/null 2>/dev/null || true)
    if [ "$mode" = club ]; then
        refuse "staff have made this a club's board"
    fi
}

# Before Docker Engine 28, a machine on the same network segment can reach a port that is published on 127.0.0.1.
warn_about_old_engine() {
    version=$(docker version --format '{{.Server.Version}}' 2>/dev/null || true)
    major=${version%%[!0-9]*}
    if [ -n "$major" ] && [ "$major" -lt 28 ]; then
        echo "reload.sh: warning: with Docker Engine $version, machines on your local network may reach the debug pages, the console" \
            "and the brokers. Upgrade to version 28 or newer, or use only a network that you trust" >&2
    fi
}

# With COMPOSE_FILE, Compose does not look for an override file. So one is always named, and counts even if you write it later.
override_file() {
    for name in compose.override.yml compose.override.yaml $OVERRIDE docker-compose.override.yaml; do
        if [ -e "$name" ]; then
            echo "$name"
            return
        fi
    done
    echo "$EMPTY_OVERRIDE" >$OVERRIDE
    echo $OVERRIDE
}

remove_mode() {
    if [ -e .env ]; then
        own_lines=$(sed "\\|$MARK|d" .env)
        printf '%s\n' "$own_lines" >.env
    fi
    if [ -e $OVERRIDE ] && [ "$(cat $OVERRIDE)" = "$EMPTY_OVERRIDE" ]; then
        rm $OVERRIDE
    fi
}

# Compose itself expands ${COMPOSE_FILE}, to what an earlier line of .env has set. Its default separator differs on Windows.
add_mode() {
    cat >>.env <<END
BOARD_RELOAD=on $MARK
COMPOSE_PATH_SEPARATOR=: $MARK
COMPOSE_FILE=\${COMPOSE_FILE:-docker-compose.yml:$(override_file)}:docker-compose.dev.yml $MARK
END
}

if [ -n "${COMPOSE_FILE:-}${COMPOSE_ENV_FILES:-}" ]; then
    fail "COMPOSE_FILE or COMPOSE_ENV_FILES is set in this shell, and would win over .env; move your settings there, and unset it"
fi
case "$*" in
    "" | on)
        if grep -qsF "$MARK" .env; then
            override_file >/dev/null  # Compose fails if the empty one was deleted.
        fi
        warn_about_old_engine
        require_own_board
        remove_mode
        add_mode
        docker compose up --build --wait
        warn_about_old_engine  # Again, because the build's output has pushed it off the screen.
        echo "Saved files are live now. Tracebacks: docker compose logs -f. To end this mode: sh deploy/reload.sh off"
        ;;
    off)
        remove_mode
        docker compose up --build --wait
        ;;
    *)
        fail "'$*' is not allowed; use 'sh deploy/reload.sh' or 'sh deploy/reload.sh off'"
        ;;
esac
