#!/usr/bin/env bash
# Recreates the containers one at a time with the current images and settings, while the shop keeps taking orders:
#
#   docker compose build && docker/rolling-upgrade.sh [service ...]
#
# Use the same environment as for `docker compose up`, including COMPOSE_PROJECT_NAME and COMPOSE_FILE. Each cluster's
# leader is replaced last. Each step waits until all nodes follow their leader, and fails after 5 minutes.
#
# This script must work with macOS's bash 3.2, where `set -u` treats an empty array as unset.
set -euo pipefail
cd "$(dirname "$0")/.."
timeout_s=300

if docker compose version >/dev/null 2>&1; then compose=(docker compose); else compose=(docker-compose); fi

# Reads the non-empty lines of standard input into the array named $1.
read_lines() {
    IFS=$'\n' read -r -d '' -a "$1" || true
}

label() {
    docker inspect --format "{{index .Config.Labels \"com.docker.compose.$2\"}}" "$1"
}

read_lines containers < <("${compose[@]}" ps --quiet)
[ ${#containers[@]} -gt 0 ] || { echo "No bookstore is running in this Compose project." >&2; exit 1; }
project=$(label "${containers[0]}" project)

# Prints the ids of all running containers, or of those of one service.
running() {
    docker ps --quiet --filter "label=com.docker.compose.project=$project" ${1:+--filter "label=com.docker.compose.service=$1"}
}

# Prints each component's status from the orchestrator's /readyz. Succeeds if all are ready and no node is missing.
all_ready() {
    docker exec "$(running orchestrator)" python -c '
import json, re, sys, urllib.error, urllib.request
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
try:
    response = opener.open("http://localhost:5000/readyz", timeout=8)
except urllib.error.HTTPError as error:
    response = error
parts = json.load(response)["components"]
for name, part in parts.items():
    print(name + ":", part["detail"])
degraded = [part for part in parts.values() if re.search(r"leads (\d+) of (?!\1 )\d+ nodes", part["detail"])]
sys.exit(bool(degraded) or not all(part["ready"] for part in parts.values()))
'
}

# Runs a container's health check immediately. An etcd member must also have a leader.
healthy() {
    local id check
    id=$(running "$1")
    read_lines check < <(docker inspect --format '{{range .Config.Healthcheck.Test}}{{println .}}{{end}}' "$id")
    [ ${#check[@]} -gt 1 ] || return
    docker exec "$id" "${check[@]:1}" >/dev/null 2>&1 || return
    [[ $1 != etcd_* ]] || docker exec "$id" etcd.sh etcdctl endpoint health
}

await() {
    local what=$1 deadline=$((SECONDS + timeout_s))
    shift
    until "$@" >/dev/null 2>&1; do
        if [ $SECONDS -gt $deadline ]; then
            echo "$what is not healthy after $timeout_s s; the upgrade has stopped." >&2
            all_ready >&2 || true
            exit 1
        fi
        sleep 0.5
    done
}

replace() {
    await "the bookstore" all_ready
    echo "$1"
    local old
    old=$(running "$1")
    docker stop "$old" >/dev/null
    docker rm --volumes "$old" >/dev/null
    local output
    output=$("${compose[@]}" up --detach --no-deps "$1" 2>&1) || { echo "$output" >&2; exit 1; }
    await "$1" healthy "$1"
}

# Prints the given services of one cluster, with the leader last.
leader_last() {
    local leader name
    leader=$(all_ready | sed -n 's/.*: \([^ ]*\) leads .*/\1/p' | grep -xF -f <(printf '%s\n' "$@") || true)
    for name; do
        [ "$name" = "$leader" ] || echo "$name"
    done
    echo "$leader"
}

# Skip the containers for setup, commands, monitoring, testing and load generation.
read_lines parts < <(for id in $(running); do label "$id" service; done \
    | grep -vxE "secrets|certificates|chaos|load|lab|grafana|operator|restore|(demonstration_)?backups" | sort -u)
[ ${#parts[@]} -gt 0 ] || { echo "No bookstore is running in this Compose project." >&2; exit 1; }
for name; do
    [[ " ${parts[*]} " = *" $name "* ]] || { echo "No part of the bookstore that runs is \"$name\"." >&2; exit 1; }
done
# Fail early if a running service is missing from the Compose configuration: it could not be restarted.
read_lines unknown < <(printf '%s\n' "${parts[@]}" | grep -vxF -f <("${compose[@]}" config --services) || true)
if [ ${#unknown[@]} -gt 0 ]; then
    echo "Compose does not know ${unknown[*]} now: set COMPOSE_FILE and COMPOSE_PROFILES as for \`up\`." >&2
    exit 1
fi
if [ $# -gt 0 ]; then wanted=("$@"); else wanted=("${parts[@]}"); fi
await "the bookstore" all_ready
# The new version may add secrets, and processes whose volumes need an owner and certificates.
for job in secrets certificates; do
    prepared=$("${compose[@]}" run --rm --no-deps -T "$job" 2>&1) || { echo "$prepared" >&2; exit 1; }
done
# The upgrade order, as service name patterns. Unlisted services, such as extra participants, go between the two lists.
first="authority postgres etcd_[0-9]+ db-node[0-9]+ order_queue_[0-9]+ order_executor_[0-9]+ payment-service"
last="fraud_detection suggestions transaction_verification orchestrator frontend back_office caddy"
others=$(printf '%s\n' "${wanted[@]}" | grep -vxE "$(echo "$first $last" | tr ' ' '|')" || true)
for pattern in $first $others $last; do
    read_lines members < <(printf '%s\n' "${wanted[@]}" | grep -xE "$pattern" || true)
    [ ${#members[@]} -gt 0 ] || continue
    [ ${#members[@]} -eq 1 ] || read_lines members < <(leader_last "${members[@]}")
    for member in "${members[@]}"; do
        replace "$member"
    done
done
await "the bookstore" all_ready
