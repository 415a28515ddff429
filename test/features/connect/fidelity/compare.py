"""Compares stored records with their inputs. It shares no code with the connectors: the meaning of each
logical type is defined here again, from its name.

Usage: compare.py JOBS.json. A job is {location, inputs: [{id, field, schema, value}]}. The output has one
list per job, with {id, type, difference, converted} for each stored record.
"""
import base64
import decimal
import json
import math
import re
import struct
import sys
import uuid

from readers import NANOS_PER_DAY, Temporal, days_from_civil, parse_json, read

Decimal = decimal.Decimal
decimal.getcontext().prec = 5000

DATE = r"([+-]?\d{4,})-(\d\d)-(\d\d)"
TIME = r"(\d\d):(\d\d):(\d\d(?:\.\d+)?)"
ZONE = r"(Z|[+-]\d\d(?::\d\d)?)"


def temporal_kind(name):
    """Returns the kind and the nanoseconds per unit of a logical type, or None."""
    if not re.match(r"org\.apache\.kafka\.connect\.data\.(Date|Time)|io\.debezium\.time\.|avro\..*time|google\.", name):
        return None
    lower = name.lower()
    unit = 1 if "nano" in lower or "google" in lower else 10**3 if "micro" in lower else 10**6
    if "timestamp" in lower:
        local = "local" in lower or ("debezium" in lower and "zoned" not in lower)
        return ("local" if local else "instant"), unit
    if lower.endswith("date"):
        return "date", NANOS_PER_DAY
    return ("duration" if "duration" in lower else "zonedtime" if "zoned" in lower else "time"), unit


def parse_temporal(text, kind):
    """Parses ISO 8601 as our JSON, Debezium and PostgreSQL write it. Returns None for another kind."""

    def clock(hours, minutes, seconds):
        return int((Decimal(hours or 0) * 3600 + Decimal(minutes or 0) * 60 + Decimal(seconds or 0)) * 10**9)

    def offset(zone):
        return 0 if zone in (None, "Z") else int(zone[0] + "1") * clock(zone[1:3], zone[4:], 0)

    if kind == "duration":
        match = re.fullmatch(r"PT(?:(-?\d+)H)?(?:(-?\d+)M)?(?:(-?[\d.]+)S)?", text)
        return match and Temporal(kind, clock(*match.groups()))
    if kind in ("time", "zonedtime"):
        match = re.fullmatch(TIME + (ZONE if kind == "zonedtime" else "(Z)?"), text)
        return match and Temporal(f"{kind} {offset(match[4]) or ''}".strip(), clock(*match.groups()[:3]))
    # Debezium's IsoDate and IsoTimestamp end with Z, although they have no zone.
    suffix = {"date": "()()()(Z)?", "local": f"T{TIME}(Z)?", "instant": f"T{TIME}{ZONE}"}[kind]
    match = re.fullmatch(DATE + suffix, text)
    days = match and days_from_civil(*map(int, match.groups()[:3]))
    return match and Temporal(kind, days * NANOS_PER_DAY + clock(*match.groups()[3:6]) - offset(match[7]))


def to_decimal(value):
    if isinstance(value, bool) or not isinstance(value, (int, float, Decimal)):
        return None
    return Decimal(repr(value)) if isinstance(value, float) else Decimal(value)


def same_fields(names, actual, same_field):
    """A field that is null is equal to one that is absent."""
    return isinstance(actual, dict) and all(
        same_field(name, actual.get(name)) if name in names else actual[name] is None for name in {*names, *actual}
    )


def same_json_or_text(expected, actual):
    """For the types that a converter or file format documents as JSON text."""
    try:
        return same_json(expected, actual) or (isinstance(actual, str) and same_json(expected, parse_json(actual)))
    except ValueError:
        return False


def same_json(expected, actual):
    if isinstance(expected, dict):
        return same_fields(expected, actual, lambda name, value: same_json(expected[name], value))
    if isinstance(expected, list):
        return isinstance(actual, list) and len(actual) == len(expected) and all(map(same_json, expected, actual))
    if isinstance(expected, Decimal):
        return to_decimal(actual) == expected
    return type(actual) is type(expected) and actual == expected


def same(schema, expected, actual, keeps_zero_sign):
    """`expected` is the physical value, as run-matrix.ts encodes it."""
    if expected is None:
        return actual is None
    if schema is None:
        return same_json(expected, actual)
    if schema["type"] == "json":
        return same_json_or_text(expected, actual)
    kind, name = schema["type"], schema.get("name", "")
    if temporal := temporal_kind(name):
        meaning, unit = temporal
        if isinstance(expected, str):
            wanted = parse_temporal(expected, meaning)
        else:
            wanted = Temporal(meaning, int(expected["millis"]) * 10**6 if isinstance(expected, dict) else int(expected) * unit)
        # Neither Parquet's nor Avro's duration type has this precision, so a duration is a count there.
        if meaning == "duration" and isinstance(actual, int):
            return actual == expected
        return wanted is not None and wanted == (parse_temporal(actual, meaning) if isinstance(actual, str) else actual)
    if name.endswith("VariableScaleDecimal"):
        unscaled = int.from_bytes(bytes.fromhex(expected["value"]), "big", signed=True)
        return same_json_or_text(Decimal(unscaled).scaleb(-expected["scale"]), actual)
    if name.endswith(".Decimal") or kind.startswith("int"):
        return to_decimal(actual) == expected
    if name.endswith(".Json"):
        return actual == expected or same_json_or_text(parse_json(expected), actual)
    if kind in ("float", "double"):
        if to_decimal(actual) is None and actual not in ("NaN", "Infinity", "-Infinity"):
            return False
        wanted, found = float(expected), float(actual)
        if math.isnan(wanted) or (wanted == 0 and not keeps_zero_sign):
            return math.isnan(found) if math.isnan(wanted) else found == 0
        layout = "f" if kind == "float" else "d"
        return struct.pack(layout, wanted) == struct.pack(layout, found)
    if kind == "bytes":
        return bytes.fromhex(expected) == (base64.b64decode(actual) if isinstance(actual, str) else actual)
    if kind == "array":
        return (
            isinstance(actual, list)
            and len(actual) == len(expected)
            and all(same(schema["items"], *pair, keeps_zero_sign) for pair in zip(expected, actual))
        )
    if kind == "struct":
        fields = {field["field"]: field for field in schema["fields"]}
        return same_fields(fields, actual, lambda name, value: same(fields[name], expected[name], value, keeps_zero_sign))
    if kind == "map":
        wanted, found = entries(expected), entries(actual)
        return found is not None and len(found) == len(wanted) and all(
            any(
                same(schema["keys"], key, other_key, True) and same(schema["values"], value, other, keeps_zero_sign)
                for other_key, other in found
            )
            for key, value in wanted
        )
    actual = str(actual) if isinstance(actual, uuid.UUID) else actual
    return type(actual) is type(expected) and actual == expected


def entries(value):
    if isinstance(value, dict):
        return list(value.items())
    if not isinstance(value, list):
        return None
    return [(entry["key"], entry["value"]) if isinstance(entry, dict) else entry for entry in value]


def same_indexed(stored, field):
    """Checks that queries see the number in `_source`, to the precision of a floating-point mapping."""
    source, kind = stored.row.get(field), stored.types.get(field)
    if field not in stored.indexed or not isinstance(source, Decimal):
        return True
    [indexed] = stored.indexed[field]
    # The literal -0 is an integer, so unlike -0.0 it has no sign to keep.
    if kind not in ("float", "double") or str(source) == "-0":
        return indexed == source
    return struct.pack(kind[0], float(indexed)) == struct.pack(kind[0], float(source))


def converted_to_column(expected, actual, column):
    """Checks a schemaless value whose type differs from its column's. See destinations.md, "Strings"."""
    if column == "text":
        return same_json_or_text(expected, actual)
    if column == "boolean" and isinstance(expected, str):
        # PostgreSQL accepts any unique prefix of these words.
        words = ("true", "yes", "on", "1") if actual else ("false", "no", "off", "0")
        prefix = expected.strip().lower()
        return actual is not None and prefix not in ("", "o") and any(word.startswith(prefix) for word in words)
    if column == "boolean":
        return isinstance(expected, Decimal) and expected == actual
    return column in ("numeric", "jsonb") and same_json_or_text(actual, expected)


def original_names(value):
    """Undoes the search sink's renaming of fields. See destinations.md, "Fields without a schema"."""
    if isinstance(value, dict):
        return {name.replace("__conflict", ""): original_names(item) for name, item in value.items()}
    return [original_names(item) for item in value] if isinstance(value, list) else value


def compare(job):
    inputs = {each["id"]: each for each in job["inputs"]}
    for stored in read(job["location"]):
        given = inputs[stored.row["id"]]
        field = given["field"]
        row = original_names(stored.row) if job["location"]["sink"] == "search" else stored.row
        renamed = row is not stored.row and row != stored.row
        kind, actual = stored.types.get(field), row.get(field)
        schema = given.get("schema")
        # jsonb stores numbers as numeric, which has no negative zero.
        equal = same(schema, given["value"], actual, kind != "jsonb")
        schemaless_row = schema is None and job["location"]["sink"] == "postgres"
        converted = not equal and schemaless_row and converted_to_column(given["value"], actual, kind)
        expected = (
            (equal or converted)
            and all(value is None for name, value in row.items() if name not in ("id", field))
            and same_indexed(stored, field)
        )
        difference = f"sent {given['value']!a:.300}, read {actual!a:.300} ({kind}, indexed {stored.indexed.get(field)})"
        yield {
            "id": int(given["id"]),
            "type": kind,
            "difference": None if expected else difference,
            "converted": converted or renamed,
        }


if __name__ == "__main__":
    with open(sys.argv[1], encoding="utf-8") as file:
        jobs = parse_json(file.read())
    print(json.dumps([list(compare(job)) for job in jobs]))
