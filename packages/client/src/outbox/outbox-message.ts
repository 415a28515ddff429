// The format of a record on its way through a PostgreSQL outbox. It is JSON text, with bytes in base64:
//
//     {"topic":"orders","key":"bzE=","value":"e30=","headers":[["trace","YQ=="]]}
//
// A key or value is an object if the application could not get the id of its schema. The source adds the id.
//
//     {"subject":"orders-value","schemaType":"AVRO","schema":"...","body":"AmE=",...}

import { MAX_RECORD_HEADERS } from '@moldau/protocol/records';
import type { BytesWithoutId } from '../serde/serde.ts';

/** The prefix of the logical messages that hold such a record. */
export const OUTBOX_PREFIX = 'moldau.outbox';

/** The maximum size of a message. Its record then fits into a topic with the default limit. */
export const MAX_OUTBOX_BYTES = 1_000_000;

type Bytes = Uint8Array | null;

export type OutboxPart = Bytes | BytesWithoutId;

export interface OutboxMessage {
  readonly topic: string;
  readonly key: OutboxPart;
  readonly value: OutboxPart;
  readonly headers: readonly (readonly [name: string, value: Bytes])[];
}

export function formatOutboxMessage({ topic, key, value, headers }: OutboxMessage): string {
  const encode = (bytes: Bytes): string | null => bytes && Buffer.from(bytes).toString('base64');
  const encodePart = (part: OutboxPart): unknown =>
    lacksId(part) ? { ...part, body: encode(part.body) } : encode(part);
  return JSON.stringify({
    topic,
    key: encodePart(key),
    value: encodePart(value),
    headers: headers.map(([name, bytes]) => [name, encode(bytes)]),
  });
}

/** Returns undefined if the message is malformed or too large. */
export function parseOutboxMessage(content: Uint8Array): OutboxMessage | undefined {
  if (content.length > MAX_OUTBOX_BYTES) return undefined;
  try {
    const {
      topic,
      key = null,
      value,
      headers = [],
    } = JSON.parse(Buffer.from(content).toString()) as Record<string, unknown>;
    if (typeof topic !== 'string' || !/^(?!\.\.?$)[\w.-]{1,249}$/.test(topic)) return undefined;
    if (!Array.isArray(headers)) return undefined;
    const pairs = (headers as [unknown, unknown][]).map(
      ([name, bytes]) => [name as string, decode(bytes)] as const,
    );
    if (pairs.length > MAX_RECORD_HEADERS || pairs.some(([name]) => typeof name !== 'string'))
      return undefined;
    return { topic, key: decodePart(key), value: decodePart(value), headers: pairs };
  } catch {
    return undefined;
  }
}

export function lacksId(part: OutboxPart): part is BytesWithoutId {
  return part !== null && !(part instanceof Uint8Array);
}

function decodePart(part: unknown): OutboxPart {
  if (typeof part !== 'object' || part === null) return decode(part);
  const { registry, subject, schemaType, schema, autoRegister, normalize, body } = part as Record<
    string,
    unknown
  >;
  if (
    typeof registry !== 'string' ||
    typeof subject !== 'string' ||
    (schemaType !== 'AVRO' && schemaType !== 'PROTOBUF' && schemaType !== 'JSON') ||
    typeof schema !== 'string' ||
    typeof autoRegister !== 'boolean' ||
    typeof normalize !== 'boolean' ||
    typeof body !== 'string'
  )
    throw new TypeError('invalid schema');
  return { registry, subject, schemaType, schema, autoRegister, normalize, body: decode(body)! };
}

function decode(text: unknown): Bytes {
  if (text === null) return null;
  // Buffer.from would allocate the `length` of any object.
  if (typeof text !== 'string') throw new TypeError('not a string');
  const bytes = Buffer.from(text, 'base64');
  if (bytes.toString('base64') !== text) throw new TypeError('invalid base64');
  return bytes;
}
