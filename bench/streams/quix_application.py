# The workloads of the stream processing benchmark in Quix Streams. The argument is a `Job` as JSON.
import json
import sys
from types import SimpleNamespace

from quixstreams import Application
from quixstreams.dataframe.windows import Count, Sum

job = SimpleNamespace(**json.loads(sys.argv[1]))
app = Application(
    broker_address=job.broker,
    consumer_group=job.id,
    state_dir=job.stateDirectory,
    auto_offset_reset="earliest",
    processing_guarantee="exactly-once",
    loglevel="WARNING",
    # On a busy machine, closing a large window exceeds the default of 60 s.
    producer_extra_config={"transaction.timeout.ms": 600_000},
)


def report(click):
    if click["id"] % job.size == job.mark:
        print(click["id"], flush=True)


clicks = app.dataframe(app.topic(job.clicks)).update(report)
if job.workload == "count":
    windows = clicks.tumbling_window(job.size, job.grace).agg(count=Count())
    results = windows.final("partition").apply(lambda w: {"start": w["start"], "count": w["count"]})
elif job.workload == "join":
    results = clicks.join_asof(
        app.dataframe(app.topic(job.users)),
        on_merge=lambda click, user: {"id": click["id"], "page": click["page"], "name": user["name"]},
    )
else:
    # The strategy "partition" would read all keys whenever a session closes.
    sessions = clicks.session_window(job.gap, job.grace).agg(clicks=Count(), amount=Sum("amount"))
    results = sessions.final("key").apply(
        lambda s: {"start": s["start"], "end": s["end"] - 1, "clicks": s["clicks"], "amount": s["amount"]}
    )
results.to_topic(app.topic(job.id))
app.run()
