"""Logs every request. Accepts POSTs and rejects all else; HTTP on port 8080, HTTPS on 8443."""
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        self.rfile.read(int(self.headers.get("content-length", 0)))
        print(self.command, self.path, *(self.headers[name] for name in ("authorization", "proxy-authorization", "via")), flush=True)
        self.send_response(204 if self.command == "POST" else 403)
        self.send_header("content-length", "0")
        self.end_headers()

    do_GET = do_HEAD = do_POST = do_PUT = respond


threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", 8080), Handler).serve_forever).start()
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("node-1.pem", "node-1.key")
server = ThreadingHTTPServer(("127.0.0.1", 8443), Handler)
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
