#!/bin/sh
# Restores a backup into the volumes below /shop, and gives them to the services' user.
set -eu
PYTHONPATH=/app python -P -m bookstore --data-dir /shop restore "$@"
for volume in /shop/*/; do
    [ "$volume" = /shop/secrets/ ] || chown --recursive bookstore: "$volume"
done
