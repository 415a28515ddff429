"""Gives protoc and Python's protobuf runtime the schemas that Moldau has processed.

Usage: reference.py COMMAND, with a JSON request on stdin and a JSON response on stdout.
"""
import base64
import json
import os
import random
import sys
import tempfile
from importlib import resources
from pathlib import Path

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format
from google.protobuf.descriptor import FieldDescriptor as Field
from google.protobuf.message import DecodeError
from google.type import money_pb2
from grpc_tools import protoc

WELL_KNOWN = Path(str(resources.files("grpc_tools") / "_proto"))
GOOGLE_APIS = Path(money_pb2.__file__).parents[2]


def compile_files(files):
    """Returns protoc's descriptors for {name: text} and their imports, or None if protoc rejects one."""
    with tempfile.TemporaryDirectory() as directory:
        for name, text in files.items():
            path = Path(directory, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text, encoding="utf-8")
        output = os.path.join(directory, "descriptors")
        includes = [f"-I{path}" for path in (directory, WELL_KNOWN, GOOGLE_APIS)]
        flags = [f"-o{output}", "--include_imports", "--retain_options"]
        if protoc.main(["protoc", *includes, *flags, *files]) != 0:
            return None
        return {file.name: file for file in descriptor_pb2.FileDescriptorSet.FromString(Path(output).read_bytes()).file}


def library_files(_):
    """Returns the .proto files of Protobuf and of Google's APIs, each after its imports."""
    paths = {str(path.relative_to(root)): path for root in (GOOGLE_APIS, WELL_KNOWN)
             for path in sorted((root / "google").rglob("*.proto"))}
    # This file is a copy of google/longrunning/operations.proto.
    paths.pop("google/longrunning/operations_proto.proto", None)
    texts = {name: path.read_text(encoding="utf-8") for name, path in paths.items()}
    return {name: texts[name] for name in compile_files(texts)}


def compare(files):
    """Takes {name: {text, canonical, serialized}}. Returns protoc's descriptors and the differences."""
    expected = compile_files({name: file["text"] for name, file in files.items()})
    reprinted = compile_files({name: file["canonical"] for name, file in files.items()})
    pool = descriptor_pool.DescriptorPool()
    served = {}
    for name in expected:
        served[name] = descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(files[name]["serialized"]))
        served[name].name = name
        pool.Add(served[name])
    # This class decodes custom options, so that their order and their encoding do not matter.
    decoder = message_factory.GetMessageClass(pool.FindMessageTypeByName("google.protobuf.FileDescriptorProto"))

    def lines(file):
        return text_format.MessageToString(normalize(decoder.FromString(file.SerializeToString()))).splitlines()

    differences = []
    for name, file in expected.items():
        wanted = lines(file)
        for form, actual in (("serialized", lines(served[name])), ("canonical", lines(reprinted[name]))):
            if actual != wanted:
                first = next(pair for pair in zip(wanted + [""], actual + [""]) if pair[0] != pair[1])
                differences.append(f"{name}, {form}: protoc has {first[0].strip()}, Moldau {first[1].strip()}")
    return {"descriptors": encode(expected), "differences": differences}


def descriptors(texts):
    """Takes {name: text}. Returns protoc's descriptors."""
    return encode(compile_files(texts))


def encode(files):
    return {name: base64.b64encode(file.SerializeToString()).decode() for name, file in files.items()}


def normalize(file):
    """Removes the empty options that protoc creates for `rpc ... {}`."""
    for service in file.service:
        for method in service.method:
            if method.options.ByteSize() == 0:
                method.ClearField("options")
    return file


def accepted(texts):
    return [text for text in texts if compile_files({"a.proto": text}) is not None]


VALUES = {
    Field.CPPTYPE_INT32: [0, 1, 2, -1, 2**31 - 1, -2**31],
    Field.CPPTYPE_INT64: [0, 1, -1, 2**63 - 1, -2**63],
    Field.CPPTYPE_UINT32: [0, 1, 2**32 - 1],
    Field.CPPTYPE_UINT64: [0, 1, 2**64 - 1],
    Field.CPPTYPE_FLOAT: [0.0, -1.5],
    Field.CPPTYPE_DOUBLE: [0.0, 1e300],
    Field.CPPTYPE_BOOL: [False, True],
}


def is_map(field):
    return field.message_type is not None and field.message_type.GetOptions().map_entry


def scalar(field):
    if field.enum_type is not None:
        unknown = [] if field.enum_type.is_closed else [77, -1]
        return random.choice([value.number for value in field.enum_type.values] + unknown)
    if field.cpp_type == Field.CPPTYPE_STRING:
        return random.choice(["", "a", "é"] if field.type == Field.TYPE_STRING else [b"", b"a", b"\xff"])
    return random.choice(VALUES[field.cpp_type])


def fill(message, depth):
    message.SetInParent()
    for field in random.sample(list(message.DESCRIPTOR.fields), len(message.DESCRIPTOR.fields)):
        if not field.is_required and (depth <= 0 or random.random() < 0.25):
            continue
        target = getattr(message, field.name)
        for _ in range(random.randint(1, 3) if field.is_repeated else 1):
            if is_map(field):
                key, value = field.message_type.fields
                if value.message_type is None:
                    target[scalar(key)] = scalar(value)
                else:
                    fill(target[scalar(key)], depth - 1)
            elif field.message_type is not None:
                fill(target.add() if field.is_repeated else target, depth - 1)
            elif field.is_repeated:
                target.append(scalar(field))
            else:
                setattr(message, field.name, scalar(field))


def same(written, read):
    """Returns whether every value that was written to a field of both schemas was read."""
    if not hasattr(written, "DESCRIPTOR") or not hasattr(read, "DESCRIPTOR"):
        return as_bytes(written) == as_bytes(read)
    for field, value in written.ListFields():
        other = read.DESCRIPTOR.fields_by_number.get(field.number)
        if other is None:
            continue
        if is_map(field) != is_map(other) or (other.has_presence and not read.HasField(other.name)):
            return False
        before, after = as_list(field, value), as_list(other, getattr(read, other.name))
        if len(before) != len(after) or not all(map(same, before, after)):
            return False
    return True


def as_bytes(value):
    return value.encode() if isinstance(value, str) else value


def as_list(field, value):
    if is_map(field):
        return [part for key in sorted(value) for part in (key, value[key])]
    return list(value) if field.is_repeated else [value]


def read_pairs(pairs):
    """Takes [writer, reader] texts. Returns for each "ok", or why the reader failed on generated data."""
    random.seed(1)
    files = compile_files({f"{index}-{side}.proto": text.replace("package p;", f"package p{index}.s{side};")
                           for index, pair in enumerate(pairs) for side, text in enumerate(pair)})
    results = []
    for index in range(len(pairs)):
        pool = descriptor_pool.DescriptorPool()
        writer, reader = (pool.Add(files[f"{index}-{side}.proto"]) for side in (0, 1))
        results.append(read_all(writer, reader))
    return results


def read_all(writer, reader):
    for name, descriptor in writer.message_types_by_name.items():
        if name not in reader.message_types_by_name:
            return "message missing"
        write = message_factory.GetMessageClass(descriptor)
        read = message_factory.GetMessageClass(reader.message_types_by_name[name])
        for _ in range(12):
            written = write()
            fill(written, 2)
            try:
                message = read.FromString(written.SerializeToString())
            except DecodeError:
                return "decode error"
            if not message.IsInitialized():
                return "required field missing"
            if not same(written, message):
                return "value altered"
    return "ok"


COMMANDS = {command.__name__: command for command in (library_files, compare, descriptors, accepted, read_pairs)}
json.dump(COMMANDS[sys.argv[1]](json.load(sys.stdin)), sys.stdout)
