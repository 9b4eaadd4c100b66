"""Generates Python code from utils/pb/*.proto, or checks that the committed code is up to date.

python -m utils.pb.generate [--check | --stubs]
"""

import argparse
import re
import sys
import tempfile
from importlib import resources
from pathlib import Path

from grpc_tools import protoc

ROOT = Path(__file__).resolve().parents[2]
PROTO_DIRECTORY = Path("utils/pb")


def generate(output: Path, *, only_stubs: bool = False) -> None:
    """Generates the Python modules and type stubs for every .proto file, and writes them to `output`/utils/pb."""
    protos = sorted(str(path.relative_to(ROOT)) for path in (ROOT / PROTO_DIRECTORY).glob("*.proto"))
    scripts = Path(sys.executable).parent
    arguments = [
        "protoc",
        f"--proto_path={ROOT}",
        f"--proto_path={resources.files('grpc_tools') / '_proto'}",
        f"--plugin=protoc-gen-mypy={scripts / 'protoc-gen-mypy'}",
        f"--plugin=protoc-gen-mypy_grpc={scripts / 'protoc-gen-mypy_grpc'}",
        *(() if only_stubs else (f"--python_out={output}", f"--grpc_python_out={output}")),
        f"--mypy_out=quiet:{output}",
        f"--mypy_grpc_out=quiet,only_async:{output}",
        *protos,
    ]
    if status := protoc.main(arguments):
        raise SystemExit(f"protoc failed with status {status}; its messages are above")
    for path in (output / PROTO_DIRECTORY).glob("*_pb2_grpc.pyi"):
        # etcd is not one of our services, so its client uses gRPC's own channel.
        if path.name != "etcd_pb2_grpc.pyi":
            path.write_text(_for_our_channels(path.read_text(encoding="utf-8")), encoding="utf-8")


def _for_our_channels(types: str) -> str:
    """Rewrites a .pyi file, so that it describes its stubs on a `StubChannel`, and its servicers on an `RpcServer`."""
    # A stream is not multiplexed, so it can also be opened on gRPC's own channel.
    has_streams = "_aio.Stream" in types
    channel = "_channel.StubChannel | _aio.Channel" if has_streams else "_channel.StubChannel"
    types = types.replace("channel: _aio.Channel", f"channel: {channel}")
    types = types.replace("_aio.UnaryUnaryMultiCallable", "_channel.UnaryMethod")
    types = re.sub(r"context: _aio\.ServicerContext\[_abc\.AsyncIterator.*\]", "context: _dispatch.GrpcContext", types)
    types = re.sub(r"context: _aio\.ServicerContext\[.*\]", "context: _dispatch.CallContext", types)
    imports = "import utils.rpc.channel as _channel\nimport utils.rpc.dispatch as _dispatch\n"
    return types.replace("from grpc import", f"{imports}from grpc import", 1)


def stale_files(fresh: Path) -> list[str]:
    """Compares the repository's generated modules with those in `fresh`.

    Returns the names of the files that are changed, missing or extra.
    """

    def generated(root: Path) -> dict[str, bytes]:
        return {path.name: path.read_bytes() for path in (root / PROTO_DIRECTORY).glob("*_pb2*.py")}

    ours, theirs = generated(ROOT), generated(fresh)
    return sorted(name for name in ours.keys() | theirs.keys() if ours.get(name) != theirs.get(name))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m utils.pb.generate", description=__doc__.splitlines()[0])
    parser.add_argument("--check", action="store_true", help="only check that the committed code is up to date")
    parser.add_argument("--stubs", action="store_true", help="only write the type stubs, which are not committed")
    arguments = parser.parse_args()
    if not arguments.check:
        generate(ROOT, only_stubs=arguments.stubs)
        return
    with tempfile.TemporaryDirectory() as scratch:
        generate(Path(scratch))
        if stale := stale_files(Path(scratch)):
            raise SystemExit(f"generated code is out of date, run `make proto`: {', '.join(stale)}")


if __name__ == "__main__":
    main()
