#!/bin/sh
# Issues a certificate for each process, into volumes that belong to the user of the services.
set -eu
chown bookstore /granted/*
issued=$(setpriv --reuid=bookstore --regid="$(id --group bookstore)" --clear-groups python -m utils.identity issue)
[ -z "$issued" ] || echo "New certificates: $(echo "$issued" | wc -l)."
