"""Plays the typical fleets of docs/performance.md against a cluster. Every fleet's check interval is scaled to two seconds."""

import asyncio
import http.client
import json
import os
import random
import ssl
import sys
import time
import uuid
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

DEVICES = 300
INTERVAL = 2.0
BAKE = "4s"
TICK = 0.1
NIGHT, WINDOW = 24.0, 4.0
TIMEOUT = 420.0
# A bad release must not spread for this long after it was held or paused.
WATCH = 30.0
GOOD, BAD = "2.0.0", "3.0.0"


@dataclass
class Device:
    fleet: "Fleet"
    number: int
    version: str = "1.0.0"
    is_online: bool = True
    is_busy: bool = False
    is_harmed: bool = False
    target: str = ""

    @property
    def is_willing(self) -> bool:
        return self.fleet.name != "phones" or self.number % 20 >= 3

    def report(self, kind: str) -> None:
        if self.fleet.name != "desktop-apps":
            release = f"{self.fleet.name}-{self.target}"
            event = {"event_id": uuid.uuid4().hex, "product": self.fleet.name, "device": f"d{self.number}"}
            self.fleet.events.append(event | {"release": release, "kind": kind})

    def succeed(self) -> None:
        self.version, self.is_online, self.is_busy = self.target, True, False
        self.report("succeeded")


async def server(device: Device) -> None:
    device.report("installing")
    await asyncio.sleep(INTERVAL)


async def gateway(device: Device) -> None:
    if (clock := time.monotonic() % NIGHT) > WINDOW:
        await asyncio.sleep(NIGHT - clock)
    device.report("installing")
    device.is_online = False
    await asyncio.sleep(4 * INTERVAL)


async def container_host(device: Device) -> None:
    device.report("rebooting")
    await asyncio.sleep(random.uniform(0, 4 * INTERVAL))


async def next_check(_: Device) -> None:
    await asyncio.sleep(0.8 * INTERVAL)


async def phone(device: Device) -> None:
    device.report("installing")
    await asyncio.sleep(random.uniform(0, 5 * INTERVAL) if device.is_willing else 2 * TIMEOUT)


async def cuts_off(device: Device) -> None:
    device.succeed()
    device.is_online = False


async def bricks(device: Device) -> None:
    device.report("rebooting")
    device.is_online = False


async def fails_slowly(device: Device) -> None:
    await asyncio.sleep(12 * INTERVAL)
    device.report("rolled_back_locally")


async def falls_back(device: Device) -> None:
    previous, device.version = device.version, device.target
    await asyncio.sleep(1.5 * INTERVAL)
    device.version = previous


Behaviour = Callable[[Device], Awaitable[None]]


class Fleet:
    """A product whose bad release shows `fault` on one device in `part`."""

    def __init__(self, name: str, url: str, install: Behaviour, fault: Behaviour, part: int = 1) -> None:
        self.name, self.install, self.fault, self.part = name, install, fault, part
        self.devices = [Device(self, number) for number in range(DEVICES)]
        self.events: list[dict[str, str]] = []
        self.updates: set[asyncio.Task[None]] = set()
        context = ssl.create_default_context(cafile=os.environ["TIDEGATE_CA"])
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        self.connection = http.client.HTTPSConnection(urlsplit(url).netloc, context=context, timeout=10)

    def post(self, path: str, body: object) -> Any:
        self.connection.request("POST", path, json.dumps(body).encode())
        response = self.connection.getresponse()
        text = response.read()
        if response.status in (429, 503):
            return None
        assert response.status < 300, text
        return json.loads(text)

    def misses_check(self, cycle: int) -> bool:
        return self.name == "sensors" and random.random() < 0.2 or self.name == "desktop-apps" and cycle % 7 >= 5

    async def update(self, device: Device) -> None:
        device.report("downloading")
        await self.install(device)
        if device.target == BAD and device.number % self.part == 0:
            device.is_harmed = True
            await self.fault(device)
        else:
            device.succeed()

    async def live(self) -> None:
        ticks, began, tick = round(INTERVAL / TICK), time.monotonic(), 0
        while True:
            due = [it for it in self.devices[tick % ticks :: ticks] if it.is_online and not self.misses_check(tick // ticks)]
            checks = [{"product": self.name, "device": f"d{it.number}", "version": it.version} for it in due]
            response = checks and await asyncio.to_thread(self.post, "/v1/checks", {"checks": checks})
            for device, result in zip(due, response["results"] if response else []):
                if (offer := result.get("response", {})).get("eligible") and not device.is_busy:
                    device.is_busy, device.target = True, offer["version"]
                    self.updates.add(asyncio.create_task(self.update(device)))
            if (events := self.events[:500]) and await asyncio.to_thread(self.post, "/v1/events", {"events": events}):
                del self.events[: len(events)]
            tick += 1
            await asyncio.sleep(began + tick * TICK - time.monotonic())

    async def deploy(self, version: str) -> None:
        Path(file := f"{self.name}-{version}").write_text(file)
        await tidegate("deploy", file, "--product", self.name, "--version", version, "--bake", BAKE, "--no-wait", "--yes")

    async def wait_for(self, version: str, is_done: Callable[[str], bool]) -> tuple[str, float]:
        """Returns the state of the rollout, and the seconds that it took."""
        began, release = time.monotonic(), f"{self.name}-{version}"
        while not is_done(state := json.loads(await tidegate("rollout", "status", release, "-o", "json"))["status"]["state"]):
            if state == "PAUSED" or time.monotonic() > began + TIMEOUT:
                raise SystemExit(f"  FAILED  {await tidegate('rollout', 'status', release)}")
            await asyncio.sleep(3)
        return state, time.monotonic() - began

    async def play(self) -> None:
        product = {"kind": "product", "id": self.name, "default_cohort": "stable", "allow_unregistered": True}
        first = {"id": f"{self.name}-1.0.0", "product": self.name, "version": "1.0.0"}
        release = {"kind": "release", "bundle": first["id"], "cohort": "stable", "adopt": "completed"}
        objects = [product, {"kind": "cohort", "id": "stable", "product": self.name}, first | {"kind": "bundle"}, first | release]
        Path(file := f"{self.name}.yaml").write_text("\n---\n".join(map(json.dumps, objects)))
        await tidegate("apply", "-f", file)
        async with asyncio.TaskGroup() as tasks:
            live = tasks.create_task(self.live())
            # The nodes measure the check intervals.
            await asyncio.sleep(8 * INTERVAL)
            await self.deploy(GOOD)
            willing = [it for it in self.devices if it.is_willing]
            _, took = await self.wait_for(
                GOOD, lambda state: state == "COMPLETED" and sum(it.version == GOOD for it in willing) >= 0.95 * len(willing)
            )
            print(f"  ok  {self.name}: a good release finishes in {took:.0f} s", flush=True)
            await self.deploy(BAD)
            await self.wait_for(BAD, lambda state: state in ("HELD", "PAUSED") and any(it.is_harmed for it in self.devices))
            await asyncio.sleep(WATCH)
            state, _ = await self.wait_for(BAD, lambda state: state in ("HELD", "PAUSED"))
            harmed = sum(it.is_harmed for it in self.devices)
            text = f"{self.name}: a release that {self.fault.__name__.replace('_', ' ')} is {state}, and harms {harmed}"
            if harmed > (10 if self.part == 1 else 30):
                raise SystemExit(f"  FAILED  {text}")
            print(f"  ok  {text}", flush=True)
            live.cancel()


async def tidegate(*arguments: str) -> str:
    process = await asyncio.create_subprocess_exec(
        os.environ["TIDEGATE_BIN"], *arguments, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.PIPE
    )
    output, errors = await process.communicate()
    assert process.returncode == 0, (arguments, errors.decode())
    return output.decode()


async def main(urls: list[str]) -> None:
    random.seed(seed := random.randrange(1 << 32))
    print(f"  seed {seed}", flush=True)
    fleets = [
        Fleet("servers", urls[0], server, cuts_off),
        Fleet("gateways", urls[1], gateway, bricks),
        Fleet("container-hosts", urls[2], container_host, fails_slowly, part=5),
        Fleet("sensors", urls[0], next_check, cuts_off),
        Fleet("phones", urls[1], phone, bricks),
        Fleet("desktop-apps", urls[2], next_check, falls_back),
    ]
    await asyncio.gather(*(fleet.play() for fleet in fleets))


asyncio.run(main(sys.argv[1:]))
