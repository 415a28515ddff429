// The JSON lines format that `consume -o json` writes and `produce --format json` reads.
//
//   {"topic":"orders","partition":0,"offset":7,"timestamp":1764000000000,
//    "key":"o-1","value":"{\"total\":12}","headers":[["trace","ab"]]}
//
//   UTF-8 text    a string
//   other bytes   {"base64":"…"}
//   null          no key, or a tombstone value
//
// `produce` accepts more than `consume` writes. A key or value can be any other JSON value, which is sent as
// its JSON text. Headers can be given as an object. The offset is ignored.
//
// Invariant: writing a record and reading it back preserves every byte.

import { checkJsonLimits } from '../serde/json.ts';
import {
  encodeUtf8,
  type HeaderBytes,
  type RecordBytes,
  type RecordInput,
  tryDecodeUtf8,
} from './record-bytes.ts';

/** Node 24 has these functions, but TypeScript's library does not declare them yet. */
const { rawJSON, isRawJSON } = JSON as unknown as {
  rawJSON: (text: string) => object;
  isRawJSON: (value: unknown) => value is { readonly rawJSON: string };
};

/**
 * Matches JSON text that might contain a number whose digits would change if it were parsed and printed
 * again.
 */
const MAYBE_INEXACT = /\d{16}|\d[.eE]|-0/;

/**
 * Like JSON.parse, but keeps a number as raw JSON text if parsing would change its digits, as with a 19-digit
 * id. JSON.stringify() of the result therefore has the same digits as the input.
 * @throws SyntaxError, or RangeError if the document has too many values or nesting levels
 */
export function parseExactJson(text: string): unknown {
  checkJsonLimits(text);
  if (!MAYBE_INEXACT.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_, value: unknown, context?: { source: string }) =>
    typeof value === 'number' && String(value) !== context!.source ? rawJSON(context!.source) : value,
  );
}

/**
 * Converts a number that `parseExactJson` kept as raw JSON text to the nearest double. Returns other values
 * unchanged.
 */
function unwrapRawNumber(value: unknown): unknown {
  return isRawJSON(value) ? Number(value.rawJSON) : value;
}

/** Returns the exact digits of a number from `parseExactJson`, or undefined for any other value. */
export function numberText(value: unknown): string | undefined {
  if (isRawJSON(value)) return value.rawJSON;
  return typeof value === 'number' ? String(value) : undefined;
}

/**
 * Parses a record value as JSON. Returns undefined if the bytes are not JSON, or have too many values or
 * nesting levels.
 */
export function tryParseJsonValue(value: Uint8Array | null): unknown {
  const text = value === null ? undefined : tryDecodeUtf8(value);
  if (text === undefined) return undefined;
  try {
    return parseExactJson(text);
  } catch {
    return undefined;
  }
}

/** Returns the field at `path`, such as `a.b.0.c`, or undefined if it does not exist. */
export function fieldAt(json: unknown, path: string): unknown {
  let current = json;
  for (const name of path.split('.')) {
    if (
      typeof current !== 'object' ||
      current === null ||
      isRawJSON(current) ||
      !Object.hasOwn(current, name)
    )
      return undefined;
    current = (current as Record<string, unknown>)[name];
  }
  return current;
}

/** The JSON encoding of bytes. */
type JsonBytes = string | null | { readonly base64: string };

export interface JsonRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp?: number;
  readonly key: JsonBytes;
  readonly value: JsonBytes;
  readonly headers?: readonly (readonly [string, JsonBytes])[];
}

export function toJsonRecord(record: RecordBytes): JsonRecord {
  const { topic, partition, offset, timestamp, key, value, headers } = record;
  return {
    topic,
    partition,
    offset,
    ...(timestamp < 0 ? {} : { timestamp }),
    key: toJsonBytes(key),
    value: toJsonBytes(value),
    ...(headers.length === 0
      ? {}
      : { headers: headers.map(([name, bytes]) => [name, toJsonBytes(bytes)] as const) }),
  };
}

export function toJsonBytes(bytes: Uint8Array | null): JsonBytes {
  if (bytes === null) return null;
  return (
    tryDecodeUtf8(bytes) ?? {
      base64: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64'),
    }
  );
}

/** An input line that cannot be parsed as a record. */
export class LineError extends Error {}

const FIELDS = new Set(['topic', 'partition', 'offset', 'timestamp', 'key', 'value', 'headers']);

/**
 * Parses one JSON line into a record.
 * @throws LineError if the line is not a valid record
 */
export function parseJsonLine(line: string): RecordInput {
  let json: unknown;
  try {
    // Files written on Windows may start with a byte order mark.
    json = parseExactJson(line.startsWith('\uFEFF') ? line.slice(1) : line);
  } catch (error) {
    throw new LineError(`invalid JSON: ${(error as Error).message}`);
  }
  return fromJsonRecord(json);
}

/**
 * Converts a result of `parseExactJson` to a record.
 * @throws LineError if it is not a valid record
 */
export function fromJsonRecord(json: unknown): RecordInput {
  if (typeof unwrapRawNumber(json) !== 'object' || json === null || Array.isArray(json)) {
    throw new LineError('expected a JSON object such as {"key":"a","value":"b"}');
  }
  const fields = json as Record<string, unknown>;
  if (typeof fields.skipped === 'string' && typeof fields.offset === 'number')
    throw new LineError(`it reports that the export skipped the record at offset ${fields.offset}`);
  for (const name of Object.keys(fields)) {
    if (!FIELDS.has(name)) {
      throw new LineError(
        `"${name}" is not a record field (${[...FIELDS].join(', ')}). To send each line as a value, ` +
          'use --format lines',
      );
    }
  }
  if (fields.topic !== undefined && typeof fields.topic !== 'string')
    throw new LineError('"topic" must be a string');
  return {
    topic: fields.topic,
    partition: parseNonNegativeInteger(unwrapRawNumber(fields.partition), 'partition'),
    timestamp: parseTimestamp(unwrapRawNumber(fields.timestamp)),
    key: parseBytes(fields.key, 'key'),
    value: parseBytes(fields.value, 'value'),
    headers: parseHeaders(fields.headers),
  };
}

function parseNonNegativeInteger(value: unknown, name: string): number | undefined {
  if (value === undefined || value === null) return undefined;
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
  throw new LineError(`"${name}" must be a non-negative integer`);
}

/** Accepts a Unix timestamp in ms or an ISO 8601 string. */
function parseTimestamp(value: unknown): number | undefined {
  if (typeof value !== 'string') return parseNonNegativeInteger(value, 'timestamp');
  const timestamp = Date.parse(value);
  if (Number.isNaN(timestamp) || timestamp < 0) throw new LineError('"timestamp" is not a valid time');
  return timestamp;
}

function parseBytes(value: unknown, name: string): Uint8Array | null {
  if (value === undefined || value === null) return null;
  if (typeof value === 'string') return encodeUtf8(value);
  if (typeof value === 'object' && !Array.isArray(value)) {
    const { base64, ...rest } = value as { base64?: unknown };
    if (typeof base64 === 'string' && Object.keys(rest).length === 0) return decodeBase64(base64, name);
  }
  return encodeUtf8(JSON.stringify(value));
}

function decodeBase64(text: string, name: string): Uint8Array {
  const bytes = Buffer.from(text, 'base64');
  // Buffer.from() silently skips invalid characters, so verify by re-encoding.
  if (bytes.toString('base64').replace(/=+$/, '') !== text.replace(/=+$/, '')) {
    throw new LineError(`"${name}" is not valid base64`);
  }
  return bytes;
}

function parseHeaders(value: unknown): readonly HeaderBytes[] {
  if (value === undefined || value === null) return [];
  if (typeof unwrapRawNumber(value) !== 'object')
    throw new LineError('"headers" is neither an object nor a list of [name, value]');
  if (!Array.isArray(value)) {
    return Object.entries(value as Record<string, unknown>).map(
      ([name, each]) => [name, parseBytes(each, `headers.${name}`)] as const,
    );
  }
  return value.map((pair: unknown, at) => {
    if (!Array.isArray(pair) || pair.length !== 2 || typeof pair[0] !== 'string') {
      throw new LineError(`header ${at} is not [name, value]`);
    }
    return [pair[0], parseBytes(pair[1], `headers.${pair[0]}`)] as const;
  });
}
