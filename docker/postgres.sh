#!/bin/sh
# Initialises PostgreSQL's data directory on first start, and runs the server.
set -eu
files=/data/17
# PostgreSQL's own lock file relies on process ids, so it cannot detect a server in another container, and two servers
# would destroy the data. The server inherits this lock. The Kubernetes manifest holds /data/lock, hence the other name.
exec 9>>/data/server.lock
flock --nonblock --conflict-exit-code 100 9 || {
    case $? in
    100) echo "Another PostgreSQL server is using this volume, so this one does not start. Run only one." >&2 ;;
    *) echo "PostgreSQL does not start, because its volume cannot be locked. The line above says why." >&2 ;;
    esac
    exit 1
}
if [ ! -f "$files/PG_VERSION" ]; then
    rm -rf "$files.partial"
    initdb --pgdata="$files.partial" --username=bookstore --encoding=UTF8 --no-locale \
        --auth=scram-sha-256 --pwfile="$POSTGRES_PASSWORD_FILE" >/dev/null
    echo "host all all all scram-sha-256" >>"$files.partial/pg_hba.conf"
    mv "$files.partial" "$files"
fi
# Remove the previous container's lock file. If its pid has been reused, the server would refuse to start.
rm -f "$files/postmaster.pid"
exec postgres -D "$files" -c listen_addresses='*' -c unix_socket_directories= -c shared_buffers=32MB
