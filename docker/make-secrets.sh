#!/bin/sh
# Creates the secrets on first start, and copies the ones each service needs to that service's volume.
# Any arguments go to `bookstore secrets` first, as in `docker compose run --rm secrets set SMTP_URL`.
# deploy/secret_files.py also runs this on the host, so it must work with the BSD tools of macOS.
set -eu
umask 077
# deploy/secret_files.py overrides these paths, and PYTHON.
secrets=${SECRETS_DIR:-/secrets}
granted=${GRANTED_DIR:-/granted}
for name in order_id_key fraud_key postgres_password; do
    if [ ! -s "$secrets/$name" ]; then
        # If only this volume was lost, the services have the last copies, and a new secret would overwrite them.
        copy=$(find "$granted" -type f -name "$name" -size +0 2>/dev/null | head -n 1)
        if [ -n "$copy" ]; then
            echo "Warning: the secret $name was missing, and is restored from $copy." >&2
            cat "$copy" >"$secrets/$name.partial"
        else
            echo "Creating the secret $name." >&2
            od -An -v -N32 -tx1 /dev/urandom | tr -d ' \n' >"$secrets/$name.partial"
        fi
        # Make the secret durable before use: data derived from it must still match it after a power cut.
        sync "$secrets/$name.partial"
        mv "$secrets/$name.partial" "$secrets/$name"
        sync "$secrets"
    fi
done
# It is derived at every run, because a restore replaces order_id_key.
"${PYTHON:-python}" -m utils.storage.text_key <"$secrets/order_id_key" >"$secrets/text_key"
# Release 1.1 encrypted texts with order_id_key. That key opens addresses too, so the queue gets it only on request.
# A run without the setting keeps the last choice.
case ${QUEUE_READS_OLD_TEXTS:-} in
    on) cp "$secrets/order_id_key" "$secrets/old_text_key" ;;
    off) rm -f "$secrets/old_text_key" ;;
    ?*) echo "Warning: QUEUE_READS_OLD_TEXTS is ignored, because it must be on or off." >&2 ;;
esac
[ ! -s "$secrets/old_text_key" ] || cp "$secrets/order_id_key" "$secrets/old_text_key"

# Stores a setting of the owner's PostgreSQL. The arguments are its name, its variable, that variable's file, and its
# value if that file is empty. Only deleting the stored setting changes it: an unnoticed switch would hide all orders.
keep() {
    value=$(cat "$3")
    variable=$2${value:+_FILE}
    [ -n "${value:=$4}" ] || return 0
    if [ -s "$secrets/$1" ] && [ "$value" != "$(cat "$secrets/$1")" ]; then
        echo "The variable $variable differs from the stored value. To keep that, run \`unset $variable\`." \
            "To replace it, delete $secrets/$1." >&2
        exit 1
    fi
    printf '%s\n' "$value" >"$secrets/$1.partial"
    sync "$secrets/$1.partial"
    mv "$secrets/$1.partial" "$secrets/$1"
}
# DATABASE_URL is not read, because it may be left in the shell from another command.
keep external_database_url EXTERNAL_DATABASE_URL "${EXTERNAL_DATABASE_URL_FILE:-/dev/null}" "${EXTERNAL_DATABASE_URL:-}"
keep database_ca DATABASE_CA "${DATABASE_CA_FILE:-/dev/null}" ""
if [ -s "$secrets/external_database_url" ]; then
    echo "Using your PostgreSQL. To use the built-in one, delete $secrets/external_database_url." >&2
    cp "$secrets/external_database_url" "$secrets/database_url"
else
    echo "postgresql://bookstore:$(cat "$secrets/postgres_password")@postgres:5432/postgres" >"$secrets/database_url"
fi

# Sets the variable NAME_FILE only if its file has a value, because Compose mounts /dev/null if the owner names no file.
use_file() {
    value=$(cat "$2")
    if [ -n "$value" ]; then export "$1=$2"; else unset "$1"; fi
}
use_file GOOGLE_API_KEY_FILE "${GOOGLE_API_KEY_FILE:-/run/google_api_key}"
use_file STRIPE_SECRET_KEY_FILE "${STRIPE_SECRET_KEY_FILE:-/run/stripe_secret_key}"
use_file SMTP_URL_FILE "${SMTP_URL_FILE:-/run/smtp_url}"
mkdir -p "$granted"
if [ $# -gt 0 ]; then
    REMOTE_SHOP=off "${PYTHON:-python}" -m bookstore --data-dir "$(dirname "$secrets")" secrets "$@"
# Python takes seconds to start, so skip it if no variable is set.
elif env | grep -qE '^(GOOGLE_API_KEY|STRIPE_SECRET_KEY|SMTP_URL)(_FILE)?=.'; then
    "${PYTHON:-python}" -m deploy.secret_variables "$(dirname "$secrets")"
fi
# A service needs its file even if the secret is not set.
(cd "$secrets" && touch google_api_key stripe_secret_key smtp_url old_text_key)
chmod 0600 "$secrets"/*

grant() {
    service=$1
    mkdir -p "$granted/$service"
    shift
    (cd "$secrets" && install -m 0444 "$@" "$granted/$service")
    sync "$granted/$service"/* "$granted/$service"
}
grant orchestrator order_id_key smtp_url
grant payment stripe_secret_key
grant fraud_detection fraud_key google_api_key
grant suggestions database_url google_api_key
grant order_queue database_url text_key old_text_key
grant postgres postgres_password
grant back_office order_id_key smtp_url
grant operator order_id_key fraud_key database_url
if [ -s "$secrets/database_ca" ]; then
    for holder in suggestions order_queue operator; do
        grant "$holder" database_ca
    done
fi
