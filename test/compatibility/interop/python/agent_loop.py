"""The request loop of the Python agents. ../agent/agent-messages.ts defines the protocol.

One thread alternates between polling the consumer and checking for requests, because the clients run
rebalance callbacks only from poll().
"""

import json
import queue
import sys
import threading


def emit(message):
    sys.stdout.write(json.dumps(message, separators=(",", ":")) + "\n")


def serve(version, new_member, operations):
    """Serves requests until stdin closes. `new_member` creates a consumer with `poll` and `leave`."""
    requests = queue.Queue()

    def read_requests():
        for line in sys.stdin:
            requests.put(json.loads(line))
        requests.put(None)

    threading.Thread(target=read_requests, daemon=True).start()
    member = None

    def join(topic, group, commits, sessionTimeoutMs, startAt):  # noqa: N803 (names as on the wire)
        nonlocal member
        member = new_member(topic, group, commits, sessionTimeoutMs, startAt)

    def leave():
        nonlocal member
        member.leave()
        member = None

    all_operations = {**operations, "join": join, "leave": leave}
    emit({"event": "ready", "version": version})
    while True:
        sys.stdout.flush()
        if member is not None:
            member.poll()
        try:
            request = requests.get(block=member is None)
        except queue.Empty:
            continue
        if request is None:
            return
        request_id, operation = request.pop("id"), request.pop("op")
        try:
            emit({"id": request_id, "result": all_operations[operation](**request)})
        except Exception as error:  # the suite decides what an error means
            emit({"id": request_id, "error": f"{type(error).__name__}: {error}"})
