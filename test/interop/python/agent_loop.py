"""The request loop of the Python agents. ../agent/agent-messages.ts defines the protocol.

One thread alternates between polling the consumer and checking for requests, because the clients run
rebalance callbacks only from poll().
"""

import json
import queue
import sys
import threading


def say(message):
    sys.stdout.write(json.dumps(message, separators=(",", ":")) + "\n")


def serve(version, new_member, operations):
    """Serves requests until stdin closes. `new_member` creates a consumer with `poll` and `leave`."""
    orders = queue.Queue()

    def read_orders():
        for line in sys.stdin:
            orders.put(json.loads(line))
        orders.put(None)

    threading.Thread(target=read_orders, daemon=True).start()
    member = None

    def join(topic, group, commits, sessionTimeoutMs, startAt):  # noqa: N803 (names as on the wire)
        nonlocal member
        member = new_member(topic, group, commits, sessionTimeoutMs, startAt)

    def leave():
        nonlocal member
        member.leave()
        member = None

    all_operations = {**operations, "join": join, "leave": leave}
    say({"event": "ready", "version": version})
    while True:
        sys.stdout.flush()
        if member is not None:
            member.poll()
        try:
            order = orders.get(block=member is None)
        except queue.Empty:
            continue
        if order is None:
            return
        identity, operation = order.pop("id"), order.pop("op")
        try:
            say({"id": identity, "result": all_operations[operation](**order)})
        except Exception as error:  # the suite decides what an error means
            say({"id": identity, "error": f"{type(error).__name__}: {error}"})
