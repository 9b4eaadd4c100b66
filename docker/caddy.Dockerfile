# Caddy as Debian packages it, for docker/https.yaml. It needs the root certificates to reach the certificate authority.
FROM debian:trixie-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates caddy \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 10001 bookstore \
    && install --directory --owner=bookstore /data
COPY Caddyfile /etc/caddy/Caddyfile
USER bookstore
VOLUME /data
ENV XDG_DATA_HOME=/data XDG_CONFIG_HOME=/tmp
EXPOSE 80 443
CMD ["caddy", "run", "--config", "/etc/caddy/Caddyfile", "--adapter", "caddyfile"]
