#!/bin/sh
# Runs a service, as in `reload.sh python -m payment`, and restarts it when its source changes (docker/dev.yaml).
# A service that exits, for example with a syntax error, stays down until the next change.
set -eu
if [ "${1:-} ${2:-}" != "python -m" ]; then
    exec "$@"
fi

package=${3%%.*}
case $package in
bookstore) watched="bookstore orchestrator payment utils" ;;
orchestrator | order_executor | order_queue | payment)
    # These services load the shop's extensions, unless its folder was deleted (utils/extensions.py).
    watched="$package utils"
    if [ -d bookstore/shop ]; then
        watched="$watched bookstore/shop"
    fi
    ;;
*) watched="$package utils" ;;
esac

# A mounted folder keeps the host's owner and modes.
unreadable=$(find $watched -name __pycache__ -prune -o -name '.*' -prune -o ! -readable -print -quit)
if [ -n "$unreadable" ]; then
    echo "The container's user cannot read $unreadable. See \"Development\" in docs/operate/containers.md." >&2
    exit 1
fi

# On WSL 2, watchfiles would poll, and miss a second save within a second. WSL's own disk sends notifications.
case $(stat -f -c %T utils) in
ext*) export WATCHFILES_FORCE_POLLING="${WATCHFILES_FORCE_POLLING:-false}" ;;
esac
# `make up` leaves private __pycache__ folders. A recursive watch fails at the first one, or with
# --ignore-permission-denied silently skips the remaining source. A list of folders misses only those created later.
if [ -n "$(find $watched -type d ! -perm -o=rx -print -quit 2>/dev/null)" ]; then
    watched="$(find $watched -name __pycache__ -prune -o -name '.*' -prune -o -type d -print) --non-recursive"
fi
exec python -m utils.runtime.reloading "python -m lab.supervisor $*" $watched
