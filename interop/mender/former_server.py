"""The Mender server that a fleet leaves. It gives each device one deployment: former_server.py PORT NAME."""

import json
import sys
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

PORT, NAME = int(sys.argv[1]), sys.argv[2]


class Handler(BaseHTTPRequestHandler):
    def reply(self, status: int, body: bytes = b"") -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        self.reply(200, Path(f"{NAME}.mender").read_bytes())

    def do_POST(self) -> None:
        source = {"uri": f"http://127.0.0.1:{PORT}/artifact"}
        artifact = {"artifact_name": NAME, "device_types_compatible": ["pi4"], "source": source}
        deployment = json.dumps({"id": str(uuid.uuid4()), "artifact": artifact})
        self.reply(200, (deployment if self.path.endswith("/next") else "token").encode())

    def do_PUT(self) -> None:
        self.reply(204 if "/deployments/" in self.path else 200)


ThreadingHTTPServer(("127.0.0.1", PORT), Handler).serve_forever()
