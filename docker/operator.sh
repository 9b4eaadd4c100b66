#!/bin/sh
# Runs `bookstore` as the owner of the working directory, so that backups and exports belong to the host's user.
set -eu
export PYTHONPATH=/app LOGNAME=operator
exec setpriv --reuid="$(stat --format=%u .)" --regid="$(stat --format=%g .)" --clear-groups \
    --inh-caps=+dac_override --ambient-caps=+dac_override python -P -m bookstore --data-dir /shop "$@"
