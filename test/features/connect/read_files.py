"""Prints each record of the given Parquet and Avro files as a line of JSON.

Integers are printed as strings, and timestamps as "time" followed by milliseconds since the Unix epoch.
"""
import datetime
import json
import sys

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)


def plain(value):
    if isinstance(value, datetime.datetime):
        # Fails unless the file marks its timestamps as UTC.
        return f"time {(value - EPOCH) // datetime.timedelta(milliseconds=1)}"
    return str(value) if type(value) is int else value


def records(path):
    if path.endswith(".parquet"):
        import pyarrow.parquet

        yield from pyarrow.parquet.read_table(path).to_pylist()
    else:
        import fastavro

        with open(path, "rb") as file:
            yield from fastavro.reader(file)


for path in sys.argv[1:]:
    for record in records(path):
        print(json.dumps({name: plain(value) for name, value in record.items()}))
