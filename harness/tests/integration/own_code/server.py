"""A dispenser of tickets: `take KEY` answers with the next number, and SIGUSR1 makes it forget them all."""

import collections
import itertools
import signal
import socketserver
import sys

tickets = collections.defaultdict(itertools.count)
signal.signal(signal.SIGUSR1, lambda *_: tickets.clear())


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(b"%d\n" % next(tickets[line]))


socketserver.ThreadingTCPServer((sys.argv[1], 7000), Handler).serve_forever()
