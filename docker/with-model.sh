#!/bin/sh
# Runs the given command, as the image's entry point would.
# If the build could not download the embedding model, the command may download it into /data.
# Until a start finds the model there, the file /data/missing makes docker/announce.sh say so.
set -eu
rm -f /data/missing
if [ -z "$(ls "$HF_HOME")" ]; then
    export HF_HOME=/data/hub
    HF_HUB_OFFLINE=1 python -m suggestions.model "$EMBEDDER_MODEL" >/dev/null 2>&1 || touch /data/missing
    export HF_HUB_OFFLINE=0
fi
exec python -m lab.supervisor "$@"
