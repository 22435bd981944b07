#!/bin/sh
# Fails if the project is another clone's board, or would be an empty board in place of this clone's (ADR 0155).
# With the argument `accept`, it makes the project this clone's board.
set -eu

numbered=board$BOARD_NUMBER
owner_file=/board/clone
project_file=/clone/projects/$numbered
accept="docker compose run --rm clone-check accept"
new_name="COMPOSE_PROJECT_NAME=board-$(date +%s)"
# $PWD is only where Compose was called. The kernel knows the clone's real path, within its file system.
clone=$(sed -n 's|^[^ ]* [^ ]* [^ ]* \([^ ]*\)/deploy /clone/deploy .*|\1|p' /proc/self/mountinfo | sed 's/\\040/ /g')

refuse() {
    printf '%s\n' "$@" >&2
    exit 1
}

is_named_after_a_path() {
    [ "${PROJECT#"$numbered"-in-}" != "$PROJECT" ]
}

# Releases up to 1.4 left no note in the clone, and a project that mounted their volumes would delete them at `down --volumes`.
# But they had no directory projects/, so a clone that is older than that directory has had one of them.
was_upgraded() {
    clone_made=$(stat -c %W /clone/deploy)
    projects_made=$(stat -c %W /clone/projects)
    if [ "$clone_made" = 0 ]; then # This file system does not tell when a directory was made.
        clone_made=$(find /clone/deploy -type f -printf '%Ts\n' | sort -n | head -n 1)
        projects_made=$(stat -c %Y /clone/projects/.gitignore)
    fi
    [ $((projects_made - clone_made)) -gt 10 ]
}

check_owner() {
    owner=$(cat "$owner_file")
    [ "$owner" = "$clone" ] || refuse \
        "The project $PROJECT is the board of the clone $owner, and this is $clone." \
        "If you have moved that clone here, run: $accept" \
        "Otherwise do not run 'down' here, and put a new name into this clone's .env: $new_name" \
        "If you have run 'up' or 'build' here, start the other clone with 'docker compose up --build --wait', to get its own code back."
}

check_for_earlier_board() {
    if [ -s "$project_file" ]; then
        earlier=$(cat "$project_file")
        [ "$earlier" = "$PROJECT" ] || refuse \
            "This clone's board is the project $earlier, but the current directory gives $PROJECT, which is empty." \
            "To keep the board wherever the clone is and Compose is called, put this line into .env: COMPOSE_PROJECT_NAME=$earlier" \
            "If you have moved the clone, then also run: $accept" \
            "If this is a copy that needs a board of its own, run that command without the line in .env."
    elif was_upgraded; then
        refuse \
            "This clone has had an earlier release, whose board is the project $numbered. The project $PROJECT is empty." \
            "If that board is this clone's, put this line into .env: COMPOSE_PROJECT_NAME=$numbered" \
            "If there is no such board, or it belongs to another clone, run: $accept"
    fi
}

# A board that is named after another directory would be deleted by any clone whose `down --volumes` is called from there.
check_directory() {
    own_ending=$(echo "${clone##*/}" | tr A-Z a-z | tr -cd a-z0-9_-)
    case $PROJECT in
        *"$own_ending" | "$numbered-in-an-unknown-directory") ;;
        *) refuse \
            "The project $PROJECT is named after the current directory (PWD), which is not the clone $clone." \
            "Call Compose in the clone's directory, or put a name into its .env: $new_name" ;;
    esac
}

write() {
    if [ ! -e "$2" ] || [ "$(cat "$2")" != "$1" ]; then
        echo "$1" >"$2.new" && sync "$2.new" && mv "$2.new" "$2"
    fi
}

case "$*" in
    accept) echo "The project $PROJECT is now the board of $clone." ;;
    "")
        if [ -e "$owner_file" ]; then
            check_owner
        elif is_named_after_a_path; then
            check_for_earlier_board
            check_directory
        fi
        ;;
    *) refuse "'$*' is not allowed; the only argument is 'accept'" ;;
esac
write "$clone" "$owner_file"
if is_named_after_a_path; then
    # A clone that containers cannot write to, as with user namespaces, must still start.
    write "$PROJECT" "$project_file" || echo "The project's name is not noted in deploy/compose/projects." >&2
fi
