// Splits a request's body into events, and decides whether each is safe to store, with or without a schema.
//
// The body is split before it is parsed. Otherwise one event with a bad byte or 5,000 levels would fail its
// whole batch, and a rejected event could not be kept exactly as it was sent.
//
// Invariants:
// - An accepted event loses nothing when it is written as JSON again.
// - No reader takes an accepted event for an envelope or a change event. The readers' own functions decide.

import { isEnvelope, isPlaceholder } from '@moldau/change-events';
import { DataError, describeValue } from '@moldau/schemas/data/data-error';
import { ExactNumber } from '@moldau/schemas/data/exact-number';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { hasEnvelopeFields } from '@moldau/schemas/data/json-envelope';
import { getField, isPlainObject } from '@moldau/schemas/data/schema';
import type { Rejection, RejectionReason } from './rejections.ts';

export type ParsedEvent =
  | { readonly ok: true; readonly key: unknown; readonly value: Record<string, unknown> }
  | { readonly ok: false; readonly rejection: Rejection };

/** An event can be as small as three bytes of JSON, but takes far more memory. */
export const MAX_EVENTS = 1000;
/** Half of what OpenSearch and Elasticsearch allow. They treat each dot in a name as a level. */
const MAX_DEPTH = 10;
/** Fields with the same path count once, so a cart can have any number of items. */
const MAX_FIELDS = 200;
const MAX_NAME_LENGTH = 128;
const MAX_KEY_BYTES = 256;

/** Other names can start with an underscore. Segment sends `_metadata`, and Google Analytics `_ga`. */
const METADATA_NAMES = new Set([
  // SQL and archives
  ...'_key _value _time _partition _offset _headers _header_list'.split(' '),
  // OpenSearch and Elasticsearch
  ...'_id _index _type _source _routing _version _seq_no _primary_term _field_names _ignored'.split(' '),
  ...'_doc_count _nested_path _data_stream_timestamp _feature _size _tier _tsid'.split(' '),
]);

const SIMPLE_NAME = /^[a-z][\w-]*$/i;
const UNPRINTABLE = /[\p{Cc}\p{Cs}]/u;
const WHITESPACE = new Set(Buffer.from(' \t\r\n'));
const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const OPEN_BRACKET = 0x5b;
const BACKSLASH = 0x5c;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

export function parseEvent(bytes: Uint8Array, keyField: string | undefined): ParsedEvent {
  try {
    const sentFields = scanFields(bytes);
    const value = parseJsonBytes(bytes);
    if (!isPlainObject(value)) throw new InvalidEvent('json', 'An event must be a JSON object.');
    // A parser keeps only one value of a repeated name, and parsers disagree on which.
    if (checkValue(value, 1) < sentFields) throw new InvalidEvent('json', 'An object repeats a field name.');
    if (sentFields > MAX_FIELDS) checkPaths(value, '', new Set());
    checkReserved(value);
    return { ok: true, key: keyField === undefined ? null : readKey(value, keyField), value };
  } catch (error) {
    if (!(error instanceof InvalidEvent || error instanceof DataError)) throw error;
    const reason = error instanceof InvalidEvent ? error.reason : 'json';
    return { ok: false, rejection: { reason, message: error.message } };
  }
}

/**
 * Returns the elements of a JSON array, as views of the body. Any other body is one event. Returns undefined
 * if there are more than MAX_EVENTS.
 */
export function splitEvents(body: Uint8Array): readonly Uint8Array[] | undefined {
  const first = skipWhitespace(body, 0);
  if (body[first] !== OPEN_BRACKET) return [body];
  const events: Uint8Array[] = [];
  let start = first + 1;
  let depth = 0;
  for (let index = start; index < body.length; index++) {
    const byte = body[index];
    if (byte === QUOTE) index = endOfString(body, index);
    else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) depth++;
    else if (depth > 0) depth -= Number(byte === CLOSE_BRACE || byte === CLOSE_BRACKET);
    else if (byte === COMMA) {
      if (events.push(body.subarray(start, index)) === MAX_EVENTS) return undefined;
      start = index + 1;
    } else if (byte === CLOSE_BRACKET) {
      if (skipWhitespace(body, index + 1) < body.length) break;
      return skipWhitespace(body, first + 1) === index ? [] : [...events, body.subarray(start, index)];
    }
  }
  return [body];
}

class InvalidEvent extends Error {
  readonly reason: RejectionReason;

  constructor(reason: RejectionReason, message: string) {
    super(message);
    this.reason = reason;
  }
}

/** Checks the nesting of JSON text, and returns its number of fields, including repeated ones. */
function scanFields(bytes: Uint8Array): number {
  let fields = 0;
  let depth = 0;
  for (let index = 0; index < bytes.length; index++) {
    const byte = bytes[index];
    if (byte === QUOTE) index = endOfString(bytes, index);
    else if (byte === COLON) fields++;
    else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) checkDepth(++depth);
    else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) depth--;
  }
  return fields;
}

function endOfString(bytes: Uint8Array, start: number): number {
  let index = start + 1;
  while (index < bytes.length && bytes[index] !== QUOTE) index += bytes[index] === BACKSLASH ? 2 : 1;
  return index;
}

function skipWhitespace(bytes: Uint8Array, start: number): number {
  let index = start;
  while (WHITESPACE.has(bytes[index]!)) index++;
  return index;
}

function checkDepth(depth: number): void {
  if (depth > MAX_DEPTH)
    throw new InvalidEvent(
      'limit',
      `The event has more than ${MAX_DEPTH} levels. A dot in a name is a level.`,
    );
}

/** Returns the number of fields in the value. */
function checkValue(value: unknown, depth: number): number {
  if (typeof value === 'string' && !value.isWellFormed())
    throw new InvalidEvent('json', 'A string has half of a surrogate pair, which UTF-8 cannot represent.');
  if (typeof value !== 'object' || value === null) return 0;
  if (value instanceof ExactNumber) {
    if (Number.isFinite(Number(value.digits))) return 0;
    throw new InvalidEvent('limit', `The number ${describeValue(value)} is beyond the range of a double.`);
  }
  checkDepth(depth);
  let fields = 0;
  if (Array.isArray(value)) for (const item of value) fields += checkValue(item, depth + 1);
  else
    for (const name in value) {
      const nameDepth = depth + checkName(name);
      checkDepth(nameDepth);
      fields += 1 + checkValue((value as Record<string, unknown>)[name], nameDepth + 1);
    }
  return fields;
}

/** Returns the number of dots in the name. */
function checkName(name: string): number {
  if (name.length > MAX_NAME_LENGTH)
    throw invalidName('limit', name, `has more than ${MAX_NAME_LENGTH} characters`);
  if (SIMPLE_NAME.test(name)) return 0;
  if (UNPRINTABLE.test(name)) throw invalidName('limit', name, 'has an unprintable character');
  const parts = name.split('.');
  if (parts.some((part) => part.trim() === ''))
    throw invalidName('limit', name, 'is blank, or has a blank part next to a dot');
  // A consumer that merges such an event into an object would change its prototype.
  if (parts.includes('__proto__')) throw invalidName('reserved', name, 'is reserved');
  return parts.length - 1;
}

function invalidName(reason: RejectionReason, name: string, problem: string): InvalidEvent {
  return new InvalidEvent(reason, `The field name ${describeValue(name)} ${problem}.`);
}

function checkPaths(value: unknown, parent: string, paths: Set<string>): void {
  if (Array.isArray(value)) for (const item of value) checkPaths(item, parent, paths);
  if (!isPlainObject(value)) return;
  for (const name in value) {
    const path = `${parent}.${name}`;
    if (paths.add(path).size > MAX_FIELDS)
      throw new InvalidEvent('limit', `The event has more than ${MAX_FIELDS} different fields.`);
    checkPaths(value[name], path, paths);
  }
}

function checkReserved(event: Readonly<Record<string, unknown>>): void {
  for (const name in event) {
    // A search engine would take the visitor's word for the time of the event, or for its key.
    if (
      (name.startsWith('_') && isMetadata(name)) ||
      /^@(?:timestamp|record_key|record_time)(?:\.|$)/.test(name)
    )
      throw invalidName('reserved', name, 'is reserved for metadata');
    if (isPlaceholder(event[name]))
      throw new InvalidEvent(
        'reserved',
        `The field ${describeValue(name)} has a change event's placeholder.`,
      );
  }
  if (hasEnvelopeFields(event))
    throw new InvalidEvent('reserved', 'The event looks like a converter\'s envelope. Rename "schema".');
  if (isEnvelope(event))
    throw new InvalidEvent('reserved', 'The event looks like a change event. Rename "op".');
}

/** Connect's own fields, such as `__deleted`, have two underscores. */
function isMetadata(name: string): boolean {
  return name.startsWith('__') || METADATA_NAMES.has(name.split('.')[0]!.toLowerCase());
}

function readKey(event: object, field: string): unknown {
  const key = getField(event, field) ?? null;
  if (key === null || typeof key === 'number' || typeof key === 'boolean') return key;
  const text = key instanceof ExactNumber ? key.digits : key;
  if (typeof text !== 'string' || Buffer.byteLength(text) > MAX_KEY_BYTES)
    throw new InvalidEvent(
      'limit',
      `The key "${field}" must be a string or a number of at most ${MAX_KEY_BYTES} bytes.`,
    );
  // Readers take a first byte of 0 for the start of a schema id, and JSON for a structured key.
  if (UNPRINTABLE.test(text) || /^\s*\{\s*"/.test(text))
    throw new InvalidEvent(
      'reserved',
      `The value of "${field}" is the record's key, so it may have no control character, such as a tab, ` +
        'and may not be the text of a JSON object.',
    );
  return key;
}
