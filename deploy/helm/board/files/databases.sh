# Gives each service a role, and a database that only this role may use. The variables PASSWORD_OF_<service> name the services.
# After the Secret has changed, PostgreSQL accepts the new password only once the kubelet has updated its file.
until PGCONNECT_TIMEOUT=10 psql --quiet --command ''; do
  [ $SECONDS -lt 600 ]
  sleep 2
done
for variable in "${!PASSWORD_OF_@}"; do
  name=${variable#PASSWORD_OF_}
  PASSWORD=${!variable} psql --quiet --set ON_ERROR_STOP=1 --set name="${name//_/-}" <<'SQL'
    \getenv password PASSWORD
    SELECT format('CREATE ROLE %I', :'name') WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'name') \gexec
    ALTER ROLE :"name" LOGIN PASSWORD :'password';
    SELECT format('CREATE DATABASE %1$I OWNER %1$I ENCODING UTF8 TEMPLATE template0', :'name')
      WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'name') \gexec
    REVOKE ALL ON DATABASE :"name" FROM PUBLIC;
SQL
done
