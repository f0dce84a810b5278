"""Device traffic as through a load balancer: each request may be retried on the other nodes.

Usage: load.py checks|events|downloads FILE URL...
Prints the name of each successful request until the file `stop` exists, and exits with 1 at the first failed one.
"""

import hashlib
import http.client
import itertools
import json
import pathlib
import ssl
import sys
import time
import urllib.request

kind, file, *nodes = sys.argv[1:]
content = pathlib.Path(file).read_bytes()
tls = ssl.create_default_context(cafile="ca.pem")
credentials = {}


def send(url, device, body=None):
    if not credentials and pathlib.Path("credentials.csv").exists():
        credentials.update(line.split(",") for line in pathlib.Path("credentials.csv").read_text().split())
    headers = {"content-type": "application/json"} | ({"authorization": f"Bearer {credentials[device]}"} if credentials else {})
    request = urllib.request.Request(url, body and json.dumps(body).encode(), headers)
    with urllib.request.urlopen(request, timeout=15, context=tls) as response:
        return response.read()


def check(node, name):
    response = json.loads(send(f"{node}/v1/check", name, {"product": "load", "device": name, "version": "0.9.0"}))
    if response["reason"] == "SNAPSHOT_STALE":
        raise OSError("the node is not ready")
    assert response.get("target_release") == "load-1.0.0", response


def report(node, name):
    event = {"event_id": name, "product": "load", "device": name, "release": "load-1.0.0", "kind": "succeeded"}
    response = json.loads(send(f"{node}/v1/events", name, {"events": [event]}))
    assert response["accepted"] + response["duplicates"] == 1, response


def download(node, name):
    assert send(f"{node}/v1/payloads/{hashlib.sha256(content).hexdigest()}", name) == content, f"{node} sent wrong bytes"


# Checks and downloads need no leader, so one retry must suffice. A report may have to outlast a leader change.
request, interval, attempts = {"checks": (check, 0.01, 2), "events": (report, 0.05, 6), "downloads": (download, 0.3, 2)}[kind]
for number in itertools.count():
    if pathlib.Path("stop").exists():
        break
    name, errors = f"{kind}-{number}", []
    for attempt in range(attempts):
        node = nodes[(number + attempt) % len(nodes)]
        # The first retry is immediate. After a delay, the next node may be the one that restarts.
        time.sleep({0: interval, 1: 0}.get(attempt, 1))
        try:
            request(node, name)
            break
        except (OSError, http.client.HTTPException) as error:
            errors.append(f"{node}: {error!r}")
    else:
        sys.exit(f"{name} failed: {errors}")
    print(name, flush=True)
