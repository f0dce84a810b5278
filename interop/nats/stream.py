"""A minimal JetStream client for the suite's server.

stream.py dump STREAM           prints SUBJECT POSITION for each message
stream.py api SUBJECT [JSON]    calls the JetStream API
stream.py legacy                publishes the JSON list of events on standard input without checkpoints, like 411c108
"""

import json
import socket
import sys
from base64 import b64decode

server = socket.create_connection(("127.0.0.1", 4222), timeout=30).makefile("rwb")
server.write(b'CONNECT {"user":"export","pass":"secret","headers":true,"verbose":false}\r\nSUB _INBOX.suite 1\r\n')


def request(subject, body="", headers=None):
    head = "".join(["NATS/1.0\r\n", *(f"{name}: {value}\r\n" for name, value in (headers or {}).items()), "\r\n"]).encode()
    message = head + body.encode()
    server.write(f"HPUB {subject} _INBOX.suite {len(head)} {len(message)}\r\n".encode() + message + b"\r\n")
    while True:
        server.flush()
        line = server.readline()
        if line.startswith(b"MSG"):
            response = json.loads(server.read(int(line.split()[-1]) + 2))
            return sys.exit(f"{subject}: {response['error']}") if "error" in response else response
        if line.startswith(b"PING"):
            server.write(b"PONG\r\n")
        elif not line.startswith(b"INFO"):
            sys.exit(f"{subject}: unexpected response {line}")


def api(subject, body=""):
    return request(f"$JS.API.{subject}", body)


def dump(stream):
    state = api(f"STREAM.INFO.{stream}")["state"]
    for sequence in range(max(state["first_seq"], 1), state["last_seq"] + 1):
        message = api(f"STREAM.MSG.GET.{stream}", json.dumps({"seq": sequence}))["message"]
        event, headers = json.loads(b64decode(message["data"])), b64decode(message["hdrs"]).decode()
        assert f"Nats-Msg-Id: {event['product']}/{event['event_id']}\r\n" in headers, headers
        assert f"Tidegate-Position: {event['position']}\r\n" in headers, headers
        print(message["subject"], event["position"])


def legacy():
    for event in json.load(sys.stdin):
        headers = {"Nats-Msg-Id": f"{event['product']}/{event['event_id']}", "Tidegate-Position": event["position"]}
        request(f"tidegate.events.{event['product']}", json.dumps(event), headers)


{"api": api, "dump": dump, "legacy": legacy}[sys.argv[1]](*sys.argv[2:])
