#!/bin/sh
# Waits until the storefront and the services respond, and then tells the user of Compose where the shop is.
set -eu

# PAGE_ADDRESS is the published `port` or `host:port`.
case $PAGE_ADDRESS in
127.0.0.1:* | 0.0.0.0:* | "[::]:"*) address=localhost:${PAGE_ADDRESS##*:} ;;
*:*) address=$PAGE_ADDRESS ;;
*) address=localhost:$PAGE_ADDRESS ;;
esac

is_ready() {
    probe.sh 5000 /readyz orchestrator && probe.sh 80 /
} >/dev/null 2>&1

# Prints the lab's link, or the reason why the lab is off. It fails while the file is empty or from an earlier start.
lab_line() {
    line=$(cat "$LAB_LINK_PATH" 2>/dev/null) && [ -n "$line" ] || return 1
    case $line in
    http://*)
        port_and_path=${line##*:}
        probe.sh "${port_and_path%%/*}" "/${port_and_path#*/}" lab >/dev/null 2>&1 || return 1
        echo "Lab, to watch an election: $line"
        ;;
    *) echo "$line" ;;
    esac
}

await_lab() {
    for _ in $(seq 20); do
        if lab_line; then return; fi
        sleep 1
    done
    echo 'The lab does not respond yet. `docker compose logs lab` shows its link when it does.' \
        'If its port is taken, set LAB_PORT in .env.'
}

failures=0
# The pause comes first, because docker-compose 1.29 only now prints what the other containers have logged.
until sleep 2 && is_ready; do
    failures=$((failures + 1))
    if [ "$failures" = 15 ]; then
        echo 'Waiting for the other services. `docker compose up` starts them all, and `docker compose logs` shows why they wait.'
    fi
done

echo "The shop is ready: open ${SHOP_URL:-http://$address}"
# A lab that is slow or down must not hold back the other lines.
is_lab_late=
[ -z "${LAB_LINK_PATH:-}" ] || lab_line || is_lab_late=yes
echo "Back office: $BACK_OFFICE_URL/office/" \
    '(`docker compose exec back_office python -m bookstore back-office link` sets its password)'
if [ "${LOG_FORMAT:-}" = json ]; then
    echo 'For shorter log lines, start with `LOG_FORMAT=text docker compose up`.'
fi
if [ -e "${MODEL_MISSING_PATH:-}" ]; then
    echo 'The build could not download the embedding model, so search matches only words until the shop has it.' \
        'The shop tries every minute: see `docker compose logs suggestions`.'
fi
[ -z "$is_lab_late" ] || await_lab
