"""Runs the first argument in ClickHouse. Then prints the rows of the second as JSON, once per second."""

import json
import sys
import time

from chdb.session import Session

session = Session("clickhouse")
session.query("CREATE DATABASE shop; USE shop; SET output_format_json_quote_64bit_integers = 0")
session.query(sys.argv[1])
while True:
    print(json.dumps(json.loads(session.query(sys.argv[2], "JSONCompact").bytes())["data"]), flush=True)
    time.sleep(1)
