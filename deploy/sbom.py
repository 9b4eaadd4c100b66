"""Adds the Debian packages of our local images to an SBOM: `python -m deploy.sbom build/sbom.json`."""

import json
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any
from urllib.parse import quote

from deploy.compose_file import read_compose

_FORMAT = "${binary:Package}\\t${Version}\\t${Architecture}\\n"


def main() -> None:
    path = Path(sys.argv[1])
    listed = json.loads(path.read_text())
    print(f"{len(listed['components'])} Python packages are in {path}")
    debian: dict[str, dict[str, Any]] = {}
    for image in sorted({service["image"] for service in read_compose(on_etcd=True)["services"].values()}):
        inspect = ["docker", "image", "inspect", image]
        if not shutil.which("docker") or subprocess.run(inspect, capture_output=True, check=False).returncode:
            print(f"The Debian packages of {image} are not listed: the image is not available locally")
            continue
        command = ["docker", "run", "--rm", "--network", "none", "--entrypoint", "dpkg-query", image]
        packages = subprocess.run([*command, "-W", f"-f={_FORMAT}"], capture_output=True, text=True, check=True)
        for line in packages.stdout.splitlines():
            package, version, architecture = line.split("\t")
            name = package.partition(":")[0]
            purl = f"pkg:deb/debian/{quote(name)}@{quote(version, safe='')}?arch={architecture}&distro=trixie"
            component = {"type": "library", "bom-ref": purl, "name": name, "version": version, "purl": purl}
            images = debian.setdefault(purl, {**component, "properties": []})["properties"]
            images.append({"name": "bookstore:image", "value": image})
    listed["components"] += debian.values()
    path.write_text(json.dumps(listed, indent=2) + "\n")
    print(f"{len(debian)} Debian packages were added")


if __name__ == "__main__":
    main()
