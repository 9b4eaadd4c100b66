# The `services` target is the image of the gRPC services, the orchestrator and the load generator; docker-compose.yaml
# selects the module to run. The `suggestions` target adds sentence-transformers on Debian's CPU build of torch.

# All stages share this layer, because each `apt-get update` downloads 10 MB. Calls to generative AI need the root
# certificates. The covers in link previews need fonts, and FriBiDi for Arabic and Hebrew.
FROM debian:trixie-slim AS base
RUN apt-get update \
    && apt-get install --yes --no-install-recommends \
        ca-certificates fonts-dejavu-core fonts-droid-fallback libfribidi0 python3 python3-venv \
    && rm -rf /var/lib/apt/lists/*

FROM base AS builder
# Use the system's CA bundle, so that uv and the Hugging Face client also trust a proxy's certificate.
ENV SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
WORKDIR /app

# Later stages take only uv and these two lists, so editing pyproject.toml reinstalls nothing unless a package changes.
# The second list has only the packages that the first lacks.
FROM builder AS requirements
COPY docker/uv.txt ./
RUN python3 -m venv /opt/uv && /opt/uv/bin/pip install --no-cache-dir --require-hashes --requirement uv.txt
COPY pyproject.toml uv.lock ./
RUN options="--no-cache --no-default-groups --no-emit-package py-rattler --python /usr/bin/python3" \
    && /opt/uv/bin/uv export --quiet --locked $options --output-file services.txt \
    && /opt/uv/bin/uv export --quiet --locked $options --group torch --output-file suggestions.txt \
        $(sed -n 's/^\([a-z0-9-]*\)==.*/--no-emit-package \1/p' services.txt)

FROM builder AS uv
COPY --from=requirements /opt/uv/bin/uv /usr/local/bin/
# Precompile bytecode. Otherwise every start would recompile the packages that it imports.
ENV VIRTUAL_ENV=/opt/venv UV_PYTHON_DOWNLOADS=never UV_NO_CACHE=1 UV_COMPILE_BYTECODE=1

FROM uv AS packages
COPY --from=requirements /app/services.txt ./
RUN uv venv --quiet --python /usr/bin/python3 /opt/venv \
    && uv pip sync --quiet --require-hashes services.txt

# COPY keeps the host's file modes, and a clone that was made under umask 077 would be readable only by root.
FROM builder AS source
COPY . .
RUN chmod -R a+rX /app && python3 -m compileall -q /app

# Both images share these layers.
FROM base AS common
RUN useradd --system --uid 10001 bookstore && install --directory --owner=bookstore /data /run/live /run/recording /run/supervisor
WORKDIR /app
# gRPC gets the settings that it has under `make up`. Loading the shop, which sets them too, then changes nothing.
ENV PATH=/opt/venv/bin:$PATH PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 OPENBLAS_NUM_THREADS=1 \
    GRPC_ENABLE_FORK_SUPPORT=0 GRPC_VERBOSITY=ERROR BIND_HOST=0.0.0.0
COPY --from=packages /opt/venv /opt/venv

FROM common AS services
# The backups mount the back office's volume here, and run as root. Podman would give an empty volume to root if the
# mount point did not exist, and the back office could then not store its password.
RUN install --directory --owner=bookstore /shop/back_office
COPY --from=source /app /app
COPY --from=source /app/docker/bookstore /usr/local/bin/
# Tells `bookstore secrets` that it must not store a secret in the container.
ENV BOOKSTORE_IMAGE=on
USER bookstore
# Unless the project has a lab, this only runs the command.
ENTRYPOINT ["python", "-m", "lab.supervisor"]

FROM uv AS packages-torch
COPY --from=requirements /app/suggestions.txt ./
RUN uv pip sync --quiet --require-hashes --python /usr/bin/python3 --target /opt/encoder suggestions.txt

# If the model hub is unreachable, /opt/hub stays empty, and docker/with-model.sh lets the service download the model.
FROM packages AS model
ARG EMBEDDER_MODEL
ARG HF_ENDPOINT
ARG HF_HUB_DISABLE_XET
ARG HF_HUB_DOWNLOAD_TIMEOUT
ARG HF_HUB_ETAG_TIMEOUT
ENV HF_HOME=/opt/hub
COPY --from=source /app/suggestions/__init__.py /app/suggestions/encoder.py /app/suggestions/model.py suggestions/
RUN /opt/venv/bin/python -m suggestions.model $EMBEDDER_MODEL || { rm -rf /opt/hub && mkdir /opt/hub; }

# Torch takes minutes to install, so its layer precedes those that change with the code.
FROM common AS runtime-torch
COPY docker/omit-packages.sh /usr/local/bin/
# Debian's torch depends on its own tests, on a second numpy, and through MPI on AMD's GPU runtime with LLVM.
# Install OpenBLAS: with the default BLAS of Debian's torch, computing an embedding takes ten times as long.
RUN apt-get update \
    && sh /usr/local/bin/omit-packages.sh libtorch-test python3-numpy libamdhip64-5 libhsa-runtime64-1 \
    && apt-get install --yes --no-install-recommends python3-torch libopenblas0-pthread \
    && rm -rf /var/lib/apt/lists/*
# The virtual environment's own packages take precedence over those in these two folders.
RUN printf '%s\n' /opt/encoder /usr/lib/python3/dist-packages >"$(echo /opt/venv/lib/*/site-packages)/encoder.pth"

FROM runtime-torch AS suggestions
ENV HF_HOME=/opt/hub HF_HUB_OFFLINE=1
COPY --from=packages-torch /opt/encoder /opt/encoder
COPY --from=model /opt/hub /opt/hub
COPY --from=source /app /app
COPY --from=source /app/docker/bookstore /usr/local/bin/
# Torch and the tokenizer would each start a thread for every core of the host, although the container has one CPU.
# The progress bar of a loading model would break the JSON log.
ENV OMP_NUM_THREADS=1 RAYON_NUM_THREADS=1 HF_HUB_DISABLE_PROGRESS_BARS=1 BOOKSTORE_IMAGE=on
USER bookstore
ENTRYPOINT ["python", "-m", "lab.supervisor"]
