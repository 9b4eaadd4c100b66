#!/bin/sh
# The authority's health check: `check-certificate.sh TLS_DIR`. Like `python -m utils.identity show`, it fails if the
# certificate is invalid, or if less than a quarter of its lifetime is left, which means that its renewal is overdue.
set -eu
certificate=$1/cert.pem
seconds() {
    date --date="$(openssl x509 -noout "$1" -in "$certificate" | cut -d= -f2)" +%s
}
openssl verify -CAfile "$1/ca.pem" "$certificate" || exit 1
openssl x509 -noout -checkend $((($(seconds -enddate) - $(seconds -startdate)) / 4)) -in "$certificate"
