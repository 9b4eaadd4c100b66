#!/usr/bin/env bash
# Recreates the containers one at a time with the current images and settings, while the shop keeps taking orders:
#
#   docker compose build && docker/rolling-upgrade.sh [service ...]
#
# Use the same environment as for `docker compose up`, including COMPOSE_PROJECT_NAME and COMPOSE_FILE. A node that is
# already down is replaced first, and a working one only while its peers keep up: deploy/next_node.py has the rules.
# A wait fails after 5 minutes, and prints its cause.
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

# Lists the project's containers with these options of `docker ps`. Those that keep restarting count as running.
list() {
    docker ps --filter "label=com.docker.compose.project=$project" --filter label=com.docker.compose.oneoff=False "$@"
}

container() {
    list --all --quiet --filter "label=com.docker.compose.service=$1"
}

services() {
    local id
    for id in $(list --quiet "$@"); do label "$id" service; done
}

# Runs a container's health check immediately.
healthy() {
    local id check
    id=$(container "$1")
    read_lines check < <(docker inspect --format '{{range .Config.Healthcheck.Test}}{{println .}}{{end}}' "$id")
    [ ${#check[@]} -gt 1 ] || return
    docker exec "$id" "${check[@]:1}"
}

# Repeats a command until it succeeds, and leaves what it printed in $output.
await() {
    local what=$1 deadline=$((SECONDS + timeout_s))
    shift
    until output=$("$@" 2>&1); do
        if [ $SECONDS -gt $deadline ]; then
            echo "$what is not healthy after $timeout_s s; the upgrade has stopped." >&2
            echo "$output" >&2
            echo "Remove the cause, and run the same command again." >&2
            exit 1
        fi
        sleep 0.5
    done
}

replace() {
    echo "$1"
    local old output
    old=$(container "$1")
    docker stop "$old" >/dev/null
    docker rm --volumes "$old" >/dev/null
    output=$("${compose[@]}" up --detach --no-deps "$1" 2>&1) || { echo "$output" >&2; exit 1; }
}

# `next_node NODES OLD` prints "next=" and the node among OLD that may stop now, or fails with the reason why none may.
# Both arguments are lists of service names. If OLD is empty, it succeeds once the cluster is whole.
next_node() {
    local name variable unhealthy=
    for name in $1; do
        healthy "$name" >/dev/null 2>&1 || unhealthy="$unhealthy $name"
    done
    case $1 in
        etcd_*) next_etcd_member "$1" "$2" "$unhealthy"; return ;;
        db-node*) variable=DB_NODES ;;
        order_queue_*) variable=ORDER_QUEUE ;;
        order_executor_*) variable=ORDER_EXECUTOR ;;
    esac
    # This needs a container of its own, because any of the shop's may be the broken one.
    "${compose[@]}" run --rm --no-deps -T --workdir /app --entrypoint python operator \
        -m deploy.next_node "$variable" --nodes $1 --old $2 --unhealthy $unhealthy </dev/null
}

# A member's health check shows only that its process runs. etcdctl shows that it is part of a quorum.
next_etcd_member() {
    local name faulty=
    for name in $2; do
        [[ "$3 " != *" $name "* ]] || { echo "next=$name"; return; }
    done
    for name in $(grep -xE 'etcd_[0-9]+' <<<"$known"); do
        docker exec "$(container "$name")" etcd.sh etcdctl endpoint health >/dev/null 2>&1 || faulty="$faulty $name"
    done
    for name in $2; do
        if [ -z "$faulty" ] || [ "$faulty" = " $name" ]; then echo "next=$name"; return; fi
    done
    [ -z "$faulty" ] || { echo "These members are not part of a quorum:$faulty"; return 1; }
}

# `replace_cluster NODES OLD`. A new node cannot be awaited by itself, because it has no leader while its peers are down.
replace_cluster() {
    local old=$2 name
    while await "The cluster of ${1//$'\n'/, }" next_node "$1" "$old" && [ -n "$old" ]; do
        name=$(sed -n 's/^next=//p' <<<"$output")
        replace "$name"
        old=$(grep -vxF "$name" <<<"$old" || true)
    done
}

known=$("${compose[@]}" config --services)
nodes="(etcd_|db-node|order_queue_|order_executor_)[0-9]+"
# A stopped node is replaced too, because its peers could not stop without it. One whose address is in no setting is left
# over from another variant.
addressed=$("${compose[@]}" config | grep -oE "$nodes:[0-9]" | cut -d : -f 1)
stopped=$(services --filter status=exited --filter status=created | grep -xF "$addressed" || true)
# Skip the containers for setup, commands, monitoring, testing and load generation.
read_lines parts < <({ services; echo "$stopped"; } \
    | grep -vxE "secrets|certificates|chaos|load|lab|grafana|operator|restore|(demonstration_)?backups" | sort -u)
[ ${#parts[@]} -gt 0 ] || { echo "No bookstore is running in this Compose project." >&2; exit 1; }
for name; do
    [[ " ${parts[*]} " = *" $name "* ]] || { echo "No part of the bookstore that runs is \"$name\"." >&2; exit 1; }
done
# Fail early if a running service is missing from the Compose configuration: it could not be restarted.
read_lines unknown < <(printf '%s\n' "${parts[@]}" | grep -vxF "$known" || true)
if [ ${#unknown[@]} -gt 0 ]; then
    echo "Compose does not know ${unknown[*]} now: set COMPOSE_FILE and COMPOSE_PROFILES as for \`up\`." >&2
    exit 1
fi
if [ $# -gt 0 ]; then wanted=("$@"); else wanted=("${parts[@]}"); fi
# The new version may add secrets, and processes whose volumes need an owner and certificates.
for job in secrets certificates; do
    prepared=$("${compose[@]}" run --rm --no-deps -T "$job" 2>&1) || { echo "$prepared" >&2; exit 1; }
done
# Any order is safe. A service precedes its callers, because they cannot become healthy while it is broken.
# Unlisted services, such as extra participants, go between these two lists of patterns.
first="authority postgres etcd_[0-9]+ db-node[0-9]+ order_queue_[0-9]+ order_executor_[0-9]+ payment-service"
last="fraud_detection suggestions transaction_verification orchestrator frontend back_office caddy"
others=$(printf '%s\n' "${wanted[@]}" | grep -vxE "$(echo "$first $last" | tr ' ' '|')" || true)
for pattern in $first $others $last; do
    members=$(printf '%s\n' "${wanted[@]}" | grep -xE "$pattern" | sort -u) || continue
    if grep -qxE "$nodes" <<<"$members"; then
        replace_cluster "$(printf '%s\n' "${parts[@]}" | grep -xE "$pattern")" "$members"
    else
        replace "$members"
        await "$members" healthy "$members"
    fi
done
# The orchestrator is healthy only if the services that it calls are.
await "the bookstore" healthy orchestrator
echo "If this was a new release, run \`bookstore upgrade finish\` once you no longer need to go back:"
echo "  ${compose[*]} run --rm operator upgrade finish"
