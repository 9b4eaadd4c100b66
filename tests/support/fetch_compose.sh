#!/usr/bin/env bash
# Unpacks Debian 13's Compose 2 as FOLDER/docker-compose, for Debian 12, whose own Compose is 1.29: `fetch_compose.sh FOLDER`.
# It uses this machine's mirror and keys, installs nothing, and needs no privileges.
set -euo pipefail
folder=$1
[ ! -x "$folder/docker-compose" ] || exit 0
mkdir -p "$folder"
scratch=$(mktemp -d "$(realpath "$folder")/download.XXXXXX")
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"
mkdir -p sources lists/partial cache/archives/partial

# The first stanza is the main archive.
sed -n '1,/^$/{s/^Suites:.*/Suites: trixie/;p}' /etc/apt/sources.list.d/debian.sources >sources/trixie.sources
options=(
    -qq
    -o Dir::Etc::sourcelist=/dev/null
    -o Dir::Etc::sourceparts="$scratch/sources"
    -o Dir::State::lists="$scratch/lists"
    -o Dir::Cache="$scratch/cache"
    -o APT::Sandbox::User="$(id -un)"
)
apt-get "${options[@]}" update
apt-get "${options[@]}" download docker-compose/trixie
dpkg-deb --extract docker-compose_*.deb files
program=files/usr/libexec/docker/cli-plugins/docker-compose
"$program" version
mv "$program" ..
