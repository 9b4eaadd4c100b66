# The storefront, served by nginx as an unprivileged user.
FROM debian:trixie-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends nginx-light \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --system --uid 10001 bookstore
COPY frontend/nginx.conf /etc/nginx/nginx.conf
COPY docker/announce.sh docker/frontend.sh docker/probe.sh /usr/local/bin/
COPY frontend/page /srv/page
# COPY keeps the host's file modes, which depend on its umask.
RUN chmod -R a+rX /etc/nginx/nginx.conf /usr/local/bin /srv/page
USER bookstore
EXPOSE 80
# On SIGQUIT, nginx finishes the requests in flight. On SIGTERM it would drop them.
STOPSIGNAL SIGQUIT
CMD ["frontend.sh"]
