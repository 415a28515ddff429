// Reads the values that an earlier version of the application has written to a store or a repartition topic.
//
// Each value has its own version, and is migrated when it is read. A deployment therefore rewrites nothing.
//
// Invariant: an operator never receives a value of another version than its own.

import { createHash } from 'node:crypto';
import { type Serde, SerdeNotReadyError } from '@moldau/client';
import { type Encoded, encodeValue } from '@moldau/store-format/encoding';
import {
  decodeAsStored,
  FIRST_VERSION,
  hasSchemaMark,
  markSchema,
  markVersion,
  readRecord,
  readVersion,
} from '@moldau/store-format/value-marks';
import { quoteFailure, StreamsError } from '../streams-error.ts';
import {
  addOmittedFields,
  getSourceRecord,
  noteOmittedFields,
  type RowMapping,
  SOURCE_RECORDS,
} from './omitted-fields.ts';

/**
 * Converts a value that is not null from the version with which it was written. It may modify the value.
 *
 * @param record the value's text in SOURCE_RECORDS, if the value omits some of its fields
 */
type Upgrade = (value: unknown, version: number, record?: string) => unknown;

/** An input topic whose serde has a schema. */
interface InputSchema {
  readonly serde: Serde<unknown>;
  /** Undefined if the serde cannot describe its schema. Each read then applies the defaults. */
  readonly hash: string | undefined;
  /** Makes the source look for omitted fields, which costs a second decoding. */
  readonly onStored: () => void;
}

const HASH_LENGTH = 8;
const WHOLE_VALUES: RowMapping = { select: (value) => value, wrap: (row) => row };
/** Also ends a cycle. */
const MAX_SHAPE_DEPTH = 5;

export class ValueFormat {
  /** For values that have neither a version nor a schema. */
  static readonly PLAIN = new ValueFormat('a store', FIRST_VERSION, undefined);

  readonly version: number;
  readonly #owner: string;
  readonly #upgrade: Upgrade | undefined;
  readonly #schema: InputSchema | undefined;

  /** @param owner names the store or the topic in messages */
  constructor(owner: string, version: number, upgrade: Upgrade | undefined, schema?: InputSchema) {
    this.#owner = owner;
    this.version = version;
    this.#upgrade = upgrade;
    this.#schema = schema;
  }

  /**
   * @param received the value as the operator has received it, if `value` contains it or is derived from it
   * @throws MoldauError if the value is not plain data
   */
  encode(value: unknown, received = value): Encoded {
    const encoded = encodeValue(value);
    if (this.version > FIRST_VERSION || this.#schema === undefined) return markVersion(encoded, this.version);
    return markSchema(encoded, this.#schema.hash, getSourceRecord(received));
  }

  /**
   * Like `encode()`, for a result that the next record builds on. A NaN in it would be permanent.
   *
   * @throws TypeError if the value contains NaN
   */
  encodeAggregate(value: unknown): Encoded {
    const encoded = this.encode(value);
    // JSON has no NaN.
    const isJson = typeof encoded === 'number' || (encoded[0] !== '~' && this.version === FIRST_VERSION);
    if (isJson || !containsNaN(value, new Set())) return encoded;
    throw new TypeError(
      `the new value of ${this.#owner} contains NaN. If its older values lack a field, give it a \`version\` ` +
        'and `migrate`. If the record or an older row lacks a field, give that field a default',
    );
  }

  /**
   * Returns a new copy of the value, in the current version.
   *
   * @throws StreamsError INCOMPATIBLE_CHANGE, or SerdeNotReadyError
   */
  decode(encoded: Encoded): unknown {
    if (hasSchemaMark(encoded)) {
      const value = decodeAsStored(encoded);
      const hash = this.#schema?.hash;
      const isCurrent = hash !== undefined && hasSchemaMark(encoded, hash);
      return isCurrent ? value : this.#toCurrent(value, FIRST_VERSION, readRecord(encoded));
    }
    const version = readVersion(encoded);
    if (version <= this.version) return this.#toCurrent(decodeAsStored(encoded), version);
    throw new StreamsError('INCOMPATIBLE_CHANGE', describeNewerVersion(this.#owner, version, this.version));
  }

  /** Like `decode()`, for a value that has waited in a queue, and that a later operator can store. */
  dequeue(encoded: Encoded): unknown {
    const value = this.decode(encoded);
    const record = readRecord(encoded);
    if (record !== undefined && typeof value === 'object' && value !== null)
      SOURCE_RECORDS.set(value, record);
    return value;
  }

  /** Like `decode()`, but waits for the serde. */
  async decodeWhenReady(encoded: Encoded): Promise<unknown> {
    for (;;)
      try {
        return this.decode(encoded);
      } catch (error) {
        if (!(error instanceof SerdeNotReadyError)) throw error;
        await error.load();
      }
  }

  /**
   * Returns the format of containers that hold values of this format.
   *
   * @param mapValues returns the container after `convert` has been applied to each of its values
   */
  inside<C>(mapValues: (container: C, convert: (value: unknown) => unknown) => C): ValueFormat {
    if (this.#upgrade === undefined) return this;
    const upgrade: Upgrade = (container, version, record) =>
      mapValues(container as C, (value) => this.#toCurrent(value, version, record));
    return new ValueFormat(this.#owner, this.version, upgrade, this.#schema);
  }

  /** Notes that a store keeps the values. Returns this format. */
  markStored(): this {
    this.#schema?.onStored();
    return this;
  }

  /** Returns the format of the values of both formats, or undefined if they need different conversions. */
  merge(other: ValueFormat | undefined): ValueFormat | undefined {
    if (other === this) return this;
    const own = this.#schema;
    const others = other && other.#schema;
    if (own === undefined || others === undefined) return undefined;
    if ((own.hash ?? own.serde) !== (others.hash ?? others.serde)) return undefined;
    const onStored = (): void => [own, others].forEach((schema) => schema.onStored());
    return new ValueFormat(this.#owner, this.version, this.#upgrade, { ...own, onStored });
  }

  #toCurrent(value: unknown, version: number, record?: string): unknown {
    return this.#upgrade === undefined || value === null ? value : this.#upgrade(value, version, record);
  }
}

/**
 * Returns the format of an input's values, and the serde with which its source must read them. A value of an
 * older schema gets each new field from its record, or else from the field's default.
 */
export function inputFormat(
  topic: string,
  serde: Serde<unknown>,
  rows: RowMapping = WHOLE_VALUES,
): { readonly values: ValueFormat; readonly serde: Serde<unknown> } {
  const owner = `the topic ${topic}`;
  const source = { ...rows, topic, serde };
  const upgrade: Upgrade = (row, _version, record) => {
    if (record !== undefined) addOmittedFields(source, row, record);
    return serde.applyDefaults === undefined ? row : rows.select(serde.applyDefaults(rows.wrap(row)));
  };
  if (serde.applyDefaults === undefined)
    return { values: new ValueFormat(owner, FIRST_VERSION, upgrade), serde };
  const text = serde.describeSchema?.();
  const hash = text && createHash('sha256').update(text).digest('base64url').slice(0, HASH_LENGTH);
  let isStored = false;
  const schema: InputSchema = { serde, hash, onStored: () => void (isStored = true) };
  const noting: Serde<unknown> = {
    name: serde.name,
    serialize: serde.serialize.bind(serde),
    deserializeAll: (bytes, headers) => serde.deserializeAll!(bytes, headers),
    deserialize(bytes, name, part, headers) {
      const value = serde.deserialize(bytes, name, part, headers);
      if (isStored && bytes !== null) noteOmittedFields(source, value, bytes, headers);
      return value;
    },
  };
  const values = new ValueFormat(owner, FIRST_VERSION, upgrade, schema);
  return { values, serde: serde.deserializeAll === undefined ? serde : noting };
}

/** Returns the format of a store whose values the application computes. */
export function versionedFormat(
  store: string,
  version: number,
  migrate: ((value: unknown, version: number) => unknown) | undefined,
): ValueFormat {
  const owner = `the store ${store}`;
  if (migrate === undefined) return new ValueFormat(owner, version, undefined);
  return new ValueFormat(owner, version, (value, stored) => {
    if (stored === version) return value;
    try {
      const migrated = migrate(value, stored);
      if (migrated === undefined || migrated === null || migrated instanceof Promise)
        throw new TypeError('it must return the new value synchronously');
      if (containsNaN(migrated, new Set())) throw new TypeError('its result contains NaN');
      return migrated;
    } catch (cause) {
      // With `onFailure`, the application would skip every record of the older keys.
      throw new StreamsError(
        'INCOMPATIBLE_CHANGE',
        `\`migrate\` of ${owner} has failed for a value of version ${stored}: ${quoteFailure(cause)}. Correct it.`,
        cause,
      );
    }
  });
}

/** Explains why an application cannot read the values of a later version, and how to roll back. */
export function describeNewerVersion(owner: string, stored: number, own: number): string {
  return (
    `The values of ${owner} have version ${stored}, and this application has version ${own}. Deploy the ` +
    `newer application, or give this one \`version: ${stored + 1}\` and a \`migrate\` that converts them back.`
  );
}

/** Describes the fields of a value and their types, such as `{orders:number,tags:Array}`. */
export function shapeOf(value: unknown, depth = 0): string {
  if (value === null) return 'null';
  if (typeof value !== 'object') return typeof value;
  if (value instanceof Uint8Array) return 'bytes';
  const type = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (type !== 'Object' || depth === MAX_SHAPE_DEPTH) return type;
  const fields = Object.entries(value).map(([name, field]) => `${name}:${shapeOf(field, depth + 1)}`);
  return `{${fields.sort().join()}}`;
}

function containsNaN(value: unknown, visited: Set<object>): boolean {
  if (typeof value !== 'object' || value === null) return Number.isNaN(value);
  if (visited.has(value) || value instanceof Uint8Array) return false;
  visited.add(value);
  const parts = value instanceof Map || value instanceof Set ? value.values() : Object.values(value);
  for (const part of parts) if (containsNaN(part, visited)) return true;
  return false;
}
