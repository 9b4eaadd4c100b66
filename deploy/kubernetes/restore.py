"""Makes a new shop from a backup, in an empty namespace, and starts it.

    python -m deploy.kubernetes.restore shop.backup ~/bookstore-secrets --kustomize deploy/kubernetes/overlays/mine

The command takes the same variables as deploy.kubernetes.secrets. If it is interrupted, run it again.
"""

import argparse
import hashlib
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Final

from bookstore.backup import keys
from bookstore.backup.restore import read_keys
from bookstore.cli.nodes import error_text
from bookstore.errors import RefusedError, ShopError
from deploy.kubernetes import secrets
from deploy.kubernetes.kubectl import Kubectl, KubectlError, Object, name_of
from deploy.kubernetes.staging import NODES, RESTORE, is_idle, staged
from deploy.secret_files import SecretFiles
from utils.cluster.engines import UNFINISHED_RESTORE
from utils.identity.permissions import PAYMENT

_TIMEOUT: Final = "--timeout=15m"
_CLAIM_VOLUME: Final = f"""
if [ ! -e {UNFINISHED_RESTORE} ] && ls -A | grep -qvx lost+found; then
    echo "its volume has data, and a restore never overwrites a shop" >&2
    exit 1
fi
touch {UNFINISHED_RESTORE}
sync -f .
"""
# gzip's checksum detects a stream that was cut off.
_FILL_VOLUME: Final = f"test -e {UNFINISHED_RESTORE}; rm -rf raft; tar -xzf -; sync -f ."
_RELEASE_VOLUME: Final = f"rm -f {UNFINISHED_RESTORE}; sync -f ."


class Restore:
    """The ConfigMap `restore` exists from the first change until the shop has started.

    | interrupted | the namespace | the next run |
    |---|---|---|
    | before every volume is filled | The nodes are idle, and their volumes are marked. | fills all of them again |
    | later | The ConfigMap says `filled`. Nodes may be running. | only starts the shop |
    """

    def __init__(self, kubectl: Kubectl, overlay: Path, say: Callable[[str], None]) -> None:
        self._kubectl = kubectl
        self._overlay = overlay
        self._say = say

    def run(self, backup: Path, identity: Path | None, files: SecretFiles) -> str:
        """Returns the report of `bookstore restore`. Raises ShopError, KubectlError or OSError."""
        shop_keys = read_keys(backup, keys.read_identities(identity) if identity else [])
        objects = staged(self._kubectl.kustomize(self._overlay))
        pod = next((found for found in objects if (found["kind"], name_of(found)) == ("Pod", RESTORE)), None)
        if pod is None:
            raise RefusedError(f"{self._overlay} has no Deployment `operator`, whose settings a restore needs")
        self._kubectl.namespace = pod["metadata"]["namespace"]
        progress, is_repeated = self._progress()
        if "filled" not in progress["data"]:
            if foreign := files.adopt(shop_keys):
                raise RefusedError(f"{foreign} belongs to another shop: name a new directory")
            files.make([])
            self._kubectl.apply([found for found in objects if found["kind"] == "Namespace"])
            # The new resourceVersion keeps an earlier run that is still alive from starting the shop.
            progress = self._kubectl.save(progress)
            self._stage([found for found in objects if found is not pod], pod, files)
            report = self._fill(backup, identity, is_repeated=is_repeated)
            progress = self._kubectl.save(progress | {"data": {"filled": self._digest(backup), "report": report}})
        elif progress["data"]["filled"] != self._digest(backup):
            raise RefusedError("an earlier restore has filled other volumes, or used another file: name that file")
        self._start()
        return str(progress["data"]["report"])

    def _progress(self) -> tuple[Object, bool]:
        """Returns the ConfigMap, and whether an earlier run has begun. Raises RefusedError if there is a shop."""
        earlier = next((found for found in self._kubectl.get("configmaps") if name_of(found) == RESTORE), None)
        used = self._kubectl.get("statefulsets,deployments,persistentvolumeclaims")
        if earlier and used and "filled" in earlier["data"]:
            return earlier, True
        if earlier:
            used = [each for each in used if each["kind"] == "StatefulSet" and name_of(each) in NODES]
            used = [each for each in used if not is_idle(each)]
        if used:
            raise RefusedError(
                f"the namespace {self._kubectl.namespace} has the {used[0]['kind']} {name_of(used[0])}, "
                "and a restore never overwrites a shop"
            )
        progress = earlier or {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": RESTORE}}
        run = int(earlier["data"].get("run", 0)) + 1 if earlier else 1
        return progress | {"data": {"run": str(run)}}, earlier is not None

    def _stage(self, objects: list[Object], pod: Object, files: SecretFiles) -> None:
        self._say("Starting idle pods on the new volumes.")
        sets = [f"statefulset/{name_of(found)}" for found in objects if found["kind"] == "StatefulSet"]
        # New pods have the current settings, and none of an earlier run's processes.
        self._kubectl.delete(f"pod/{RESTORE}", *sets)
        self._kubectl.apply([*secrets.manifests(files, self._kubectl.namespace), *objects])
        for name in sets:
            self._kubectl.run("rollout", "status", name, _TIMEOUT)
        # A pod needs the namespace's default service account, which a controller has created by now.
        self._kubectl.apply([pod])
        self._kubectl.run("wait", f"pod/{RESTORE}", "--for=condition=Ready", _TIMEOUT)

    def _fill(self, backup: Path, identity: Path | None, *, is_repeated: bool) -> str:
        for pods in NODES.values():
            for pod in pods:
                self._kubectl.shell(pod, _CLAIM_VOLUME)
        self._say("Restoring PostgreSQL's tables.")
        self._kubectl.shell(RESTORE, "cat >shop.backup", backup)
        if is_repeated:
            # With this marker, PostgreSQL may already have the backup's rows.
            self._kubectl.shell(RESTORE, f"mkdir -p shop/db-node1; touch shop/db-node1/{UNFINISHED_RESTORE}")
        command = f"bookstore --data-dir shop restore shop.backup{' --identity -' if identity else ''}"
        report = self._kubectl.shell(RESTORE, command, identity or b"").decode()
        # Payment's nodes stay empty, and fill themselves from the order records.
        for name in sorted(NODES.keys() - {PAYMENT}):
            self._say(f"Filling the volumes of {name}.")
            for pod, node in NODES[name].items():
                self._kubectl.shell(pod, _FILL_VOLUME, self._kubectl.shell(RESTORE, f"tar -czf - -C shop/{node} raft"))
        return report

    def _start(self) -> None:
        self._say("Starting the shop.")
        sets = self._kubectl.get("statefulsets")
        idle = [found for found in sets if is_idle(found)]
        # A StatefulSet is deleted only after its volumes are released, and its pods may be gone already.
        for name in (name_of(found) for found in idle if "deletionTimestamp" not in found["metadata"]):
            for pod in NODES[name]:
                self._kubectl.shell(pod, _RELEASE_VOLUME)
        self._kubectl.delete(f"pod/{RESTORE}", *(f"statefulset/{name_of(found)}" for found in idle))
        self._kubectl.run("apply", "--kustomize", str(self._overlay))
        self._kubectl.delete(f"configmap/{RESTORE}")

    def _digest(self, backup: Path) -> str:
        """Identifies the backup together with the volumes that it was written to."""
        with backup.open("rb") as file:
            digest = hashlib.file_digest(file, "sha256")
        names = {f"data-{pod}" for pods in NODES.values() for pod in pods}
        claims = [found for found in self._kubectl.get("persistentvolumeclaims") if name_of(found) in names]
        digest.update(" ".join(sorted(found["metadata"]["uid"] for found in claims)).encode())
        return digest.hexdigest()


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m deploy.kubernetes.restore",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("file", type=Path)
    parser.add_argument("directory", type=Path, help="where the secrets are kept: the old shop's, or a new directory")
    parser.add_argument("--kustomize", type=Path, required=True, metavar="OVERLAY", help="the overlay to apply")
    parser.add_argument("--identity", type=Path, metavar="FILE", help="the secret key of an encrypted backup")
    arguments = parser.parse_args()
    kubectl = Kubectl()
    restore = Restore(kubectl, arguments.kustomize, lambda text: print(text, flush=True))
    try:
        print(restore.run(arguments.file, arguments.identity, SecretFiles(arguments.directory)), end="")
    except ShopError as error:
        sys.exit(f"Nothing was restored: {error_text(error)}")
    except (KubectlError, OSError) as error:
        sys.exit(f"The restore is not complete: {error}\nRemove the cause, and run the same command again.")
    except KeyboardInterrupt:
        sys.exit("The restore is not complete: run the same command again.")
    print(f"The shop is starting: kubectl --namespace {kubectl.namespace} get pods --watch")


if __name__ == "__main__":
    main()
