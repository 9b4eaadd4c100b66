#!/bin/bash
# A health check that succeeds if a GET request gets 200: `probe.sh PORT PATH [HOST]`. The default is this container.
# It uses only bash's builtins, so it is cheap, ignores HTTP proxies, and has no child that could become a zombie.
set -eu
exec 3<>"/dev/tcp/${3:-127.0.0.1}/$1"
printf 'GET %s HTTP/1.1\r\nHost: localhost:%s\r\nConnection: close\r\n\r\n' "$2" "$1" >&3
read -r -t 6 _ status _ <&3 || { echo "$2: no response"; exit 1; }
echo "$2: $status"
[ "$status" = 200 ]
