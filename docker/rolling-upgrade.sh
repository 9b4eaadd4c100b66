#!/usr/bin/env bash
# Replaces the containers one at a time by new ones with the present images and settings, while orders continue:
#
#   docker compose build && docker/rolling-upgrade.sh [service ...]
#
# It takes the same environment as `docker compose up`, with COMPOSE_PROJECT_NAME and COMPOSE_FILE. The leader of each
# cluster comes last. Before each step, all nodes must follow their leader. If something is not healthy after 5 minutes, it
# stops with an error.
#
# It must work with bash 3.2, which macOS has. There, `set -u` takes an empty array for an unset variable.
set -euo pipefail
cd "$(dirname "$0")/.."
patience_s=300

if docker compose version >/dev/null 2>&1; then compose=(docker compose); else compose=(docker-compose); fi

# Reads the lines that are not empty into the array with this name.
read_lines() {
    IFS=$'\n' read -r -d '' -a "$1" || true
}

label() {
    docker inspect --format "{{index .Config.Labels \"com.docker.compose.$2\"}}" "$1"
}

read_lines containers < <("${compose[@]}" ps --quiet)
[ ${#containers[@]} -gt 0 ] || { echo "No bookstore of this project runs." >&2; exit 1; }
project=$(label "${containers[0]}" project)

# Prints the ids of all running containers, or of those of one service.
running() {
    docker ps --quiet --filter "label=com.docker.compose.project=$project" ${1:+--filter "label=com.docker.compose.service=$1"}
}

# Prints what /readyz of the orchestrator says about each part. Succeeds if all parts are ready and complete.
whole() {
    docker exec "$(running orchestrator)" python -c '
import json, re, sys, urllib.error, urllib.request
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
try:
    answer = opener.open("http://localhost:5000/readyz", timeout=8)
except urllib.error.HTTPError as error:
    answer = error
parts = json.load(answer)["components"]
for name, part in parts.items():
    print(name + ":", part["detail"])
some_follow = [part for part in parts.values() if re.search(r"leads (\d+) of (?!\1 )\d+ nodes", part["detail"])]
sys.exit(bool(some_follow) or not all(part["ready"] for part in parts.values()))
'
}

# Runs the health check of a container at once. The members of etcd must also have a leader.
healthy() {
    local id question
    id=$(running "$1")
    read_lines question < <(docker inspect --format '{{range .Config.Healthcheck.Test}}{{println .}}{{end}}' "$id")
    [ ${#question[@]} -gt 1 ] || return
    docker exec "$id" "${question[@]:1}" >/dev/null 2>&1 || return
    [[ $1 != etcd_* ]] || docker exec "$id" etcd.sh etcdctl endpoint health
}

await() {
    local what=$1 deadline=$((SECONDS + patience_s))
    shift
    until "$@" >/dev/null 2>&1; do
        if [ $SECONDS -gt $deadline ]; then
            echo "$what is not well after $patience_s s; nothing more is replaced." >&2
            whole >&2 || true
            exit 1
        fi
        sleep 0.5
    done
}

replace() {
    await "the bookstore" whole
    echo "$1"
    local old
    old=$(running "$1")
    docker stop "$old" >/dev/null
    docker rm --volumes "$old" >/dev/null
    local told
    told=$("${compose[@]}" up --detach --no-deps "$1" 2>&1) || { echo "$told" >&2; exit 1; }
    await "$1" healthy "$1"
}

# Prints the services of a cluster with its leader at the end.
leader_last() {
    local leader name
    leader=$(whole | sed -n 's/.*: \([^ ]*\) leads .*/\1/p' | grep -xF -f <(printf '%s\n' "$@") || true)
    for name; do
        [ "$name" = "$leader" ] || echo "$name"
    done
    echo "$leader"
}

# What only prepares, watches, tests or loads the bookstore is not replaced.
read_lines parts < <(for id in $(running); do label "$id" service; done \
    | grep -vxE "secrets|certificates|chaos|load|lab|grafana" | sort -u)
[ ${#parts[@]} -gt 0 ] || { echo "No bookstore of this project runs." >&2; exit 1; }
for name; do
    [[ " ${parts[*]} " = *" $name "* ]] || { echo "No part of the bookstore that runs is \"$name\"." >&2; exit 1; }
done
# Compose could not start these again.
read_lines unknown < <(printf '%s\n' "${parts[@]}" | grep -vxF -f <("${compose[@]}" config --services) || true)
if [ ${#unknown[@]} -gt 0 ]; then
    echo "Compose does not know ${unknown[*]} now: set COMPOSE_FILE and COMPOSE_PROFILES as for \`up\`." >&2
    exit 1
fi
if [ $# -gt 0 ]; then wanted=("$@"); else wanted=("${parts[@]}"); fi
await "the bookstore" whole
# The new version may have processes that the old one did not know. Their volumes need an owner and certificates.
prepared=$("${compose[@]}" run --rm --no-deps -T certificates 2>&1) || { echo "$prepared" >&2; exit 1; }
# Patterns of services, in order. All others, such as more participants of two-phase commit, come between the two lists.
first="authority postgres etcd_[0-9]+ db-node[0-9]+ order_queue_[0-9]+ order_executor_[0-9]+ payment-service"
last="fraud_detection suggestions transaction_verification orchestrator frontend"
others=$(printf '%s\n' "${wanted[@]}" | grep -vxE "$(echo "$first $last" | tr ' ' '|')" || true)
for pattern in $first $others $last; do
    read_lines members < <(printf '%s\n' "${wanted[@]}" | grep -xE "$pattern" || true)
    [ ${#members[@]} -gt 0 ] || continue
    [ ${#members[@]} -eq 1 ] || read_lines members < <(leader_last "${members[@]}")
    for member in "${members[@]}"; do
        replace "$member"
    done
done
await "the bookstore" whole
