#!/usr/bin/env python3
"""Writes the samples of this folder with the release of commit 982a3aa7: freeze.py BINARY DIRECTORY"""
import http.client
import json
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

BINARY, OUT = Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve()
QUICK, SLOW = ("--bake", "1s", "--for", "60s"), ("--bake", "1000h", "--no-wait")


@dataclass
class Device:
    product: str
    key: str
    version: str
    attributes: dict[str, str]
    installs: set[str] = field(default_factory=set)
    fails: set[str] = field(default_factory=set)

    def request(self) -> dict[str, Any]:
        return {"product": self.product, "device": self.key, "version": self.version, "attributes": self.attributes}


class Cluster:
    """Three nodes on NETWORK.1 to NETWORK.3, and their devices."""

    def __init__(self, network: str, *flags: str) -> None:
        self.hosts = [f"{network}.{node}" for node in (1, 2, 3)]
        self.folder = Path(tempfile.mkdtemp())
        self.devices: list[Device] = []
        self.token: list[str] = []
        self.nodes = [self.start(node, flags) for node in (1, 2, 3)]
        self.until(lambda: self.run("get", "product").returncode == 0)

    def start(self, node: int, flags: tuple[str, ...]) -> subprocess.Popen[bytes]:
        host, peers = self.hosts[node - 1], ",".join(f"{host}:7600" for host in self.hosts)
        listen = ["--listen-device", f"{host}:7400", "--listen-admin", f"{host}:7500", "--listen-peer", f"{host}:7600"]
        identity = ["--node-id", str(node), "--node-data-dir", str(node), "--cluster-name", "test", "--cluster-bootstrap", peers]
        with open(self.folder / f"{node}.log", "wb") as log:
            return subprocess.Popen([BINARY, "serve", *identity, *listen, *flags], cwd=self.folder, stdout=log, stderr=log)

    def command(self, *words: str) -> list[str]:
        return [str(BINARY), "--endpoint", f"http://{self.hosts[0]}:7500", *self.token, *words]

    def run(self, *words: str, text: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(self.command(*words), cwd=self.folder, input=text, capture_output=True, text=True)

    def do(self, *words: str, code: int = 0) -> str:
        """Runs a command while the devices check."""
        process = subprocess.Popen(self.command(*words), cwd=self.folder, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.until(lambda: process.poll() is not None)
        printed = process.communicate()[0]
        print("$ tidegate", *words, f"\n{printed}", flush=True)
        assert process.returncode == code, process.returncode
        return printed

    def apply(self, *objects: dict[str, Any]) -> None:
        (self.folder / "manifest.yaml").write_text("".join(f"--- {json.dumps(one)}\n" for one in objects))
        self.do("apply", "-f", "manifest.yaml")

    def deploy(self, product: str, version: str, *flags: str, boards: tuple[str, ...] = ("",), code: int = 0) -> None:
        for board in boards:
            (self.folder / f"{product}{board}.bin").write_text(f"{product} {version} {board}\n")
        files = [f"{product}{board}.bin" + (f",board={board}" if board else "") for board in boards]
        self.do("deploy", *files, "--product", product, "--version", version, *flags, code=code)

    def product(self, name: str, boards: tuple[str, ...] = ("",)) -> None:
        self.apply({"kind": "product", "id": name, "default_cohort": "stable", "allow_unregistered": True, "poll_interval": "1s"}, {"kind": "cohort", "id": "stable", "product": name})
        self.deploy(name, "1.0.0", "--no-wait", boards=boards)
        self.do("promote", name, "--full", "--reason", "first version")

    def fleet(self, product: str, name: str, count: int, installs: tuple[str, ...] = (), **attributes: str) -> list[Device]:
        devices = [Device(product, f"{name}-{number}", "1.0.0", attributes, set(installs)) for number in range(count)]
        self.devices += devices
        self.until(lambda: all(f'"{device.key}"' in listed for listed in [self.run("device", "list", "--known", "--product", product, "-o", "json").stdout] for device in devices))
        return devices

    def post(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        link = http.client.HTTPConnection(self.hosts[0], 7400, timeout=20)
        link.request("POST", path, json.dumps(body))
        return dict(json.load(link.getresponse()))

    def turn(self, device: Device) -> None:
        answer = self.post("/v1/check", device.request())
        if answer.get("eligible") and answer["version"] in device.installs | device.fails:
            kind = "failed" if answer["version"] in device.fails else "succeeded"
            event = {"event_id": uuid.uuid4().hex, "product": device.product, "device": device.key, "release": answer["target_release"], "kind": kind}
            self.post("/v1/events", {"events": [event]})
            device.fails.discard(answer["version"])
            device.version = answer["version"] if kind == "succeeded" else device.version

    def until(self, condition: Callable[[], bool]) -> None:
        deadline = time.time() + 120
        while not condition():
            assert time.time() < deadline, "timed out"
            for device in self.devices:
                self.turn(device)
            time.sleep(0.2)

    def offers(self) -> list[dict[str, Any]]:
        answers = [(device, self.post("/v1/check", device.request())) for device in self.devices]
        return [{"request": device.request(), "reason": answer["reason"], "offer": answer.get("target_release") if answer["eligible"] else None} for device, answer in answers]


def populate(cluster: Cluster) -> None:
    deploy, fleet, product = cluster.deploy, cluster.fleet, cluster.product
    product("web")
    fleet("web", "test", 2, ("2.0.0", "3.0.0"), env="test")
    fleet("web", "prod", 6, ("2.0.0",), env="prod")
    for version, environment in ("2.0.0", "test"), ("2.0.0", "prod"), ("3.0.0", "test"):
        deploy("web", version, "--to", f"env={environment}", *QUICK)
    deploy("web", "3.0.0", "--to", "env=prod", *SLOW)
    fleet("web", "late-prod", 2, env="prod")
    fleet("web", "homeless", 1)
    # The record of one device names only its region.
    cluster.apply({"kind": "device", "id": "recorded-0", "product": "web", "attributes": {"region": "eu"}})
    fleet("web", "recorded", 1, env="test")

    product("os", boards=("a", "b"))
    fleet("os", "a", 3, ("2.0.0",), board="a")
    fleet("os", "b", 3, board="b")
    deploy("os", "2.0.0", *SLOW, boards=("a", "b"))
    cluster.do("pause", "os", "--cohort", "stable:b", "--reason", "board b is not ready")

    product("app")
    cluster.apply({"kind": "cohort", "id": "beta", "product": "app", "rules": [{"attributes": {"ring": ["beta"]}}]}, {"kind": "cohort", "id": "stable", "product": "app", "follows": "beta"})
    fleet("app", "tester", 2, ("2.0.0",), ring="beta")
    fleet("app", "user", 4)
    deploy("app", "2.0.0", "--cohort", "beta", *QUICK)

    product("meter")
    fleet("meter", "online", 2, ("2.0.0",))
    absent = fleet("meter", "absent", 30)
    cluster.devices = [device for device in cluster.devices if device not in absent]
    deploy("meter", "2.0.0", "--bake", "1s", "--no-wait")
    cluster.until(lambda: "COMPLETED" in cluster.run("rollout", "status", "meter-2.0.0").stdout)
    cluster.devices += absent

    product("pump")
    pumps = fleet("pump", "pump", 4, ("2.0.0",))
    deploy("pump", "2.0.0", *QUICK)
    pumps[0].installs = {"1.0.0"}
    cluster.do("rollback", "pump", "--reason", "it leaks", "--no-wait")
    cluster.until(lambda: pumps[0].version == "1.0.0")
    fleet("pump", "new", 1)

    product("valve")
    fleet("valve", "valve", 3)
    deploy("valve", "2.0.0", "--to", "site=nowhere", "--bake", "1s", "--no-wait")
    cluster.until(lambda: "HELD" in cluster.run("status", "valve").stdout)

    product("kiosk")
    fleet("kiosk", "kiosk", 3)
    version = {"id": "kiosk-2.0.0", "product": "kiosk", "version": "2.0.0"}
    cluster.apply({**version, "kind": "bundle"}, {**version, "kind": "release", "cohort": "stable", "bundle": "kiosk-2.0.0"})
    cluster.do("rollout", "publish", "kiosk-2.0.0")


def propose(cluster: Cluster) -> None:
    cluster.product("lock")
    cluster.fleet("lock", "lock", 2)
    cluster.do("cluster", "token", "create", "alice", "--role", "admin", "--person", "alice", "--secret-file", "alice.token")
    cluster.token = ["--token-file", "alice.token"]
    cluster.do("cluster", "token", "create", "bob", "--role", "admin", "--person", "bob", "--secret-file", "bob.token")
    proposed = cluster.do("trust", "set", "--product", "lock", "--review", "on", code=6)
    cluster.token = ["--token-file", "bob.token"]
    cluster.do("change", "approve", proposed.split("change approve ")[1].split()[0].strip("`"))
    cluster.token = ["--token-file", "alice.token"]
    cluster.deploy("lock", "2.0.0", *SLOW, code=6)


def freeze(name: str, network: str, *flags: str) -> None:
    cluster = Cluster(network, *flags)
    try:
        populate(cluster)
        # Node 3 misses the last product.
        cluster.until(lambda: cluster.run("cluster", "transfer-leader", "--to", "1").returncode == 0)
        cluster.nodes[2].terminate()
        cluster.nodes[2].wait()
        propose(cluster)
        offers, since = cluster.offers(), time.time()
        while time.time() < since + 10:
            time.sleep(0.2)
            if (latest := cluster.offers()) != offers:
                offers, since = latest, time.time()
        cluster.do("status")
        cluster.do("cluster", "backup", "cluster.backup", "--files")
        cluster.do("audit", "export", "audit.jsonl")
        # Node 1 gets an entry that no majority has.
        cluster.nodes[1].send_signal(signal.SIGSTOP)
        cluster.run("--timeout", "1", "apply", "-f", "-", text="{kind: device, id: uncommitted, product: web}")
    finally:
        for node in cluster.nodes:
            node.kill()
            node.wait()
    (cluster.folder / "offers.jsonl").write_text("".join(json.dumps(offer) + "\n" for offer in offers))
    (cluster.folder / "time-ms").write_text(str(int(time.time() * 1000)))
    is_needed: Callable[[tarfile.TarInfo], tarfile.TarInfo | None] = lambda file: None if file.name.endswith((".zero", "/lock", "/LOCK")) else file
    with tarfile.open(OUT / f"{name}-982a3aa7.tar.gz", "w:gz") as archive:
        for part in "1", "2", "3", "cluster.backup", "tidegate-files", "audit.jsonl", "bob.token", "offers.jsonl", "time-ms":
            archive.add(cluster.folder / part, part, filter=is_needed)
    shutil.rmtree(cluster.folder)


freeze("log", "127.82.1")
freeze("snapshot", "127.82.2", "--storage-snapshot-entries", "20", "--storage-log-entries-kept", "5")
