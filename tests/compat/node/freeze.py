#!/usr/bin/env python3
"""Writes a node's data with an earlier release, and records what 982a3aa7 offers for it: freeze.py BINARY BINARY_OF_982a3aa7 ARCHIVE"""
import contextlib
import itertools
import json
import shutil
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

EARLIER, REFERENCE, ARCHIVE = (Path(argument).resolve() for argument in sys.argv[1:4])
HOST, FOLDER = "127.82.3.1", Path(tempfile.mkdtemp())
Object = dict[str, Any]

CANARIES: list[Object] = [{"name": "canaries", "exposure": {"tags": ["canary"]}}, {"name": "all"}]
HALF: list[Object] = [{"name": "half", "selector": {"attributes": {"region": ["eu"]}}, "exposure": {"percent": 50}}, {"name": "all"}]
GATED: list[Object] = [{"name": "some", "exposure": {"percent": 40}, "gate": {"bake": "1000h", "max_failures": 1}}, {"name": "all"}]


def tidegate(binary: Path, *words: str, text: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run([binary, "--endpoint", f"http://{HOST}:7500", *words], input=text, capture_output=True, text=True)


def do(*words: str, text: str = "") -> None:
    done = tidegate(EARLIER, *words, text=text)
    assert done.returncode == 0, f"{words}: {done.stderr}"


def apply(*objects: Object) -> None:
    do("apply", "-f", "-", text="".join(f"--- {json.dumps(one)}\n" for one in objects))


@contextlib.contextmanager
def serving(binary: Path, data: str) -> Iterator[None]:
    listen = ["--listen-device", f"{HOST}:7400", "--listen-admin", f"{HOST}:7500", "--listen-peer", f"{HOST}:7600"]
    identity = ["--node-id", "1", "--node-data-dir", data, "--cluster-name", "test", "--cluster-bootstrap", f"{HOST}:7600"]
    storage = ["--storage-snapshot-entries", "20", "--storage-log-entries-kept", "5"]
    node = subprocess.Popen([binary, "serve", *identity, *listen, *storage], cwd=FOLDER)
    try:
        deadline = time.time() + 60
        while tidegate(binary, "get", "product").returncode != 0:
            assert time.time() < deadline, "the node is not ready"
            time.sleep(0.2)
        yield
    finally:
        node.kill()
        node.wait()


def release(product: str, version: str, cohort: str = "stable", **fields: object) -> list[Object]:
    common = {"id": f"{product}-{version}", "product": product, "version": version}
    return [{**common, "kind": "bundle"}, {**common, "kind": "release", "cohort": cohort, "bundle": common["id"], **fields}]


def create(product: str) -> None:
    settings = {"version_scheme": "semver", "allow_unregistered": True, "default_cohort": "stable"}
    cohort = {"kind": "cohort", "id": "stable", "product": product}
    apply({"kind": "product", "id": product, **settings}, cohort, *release(product, "1.0.0", adopt="completed"))


def publish(product: str, version: str, stages: list[Object] | None, cohort: str = "stable", **fields: object) -> None:
    policy = [{"kind": "policy", "release": f"{product}-{version}", "stages": stages}] if stages else []
    apply(*release(product, version, cohort, **fields), *policy)
    do("rollout", "publish", f"{product}-{version}")


def populate() -> list[str]:
    """Returns the products. Each is named after its state."""
    products = ["staged", "gated", "unstaged", "paused", "reverted", "required", "held", "pinned", "followed"]
    for product in products:
        create(product)
    publish("staged", "2.0.0", HALF)
    publish("gated", "2.0.0", GATED)
    publish("unstaged", "2.0.0", None)
    publish("paused", "2.0.0", None)
    do("rollout", "pause", "paused-2.0.0")
    publish("reverted", "2.0.0", None)
    do("rollout", "withdraw", "reverted-2.0.0", "--revert-to", "reverted-1.0.0")
    publish("required", "2.0.0", None, required=True)
    publish("required", "3.0.0", CANARIES)
    publish("held", "2.0.0", None)
    apply({"kind": "hold", "id": "embargo", "product": "held", "hold": "freeze", "scope": {"selector": {"attributes": {"region": ["us"]}}}})
    publish("pinned", "2.0.0", None)
    record = {"kind": "device", "id": "device-1", "product": "pinned", "state": "decommissioned"}
    apply({"kind": "override", "id": "pin", "product": "pinned", "bundle": "pinned-1.0.0", "devices": ["device-0"]}, record)
    beta = {"kind": "cohort", "id": "beta", "product": "followed", "rules": [{"attributes": {"region": ["eu"]}}]}
    apply(beta, {"kind": "cohort", "id": "stable", "product": "followed", "follows": "beta"})
    publish("followed", "2.0.0", None, cohort="beta")
    do("rollout", "complete", "followed-2.0.0", "--reason", "it works")
    return products


def offers(products: list[str]) -> Iterator[Object]:
    for product, number, version in itertools.product(products, range(8), ("1.0.0", "2.0.0")):
        traits = {"attributes": {"region": "us" if number % 4 == 3 else "eu"}, "tags": ["canary"] * (number == 2)}
        # A key has one version, so that no check looks like an update or a rollback.
        request = {"product": product, "device": f"device-{number + 8 * (version == '2.0.0')}", "version": version, **traits}
        with urllib.request.urlopen(f"http://{HOST}:7400/v1/check", json.dumps(request).encode()) as response:
            answer = json.load(response)
        yield {"request": request, "reason": answer["reason"], "offer": answer["target_release"] if answer["eligible"] else None}


def freeze() -> None:
    with serving(EARLIER, "1"):
        products = populate()
        time.sleep(3)
    shutil.copytree(FOLDER / "1", FOLDER / "copy")
    (FOLDER / "time-ms").write_text(str(int(time.time() * 1000)))
    with serving(REFERENCE, "copy"):
        time.sleep(5)
        (FOLDER / "offers.jsonl").write_text("".join(json.dumps(offer) + "\n" for offer in offers(products)))
    with tarfile.open(ARCHIVE, "w:gz") as archive:
        for part in "1", "offers.jsonl", "time-ms":
            archive.add(FOLDER / part, part, filter=lambda file: None if file.name.endswith((".zero", "/lock", "/LOCK")) else file)
    shutil.rmtree(FOLDER)


freeze()
