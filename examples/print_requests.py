#!/usr/bin/env python3
"""Prints the webhook requests that arrive on 127.0.0.1. The argument is the port; the default is 5000."""

import contextlib
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        print("POST", self.path, body.decode(errors="replace"), flush=True)
        self.send_response_only(204)
        self.end_headers()


with contextlib.suppress(KeyboardInterrupt):
    ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1]) if sys.argv[1:] else 5000), Receiver).serve_forever()
