# Caddy for docker/https.yaml. CADDY_IMAGE names the image to take /usr/bin/caddy from.
# The tests reach no image registry, so they choose the stage `package`, which has the version that deploy/caddy.py pins.
ARG CADDY_IMAGE=caddy:2

# This stage starts like services.Dockerfile, so that the two share their layers.
FROM debian:trixie-slim AS package
RUN apt-get update \
    && apt-get install --yes --no-install-recommends \
        ca-certificates fonts-dejavu-core fonts-droid-fallback libfribidi0 python3 python3-venv \
    && rm -rf /var/lib/apt/lists/*
ENV SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
WORKDIR /app
COPY docker/uv.txt ./
RUN python3 -m venv /opt/uv && /opt/uv/bin/pip install --no-cache-dir --require-hashes --requirement uv.txt
COPY pyproject.toml uv.lock ./
RUN /opt/uv/bin/uv sync --quiet --locked --no-cache --only-install-package py-rattler --python /usr/bin/python3
COPY deploy/caddy.py ./
RUN .venv/bin/python caddy.py /opt/caddy && ln -s /opt/caddy/bin/caddy /usr/bin/

# cp drops the file capability of Caddy's own program, with which a container without capabilities could not start it.
FROM $CADDY_IMAGE AS program
RUN mkdir -p /opt/caddy/info && cp /usr/bin/caddy /opt/caddy/

# Caddy needs the root certificates to reach the certificate authority, and its health check needs OpenSSL.
FROM debian:trixie-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates openssl \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 10001 bookstore \
    && install --directory --owner=bookstore /data
COPY --from=program /opt/caddy/caddy /usr/local/bin/
# The licences, and the package's description, which `make sbom` reads. Another image has none.
COPY --from=program /opt/caddy/info /usr/local/share/caddy
COPY docker/check-served-certificate.sh /usr/local/bin/
COPY docker/Caddyfile /etc/caddy/Caddyfile
# COPY keeps the host's file modes, which depend on its umask.
RUN chmod -R a+rX /usr/local/bin/check-served-certificate.sh /etc/caddy
USER bookstore
VOLUME /data
ENV XDG_DATA_HOME=/data XDG_CONFIG_HOME=/tmp
EXPOSE 80 443
CMD ["caddy", "run", "--config", "/etc/caddy/Caddyfile", "--adapter", "caddyfile"]
