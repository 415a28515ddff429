// Decodes Avro data to JavaScript values, with the schema resolution of the Avro specification: the data has
// the writer's schema, and the value has the type of the reader's.
//
// Invariants:
// - Schemas that do not match fail only the records that use the mismatched part, as in Avro's Java library.
// - If the two schemas give a number different units or scales, it is converted exactly or rejected.
// - A record's fields are compiled on first use, so recursive and very large schemas cost nothing up front.

import { AvroReader } from '../avro/avro-binary.ts';
import { typeName } from '../avro/avro-parser.ts';
import {
  type EnumSchema,
  type Field,
  isNamed,
  type RecordSchema,
  type Schema,
  type UnionSchema,
} from '../avro/avro-schema.ts';
import { atField, DataError } from '../data/data-error.ts';
import { shortestFloat32 } from '../data/exact-number.ts';
import { checkDepth, ValueBudget } from '../data/limits.ts';
import { setField } from '../data/schema.ts';
import { branchName, defaultValue, fromRaw, isWrappedUnion, logicalType } from './avro-values.ts';
import { INT32, type NativeOptions, requireInteger } from './native-codec.ts';

type Decode = (input: AvroReader, budget: ValueBudget, depth: number) => unknown;

/** The types that can read a type, other than itself. */
const PROMOTIONS: Readonly<Partial<Record<Schema['kind'], readonly Schema['kind'][]>>> = {
  int: ['long', 'float', 'double'],
  long: ['float', 'double'],
  float: ['double'],
  string: ['bytes'],
  bytes: ['string'],
};

export function avroDecoder(
  writer: Schema,
  reader: Schema,
  options: NativeOptions,
): (bytes: Uint8Array) => unknown {
  const decode = new Resolver(options).resolve(writer, reader);
  return (bytes) => {
    const input = new AvroReader(bytes);
    const value = decode(input, new ValueBudget(bytes.length), 0);
    input.end();
    return value;
  };
}

class Resolver {
  readonly #options: NativeOptions;
  readonly #records = new Map<RecordSchema, Map<RecordSchema, Decode>>();
  /** Reads the fields that the reader lacks. It converts nothing, so no value can be out of range. */
  #skipper: Resolver | undefined;
  readonly #skips: boolean;

  constructor(options: NativeOptions, skips = false) {
    this.#options = options;
    this.#skips = skips;
  }

  resolve(writer: Schema, reader: Schema): Decode {
    if (writer.kind === 'union') {
      const branches: (Decode | undefined)[] = [];
      return (input, budget, depth) => {
        const index = Number(input.long());
        const branch = writer.branches[index];
        if (branch === undefined) throw new DataError(`Invalid Avro data: the union has no branch ${index}.`);
        return (branches[index] ??= this.resolve(branch, reader))(input, budget, depth);
      };
    }
    if (reader.kind === 'union') return this.#intoUnion(writer, reader);
    if (!matches(writer, reader) && !promotes(writer, reader)) return unreadable(writer, reader);
    if (writer.kind === 'record') return this.#record(writer, reader as RecordSchema);
    if (writer.kind === 'enum') return enumDecoder(writer, reader as EnumSchema);
    if ('element' in writer && 'element' in reader) {
      const element = this.resolve(writer.element, reader.element);
      return writer.kind === 'array' ? arrayDecoder(element) : mapDecoder(element);
    }
    return this.#scalar(writer, reader);
  }

  #intoUnion(writer: Schema, reader: UnionSchema): Decode {
    const { branches } = reader;
    const branch =
      branches.find((item) => matches(writer, item) && branchName(item) === branchName(writer)) ??
      branches.find((item) => matches(writer, item)) ??
      branches.find((item) => promotes(writer, item));
    if (branch === undefined) return unreadable(writer, reader);
    const decode = this.resolve(writer, branch);
    if (branch.kind === 'null' || !isWrappedUnion(reader)) return decode;
    const name = branchName(branch);
    return (input, budget, depth) => ({ [name]: decode(input, budget, depth) });
  }

  #record(writer: RecordSchema, reader: RecordSchema): Decode {
    const byReader = this.#records.get(writer) ?? new Map<RecordSchema, Decode>();
    this.#records.set(writer, byReader);
    let steps: readonly Step[] | undefined;
    const decode: Decode =
      byReader.get(reader) ??
      ((input, budget, depth) => {
        checkDepth(depth + 1);
        steps ??= this.#steps(writer, reader);
        budget.reserve(steps.length);
        const record: Record<string, unknown> = {};
        for (const { name, read, isSkipped } of steps)
          try {
            const value = read(input, budget, depth + 1);
            if (!isSkipped) setField(record, name, value);
          } catch (error) {
            throw atField(name, error);
          }
        return record;
      });
    byReader.set(reader, decode);
    return decode;
  }

  /** Returns a step for each field of the writer, and then one for each field that only the reader has. */
  #steps(writer: RecordSchema, reader: RecordSchema): Step[] {
    const targets = new Map<string, Field>();
    const added: Step[] = [];
    for (const field of reader.fields.values()) {
      const { name, aliases } = field;
      const isFree = (alias: string): boolean => !reader.fields.has(alias) && !targets.has(alias);
      const source = writer.fields.has(name)
        ? name
        : aliases.values().find((alias) => writer.fields.has(alias) && isFree(alias));
      if (source === undefined) added.push({ name, read: this.#default(field), isSkipped: false });
      else targets.set(source, field);
    }
    const written = Array.from(writer.fields.values(), ({ name, type }): Step => {
      const target = targets.get(name);
      if (target !== undefined)
        return { name: target.name, read: this.resolve(type, target.type), isSkipped: false };
      this.#skipper ??= new Resolver({}, true);
      return { name, read: this.#skipper.resolve(type, type), isSkipped: true };
    });
    return [...written, ...added];
  }

  #default({ type, default: json }: Field): Decode {
    return () => {
      const value = defaultValue(type, json, this.#options);
      if (value !== undefined) return value;
      throw new DataError(
        "The record's schema lacks this field, and the reader's schema has no default for it.",
      );
    };
  }

  #scalar(writer: Schema, reader: Schema): Decode {
    const read = rawDecoder(writer, reader.kind);
    const convert = this.#skips ? undefined : fromRaw(reader, this.#options);
    if (convert === undefined) return read;
    const [from, to] = [logicalType(writer), logicalType(reader)];
    if (from === undefined || to === undefined || from.id === to.id)
      return (input, budget, depth) => convert(read(input, budget, depth));
    return (input, budget, depth) => convert(to.toRaw(from.fromRaw(read(input, budget, depth))));
  }
}

interface Step {
  readonly name: string;
  readonly read: Decode;
  readonly isSkipped: boolean;
}

function matches(writer: Schema, reader: Schema): boolean {
  if (writer.kind !== reader.kind) return false;
  if (!isNamed(writer) || !isNamed(reader)) return true;
  if (writer.kind === 'fixed' && reader.kind === 'fixed' && writer.size !== reader.size) return false;
  return (
    reader.name === writer.name ||
    reader.aliases.has(writer.fullName) ||
    reader.aliases.has(`.${writer.fullName}`)
  );
}

function promotes(writer: Schema, reader: Schema): boolean {
  return PROMOTIONS[writer.kind]?.includes(reader.kind) === true;
}

function unreadable(writer: Schema, reader: Schema): Decode {
  return () => {
    throw new DataError(`The record has ${typeName(writer)}, which cannot be read as ${typeName(reader)}.`);
  };
}

/** Returns the decoder for a raw value of the writer's type, promoted to the type `target`. */
function rawDecoder(writer: Schema, target: Schema['kind']): Decode {
  switch (writer.kind) {
    case 'null':
      return () => null;
    case 'boolean':
      return (input) => input.boolean();
    case 'int':
    case 'long': {
      const read = (input: AvroReader): number | bigint => {
        const value = input.long();
        const integer = typeof value === 'number' ? value : value.toBigInt();
        return writer.kind === 'int' ? requireInteger(integer, INT32) : integer;
      };
      if (target === 'float') return (input) => shortestFloat32(Number(read(input)));
      return target === 'double' ? (input) => Number(read(input)) : read;
    }
    case 'float':
      return target === 'float' ? (input) => shortestFloat32(input.float()) : (input) => input.float();
    case 'double':
      return (input) => input.double();
    default: {
      if (target === 'string') return (input) => input.string();
      const size = writer.kind === 'fixed' ? writer.size : undefined;
      return (input, budget) => {
        // A Uint8Array costs about as much memory as four other values.
        budget.reserve(4);
        return input.bytes(size);
      };
    }
  }
}

function enumDecoder(writer: EnumSchema, reader: EnumSchema): Decode {
  const symbols = [...writer.symbols];
  return (input) => {
    const index = Number(input.long());
    const symbol = symbols[index];
    if (symbol === undefined) throw new DataError(`Invalid Avro data: the enum has no symbol ${index}.`);
    const known = reader.symbols.has(symbol) ? symbol : reader.default;
    if (known !== undefined) return known;
    throw new DataError(`The reader's enum ${reader.fullName} has no symbol ${symbol} and no default.`);
  };
}

function arrayDecoder(element: Decode): Decode {
  return (input, budget, depth) => {
    checkDepth(depth + 1);
    const items: unknown[] = [];
    try {
      for (let count = input.blockCount(); count > 0; count = input.blockCount()) {
        budget.reserve(count);
        while (count-- > 0) items.push(element(input, budget, depth + 1));
      }
    } catch (error) {
      throw atField(items.length, error);
    }
    return items;
  };
}

function mapDecoder(element: Decode): Decode {
  return (input, budget, depth) => {
    checkDepth(depth + 1);
    const map: Record<string, unknown> = {};
    for (let count = input.blockCount(); count > 0; count = input.blockCount()) {
      budget.reserve(count);
      while (count-- > 0) setField(map, input.string(), element(input, budget, depth + 1));
    }
    return map;
  };
}
