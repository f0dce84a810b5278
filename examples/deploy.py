#!/usr/bin/env python3
"""Starts a staged, gated rollout with one gRPC call, as `tidegate deploy --no-wait` does.

    pip install grpcio grpcio-reflection
    python3 deploy.py PRODUCT VERSION FILE URL [--bake SECONDS] [--dry-run]

Devices download FILE from URL. The message types come from the node by reflection, so no code is generated.
It reads TIDEGATE_ADMIN, TIDEGATE_TOKEN and, for a private CA, TIDEGATE_CA.
"""

import argparse
import hashlib
import os
import sys
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import grpc
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.reflection_pb2 import ServerReflectionRequest
from grpc_reflection.v1alpha.reflection_pb2_grpc import ServerReflectionStub

ADMIN = urlsplit(os.environ.get("TIDEGATE_ADMIN", "http://127.0.0.1:7501"))
TOKEN = os.environ.get("TIDEGATE_TOKEN", "")
CA = os.environ.get("TIDEGATE_CA")
OPTIONS: dict[str, Any] = {"metadata": [("authorization", f"Bearer {TOKEN}")] if TOKEN else [], "timeout": 30}


def load(channel: grpc.Channel, pool: DescriptorPool, name: str) -> None:
    """Adds a .proto file and its imports to the pool."""
    try:
        pool.FindFileByName(name)
    except KeyError:
        request = ServerReflectionRequest(file_by_filename=name)
        response = next(ServerReflectionStub(channel).ServerReflectionInfo(iter([request]), **OPTIONS))
        file = FileDescriptorProto.FromString(response.file_descriptor_response.file_descriptor_proto[0])
        for imported in file.dependency:
            load(channel, pool, imported)
        pool.Add(file)


def deploy(**fields: Any) -> Any:
    """Calls DeployService.Deploy with the fields of a DeployRequest."""
    if ADMIN.scheme == "https":
        channel = grpc.secure_channel(ADMIN.netloc, grpc.ssl_channel_credentials(Path(CA).read_bytes() if CA else None))
    else:
        channel = grpc.insecure_channel(ADMIN.netloc)
    pool = DescriptorPool()
    load(channel, pool, "tidegate/admin/v1/deploy.proto")
    method = pool.FindMethodByName("tidegate.admin.v1.DeployService.Deploy")
    request, response = GetMessageClass(method.input_type), GetMessageClass(method.output_type)
    call = channel.unary_unary("/tidegate.admin.v1.DeployService/Deploy", request.SerializeToString, response.FromString)
    return call(request(**fields), **OPTIONS)


def main() -> None:
    parser = argparse.ArgumentParser(description="Start a staged rollout.")
    for name in ("product", "version", "file", "url"):
        parser.add_argument(name)
    parser.add_argument("--bake", type=int, metavar="SECONDS")
    parser.add_argument("--dry-run", action="store_true")
    args = parser.parse_args()

    content = Path(args.file).read_bytes()
    file = {"name": Path(args.file).name, "size": len(content), "sha256": hashlib.sha256(content).hexdigest(), "url": args.url}
    release = {"product": args.product, "version": args.version, "artifacts": [file], "bake_ms": args.bake and args.bake * 1000}
    result = deploy(release=release, dry_run=args.dry_run)

    print(f"release {result.release} in cohort {result.cohort}")
    if result.HasField("preview"):
        print(f"targets {result.preview.targets} of {result.preview.known} known devices")
    for notice in [*result.notices, *result.preview.notices, *result.outcome.warnings]:
        print(f"{notice.code}: {notice.message}")


if __name__ == "__main__":
    try:
        main()
    except grpc.RpcError as error:
        sys.exit(f"error: {error.code().name}: {error.details()}")
    except OSError as error:
        sys.exit(f"error: {error}")
