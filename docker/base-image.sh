#!/usr/bin/env bash
# Pulls debian:trixie-slim. If no registry is reachable, builds a substitute from Debian packages, which requires root
# and mmdebstrap.
#
# The substitute must contain nothing that the official image lacks, or it would hide a Dockerfile's missing
# dependencies. So it has only Debian's required packages, no environment variables, and none of the files that the slim
# image excludes.
set -euo pipefail
image=debian:trixie-slim

if docker image inspect "$image" >/dev/null 2>&1 || timeout 60 docker pull --quiet "$image" 2>/dev/null; then
    exit 0
fi
echo "$image cannot be pulled; building it from Debian's packages (about half a minute)..."
if ! command -v mmdebstrap >/dev/null; then
    echo "mmdebstrap is missing: install it (apt-get install mmdebstrap) and try again" >&2
    exit 1
fi
options=(--dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/'{doc,info,locale,man}'/*')
# The official image keeps none of apt's caches. They would add about 100 MB to each layer that installs a package.
no_caches='Dir::Cache::pkgcache ""; Dir::Cache::srcpkgcache ""; APT::Keep-Downloaded-Packages "false";'
options+=(--customize-hook="echo '$no_caches' >\"\$1/etc/apt/apt.conf.d/docker-clean\"")
options+=(--customize-hook='rm -f "$1"/var/cache/apt/*.bin')
certificates=/etc/ssl/certs/ca-certificates.crt
if [ -f "$certificates" ]; then
    # A machine without registry access is often behind a proxy with its own CA. An image trusts the certificates in
    # this folder only if its Dockerfile installs ca-certificates.
    folder=/usr/local/share/ca-certificates
    options+=(--customize-hook="mkdir -p \"\$1$folder\"" --customize-hook="upload $certificates $folder/host.crt")
fi
mmdebstrap --quiet --variant=minbase "${options[@]}" trixie - | docker import - "$image"
