#!/bin/sh
# Waits until the storefront and the services respond, and then tells the user of Compose where the shop is.
# While it waits, it is silent: the services report what they are waiting for.
set -eu

# PAGE_ADDRESS is the published `port` or `host:port`.
case $PAGE_ADDRESS in
0.0.0.0:* | "[::]:"*) address=localhost:${PAGE_ADDRESS##*:} ;;
*:*) address=$PAGE_ADDRESS ;;
*) address=localhost:$PAGE_ADDRESS ;;
esac

# Compose starts this container last, but Docker ignores that order after a reboot.
# The pause comes first, because docker-compose 1.29 only now prints what the other containers have logged.
until sleep 2 && probe.sh 5000 /readyz orchestrator && probe.sh 80 /; do :; done >/dev/null 2>&1

cat <<END
The shop is ready: open ${SHOP_URL:-http://$address}
Back office: $BACK_OFFICE_URL/office/ (\`docker compose exec back_office python -m bookstore back-office link\` sets its password)
Lab: \`docker compose --profile lab up --no-deps lab\` starts it and prints its link
END
