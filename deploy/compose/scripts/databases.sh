#!/bin/sh
# Gives each service a database, a role that owns it and can open no other, and a random password: databases.sh SERVICE...
# It runs at every start, and gives that role any table that the superuser owns. It uses ALTER TABLE, which includes indexes and
# sequences, because REASSIGN OWNED does not work for the superuser.
set -e
umask 077

for name in "$@"; do
    file=/passwords/$name/pgpass
    if [ ! -s "$file" ]; then
        password=$(od -An -N24 -tx1 -w24 /dev/urandom | tr -d ' ')
        echo "*:*:*:$name:$password" >"$file"
    fi
    chown 1000 "$file"
    # After a power cut, Docker restarts the services, but does not run this script again.
    sync "$file" "${file%/*}"
    # The password is no argument, because `ps` shows those to every user of the host.
    ROLE_PASSWORD=$(cut -d: -f5 "$file") psql --quiet --set ON_ERROR_STOP=1 --set name="$name" <<'SQL'
        \getenv password ROLE_PASSWORD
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
