"""Decodes every file under a directory, except those in _moldau, and prints the total number of records."""
import csv
import gzip
import json
import pathlib
import sys

import fastavro
import pyarrow.parquet

csv.field_size_limit(sys.maxsize)
sys.set_int_max_str_digits(0)
# Python's datetime has a smaller range than Avro's logical types.
fastavro.read.LOGICAL_READERS.clear()


def count(path):
    if path.suffix == ".parquet":
        table = pyarrow.parquet.ParquetFile(path).read()
        table.validate(full=True)
        return table.num_rows
    if path.suffix == ".avro":
        with open(path, "rb") as file:
            return sum(1 for _ in fastavro.reader(file))
    if path.suffix == ".csv":
        with open(path, newline="", encoding="utf-8") as file:
            header, *rows = csv.reader(file, strict=True)
        assert all(len(row) == len(header) for row in rows)
        return len(rows)
    with gzip.open(path) as file:
        return len([json.loads(line) for line in file])


total = 0
for path in pathlib.Path(sys.argv[1]).rglob("*"):
    if path.is_file() and "_moldau" not in path.parts:
        try:
            total += count(path)
        except Exception as error:
            sys.exit(f"{path} cannot be read: {error!r}")
print(total)
