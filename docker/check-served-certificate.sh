#!/bin/bash
# Caddy's health check. Fails if the certificate that Caddy serves for SHOP_DOMAIN is missing, has expired, or has less
# than a quarter of its lifetime left. Caddy renews at a third, so the renewal is then overdue.
# bookstore/shop/checks/public_certificate.py applies the same rule for the back office.
set -eu
fail() {
    echo "$1 Caddy's log shows the cause."
    exit 1
}
status=0
served=$(timeout 6 openssl s_client -connect "127.0.0.1:${HTTPS_PORT:-443}" -servername "$SHOP_DOMAIN" </dev/null 2>&1) || status=$?
if ! dates=$(openssl x509 -noout -startdate -enddate <<<"$served" 2>/dev/null); then
    [[ $status != 124 && $served = *CONNECTED* ]] || fail "The HTTPS proxy does not respond."
    fail "There is no HTTPS certificate for $SHOP_DOMAIN."
fi
seconds() {
    date --date="$(sed -n "s/^$1=//p" <<<"$dates")" +%s
}
not_before=$(seconds notBefore) not_after=$(seconds notAfter) now=$(date +%s)
end=$(date --utc --date="@$not_after" '+%Y-%m-%d %H:%M UTC')
subject="The HTTPS certificate for $SHOP_DOMAIN"
((now <= not_after)) || fail "$subject expired at $end."
((4 * (not_after - now) >= not_after - not_before)) || fail "$subject is overdue for renewal. It expires at $end."
echo "$subject is valid until $end."
