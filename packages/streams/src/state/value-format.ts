// Reads the values that an earlier version of the application has written to a store or a repartition topic.
//
//   VALUE              version 1, in the encoding of encoding.ts
//   ^VERSION VALUE     a later version
//
// Each value has its own version, and is migrated when it is read. A deployment therefore rewrites nothing.
//
// Invariant: an operator never receives a value of another version than its own.

import { SerdeNotReadyError } from '@moldau/client';
import { quoteFailure, StreamsError } from '../streams-error.ts';
import { decodeValue, type Encoded, encodeValue } from './encoding.ts';

/** Converts a value that is not null from the version with which it was written. It may modify the value. */
export type Upgrade = (value: unknown, version: number) => unknown;

export const FIRST_VERSION = 1;
const VERSION_MARK = '^';

export class ValueFormat {
  /** For values that have neither a version nor a schema. */
  static readonly PLAIN = new ValueFormat('a store', FIRST_VERSION, undefined);

  readonly version: number;
  readonly #owner: string;
  readonly #upgrade: Upgrade | undefined;

  /** @param owner names the store or the topic in messages */
  constructor(owner: string, version: number, upgrade: Upgrade | undefined) {
    this.#owner = owner;
    this.version = version;
    this.#upgrade = upgrade;
  }

  /** @throws MoldauError if the value is not plain data */
  encode(value: unknown): Encoded {
    const encoded = encodeValue(value);
    return this.version === FIRST_VERSION ? encoded : `${VERSION_MARK}${this.version} ${encoded}`;
  }

  /**
   * Like `encode()`, for a result that the next record builds on. A NaN in it would be permanent.
   *
   * @throws TypeError if the value contains NaN
   */
  encodeAggregate(value: unknown): Encoded {
    const encoded = this.encode(value);
    // JSON has no NaN.
    const isJson = typeof encoded === 'number' || (encoded[0] !== '~' && encoded[0] !== VERSION_MARK);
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
    if (typeof encoded === 'number' || encoded[0] !== VERSION_MARK)
      return this.#toCurrent(decodeValue(encoded), FIRST_VERSION);
    const space = encoded.indexOf(' ');
    const version = Number(encoded.slice(1, space));
    if (version <= this.version) return this.#toCurrent(decodeValue(encoded.slice(space + 1)), version);
    throw new StreamsError('INCOMPATIBLE_CHANGE', describeNewerVersion(this.#owner, version, this.version));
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
    return new ValueFormat(this.#owner, this.version, (container, version) =>
      mapValues(container as C, (value) => this.#toCurrent(value, version)),
    );
  }

  #toCurrent(value: unknown, version: number): unknown {
    return this.#upgrade === undefined || value === null ? value : this.#upgrade(value, version);
  }
}

/** Returns the format of an input's values. Older ones get the defaults of the serde's schema. */
export function inputFormat(
  topic: string,
  applyDefaults: ((value: unknown) => unknown) | undefined,
): ValueFormat {
  return new ValueFormat(
    `the topic ${topic}`,
    FIRST_VERSION,
    applyDefaults && ((value) => applyDefaults(value)),
  );
}

/** Returns the format of a store whose values the application computes. */
export function versionedFormat(store: string, version: number, migrate: Upgrade | undefined): ValueFormat {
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

/** Also ends a cycle. */
const MAX_SHAPE_DEPTH = 5;

function containsNaN(value: unknown, visited: Set<object>): boolean {
  if (typeof value !== 'object' || value === null) return Number.isNaN(value);
  if (visited.has(value) || value instanceof Uint8Array) return false;
  visited.add(value);
  const parts = value instanceof Map || value instanceof Set ? value.values() : Object.values(value);
  for (const part of parts) if (containsNaN(part, visited)) return true;
  return false;
}
