# read_files.py DIRECTORY: prints each Parquet and Avro file's name, followed by its records as JSON. It uses
# third-party readers.
import json
import os
import sys

import fastavro
import pyarrow.parquet


def records(path):
    if path.endswith(".parquet"):
        return pyarrow.parquet.read_table(path).to_pylist()
    with open(path, "rb") as file:
        return list(fastavro.reader(file))


for name in os.listdir(sys.argv[1]):
    for record in records(os.path.join(sys.argv[1], name)):
        print(name, json.dumps(record, separators=(",", ":"), ensure_ascii=False), sep="\t")
