// Decodes the messages of PostgreSQL's `pgoutput` plugin, in protocol version 1 with values as text
// (https://www.postgresql.org/docs/current/protocol-logicalrep-message-formats.html).
//
//     begin ──> [origin] ──> (relation | insert | update | delete | truncate | message)* ──> commit
//
// A `relation` precedes the first change of a table, and every change after its definition was altered. A
// `message` that is not transactional is outside any transaction.
//
// Invariants:
// - A result holds no reference to the input, whose buffer the driver reuses.
// - A value without a UTF-8 form is never well-formed text. Its bytes from 0x80 become U+DC80 to U+DCFF.
// - Malformed input causes a ConnectorFailure.

import { isUtf8 } from 'node:buffer';
import type { TextDecoder } from 'node:util';
import { ConnectorFailure } from '@moldau/connect/toolkit';
import { MAX_MESSAGE_BYTES } from '../../database/bounded-client.ts';

/** The text of each column. `undefined` is an unchanged TOAST value, which PostgreSQL does not send. */
export type Tuple = readonly (string | null | undefined)[];

export interface Relation {
  readonly oid: number;
  readonly schema: string;
  readonly name: string;
  readonly hasFullIdentity: boolean;
  readonly columns: readonly RelationColumn[];
}

export interface RelationColumn {
  readonly name: string;
  readonly typeOid: number;
  readonly modifier: number;
  /** True if the column is part of the table's replica identity. */
  readonly isIdentity: boolean;
}

export interface RowChange {
  readonly kind: 'insert' | 'update' | 'delete';
  readonly lsn: number;
  readonly oid: number;
  /** Only the replica identity has values. An update has no old tuple unless that changes or is FULL. */
  readonly old: Tuple | undefined;
  readonly row: Tuple | undefined;
}

export interface LogicalMessage {
  readonly kind: 'message';
  readonly lsn: number;
  readonly isTransactional: boolean;
  readonly prefix: string;
  readonly content: Uint8Array;
  /**
   * True if the message exceeded MAX_MESSAGE_BYTES. The prefix and the content are then only their starts.
   */
  readonly isCut?: boolean;
}

/** A change of a row that exceeded MAX_MESSAGE_BYTES. Its values are unknown. */
export interface OversizedChange {
  readonly kind: 'oversized';
  readonly lsn: number;
  readonly oid: number;
}

export type Change =
  | RowChange
  | LogicalMessage
  | OversizedChange
  | { readonly kind: 'truncate'; readonly lsn: number; readonly oids: readonly number[] };

export type Message =
  | Change
  | { readonly kind: 'begin'; readonly lsn: number; readonly xid: number; readonly commitMicros: number }
  /** `lsn` is the end of the commit record. */
  | { readonly kind: 'commit'; readonly lsn: number }
  | { readonly kind: 'origin'; readonly name: string; readonly originLsn: number }
  | { readonly kind: 'relation'; readonly relation: Relation }
  /** The server has sent every transaction that commits before `lsn`. */
  | { readonly kind: 'keepalive'; readonly lsn: number };

/** PostgreSQL counts time from 2000-01-01. */
export const POSTGRES_EPOCH_MICROS = 946_684_800_000_000;
/** TextDecoder returns these control characters for the bytes that a Windows code page does not define. */
const UNDEFINED_BYTE = /[\u0080-\u009F]/;

/**
 * Decodes the payload of a CopyData message. Returns undefined for a message that the source does not need.
 *
 * @param codePage decodes the names and the values. Default: UTF-8
 * @throws ConnectorFailure
 */
export function decodeMessage(bytes: Buffer, codePage?: TextDecoder): Message | undefined {
  const reader = new Reader(bytes, codePage);
  const frame = reader.tag();
  const lsn = reader.int64();
  if (frame === 'k') return { kind: 'keepalive', lsn };
  if (frame !== 'w') throw malformed(`frame type ${JSON.stringify(frame)}`);
  reader.skip(16);
  const tag = reader.tag();
  const isCut = bytes.length > MAX_MESSAGE_BYTES;
  switch (tag) {
    case 'B': {
      reader.skip(8);
      const commitMicros = reader.int64() + POSTGRES_EPOCH_MICROS;
      return { kind: 'begin', lsn, commitMicros, xid: reader.uint32() };
    }
    case 'C':
      reader.skip(9);
      return { kind: 'commit', lsn: reader.int64() };
    case 'O':
      return { kind: 'origin', originLsn: reader.int64(), name: reader.string() };
    case 'R':
      return { kind: 'relation', relation: readRelation(reader) };
    case 'Y':
      return undefined;
    case 'I':
    case 'U':
    case 'D':
      return isCut ? { kind: 'oversized', lsn, oid: reader.uint32() } : readRowChange(reader, tag, lsn);
    case 'T': {
      const oids: number[] = [];
      const count = reader.uint32();
      reader.skip(1);
      while (oids.length < count) oids.push(reader.uint32());
      return { kind: 'truncate', lsn, oids };
    }
    case 'M': {
      const isTransactional = (reader.uint8() & 1) !== 0;
      reader.skip(8);
      if (isCut) return { kind: 'message', lsn, isTransactional, isCut, ...splitCutMessage(reader.peek()) };
      return { kind: 'message', lsn, isTransactional, prefix: reader.string(), content: reader.bytes() };
    }
    default:
      throw malformed(`message type ${JSON.stringify(tag)}`);
  }
}

/** Parses an LSN such as `16/B374D848`. */
export function parseLsn(text: string): number {
  const [high = '', low = ''] = text.split('/');
  const lsn = Number.parseInt(high, 16) * 2 ** 32 + Number.parseInt(low, 16);
  if (Number.isSafeInteger(lsn)) return lsn;
  throw new ConnectorFailure(`The LSN ${text} is invalid or beyond 200000/0, which is the source's limit.`);
}

export function formatLsn(lsn: number): string {
  return [Math.floor(lsn / 2 ** 32), lsn % 2 ** 32].map((part) => part.toString(16).toUpperCase()).join('/');
}

function splitCutMessage(start: Buffer): Pick<LogicalMessage, 'prefix' | 'content'> {
  const end = start.includes(0) ? start.indexOf(0) : start.length;
  return { prefix: start.toString('utf8', 0, end), content: Buffer.copyBytesFrom(start.subarray(end + 5)) };
}

function readRelation(reader: Reader): Relation {
  const oid = reader.uint32();
  const schema = reader.string();
  const name = reader.string();
  const identity = reader.tag();
  const columns = Array.from({ length: reader.uint16() }, () => ({
    isIdentity: (reader.uint8() & 1) !== 0,
    name: reader.string(),
    typeOid: reader.uint32(),
    modifier: reader.uint32() | 0,
  }));
  return { oid, schema: schema || 'pg_catalog', name, hasFullIdentity: identity === 'f', columns };
}

function readRowChange(reader: Reader, tag: 'I' | 'U' | 'D', lsn: number): RowChange {
  const oid = reader.uint32();
  const hasOld = reader.tag() !== 'N';
  if (hasOld ? tag === 'I' : tag === 'D') throw malformed('tuple type');
  const old = hasOld ? readTuple(reader) : undefined;
  if (tag === 'D') return { kind: 'delete', lsn, oid, old, row: undefined };
  if (hasOld) reader.skip(1);
  return { kind: tag === 'I' ? 'insert' : 'update', lsn, oid, old, row: readTuple(reader) };
}

function readTuple(reader: Reader): Tuple {
  const tuple: (string | null | undefined)[] = [];
  for (let count = reader.uint16(); count > 0; count--) {
    const tag = reader.tag();
    if (tag === 't') tuple.push(reader.text());
    else if (tag === 'n') tuple.push(null);
    else if (tag === 'u') tuple.push(undefined);
    else throw malformed(`value type ${JSON.stringify(tag)}`);
  }
  return tuple;
}

function escapeBytes(bytes: Buffer): string {
  const units = Buffer.from(bytes.toString('latin1'), 'utf16le');
  for (let at = 0; at < units.length; at += 2) if (units[at]! >= 0x80) units[at + 1] = 0xdc;
  return units.toString('utf16le');
}

function malformed(what: string): ConnectorFailure {
  return new ConnectorFailure(
    `The replication stream has an invalid ${what}. Check that the server is PostgreSQL.`,
  );
}

class Reader {
  readonly #bytes: Buffer;
  readonly #codePage: TextDecoder | undefined;
  #at = 0;

  constructor(bytes: Buffer, codePage: TextDecoder | undefined) {
    this.#bytes = bytes;
    this.#codePage = codePage;
  }

  /** Returns the position before the skipped bytes. */
  skip(size: number): number {
    const at = this.#at;
    this.#at += size;
    if (size < 0 || this.#at > this.#bytes.length) throw malformed('length');
    return at;
  }

  uint8(): number {
    return this.#bytes[this.skip(1)]!;
  }

  tag(): string {
    return String.fromCharCode(this.uint8());
  }

  uint16(): number {
    return this.#bytes.readUInt16BE(this.skip(2));
  }

  uint32(): number {
    return this.#bytes.readUInt32BE(this.skip(4));
  }

  int64(): number {
    return (this.uint32() | 0) * 2 ** 32 + this.uint32();
  }

  /** Reads a string that ends with NUL. */
  string(): string {
    const end = this.#bytes.indexOf(0, this.#at);
    const text = this.#decodeFrom(this.skip(end - this.#at));
    this.skip(1);
    return text;
  }

  /** Reads a string that follows its length. */
  text(): string {
    const start = this.skip(this.uint32());
    const text = this.#decodeFrom(start);
    if (this.#codePage !== undefined && UNDEFINED_BYTE.test(text))
      return escapeBytes(this.#bytes.subarray(start, this.#at));
    if (!text.includes('\uFFFD')) return text;
    const bytes = this.#bytes.subarray(start, this.#at);
    return isUtf8(bytes) ? text : escapeBytes(bytes);
  }

  #decodeFrom(start: number): string {
    if (this.#codePage === undefined) return this.#bytes.toString('utf8', start, this.#at);
    return this.#codePage.decode(this.#bytes.subarray(start, this.#at));
  }

  /** Returns the first kilobyte of the rest. */
  peek(): Buffer {
    return this.#bytes.subarray(this.#at, this.#at + 1024);
  }

  bytes(): Uint8Array {
    return Buffer.copyBytesFrom(this.#bytes.subarray(this.skip(this.uint32()), this.#at));
  }
}
