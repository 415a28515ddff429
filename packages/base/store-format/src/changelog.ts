// The records of a store's changelog topic. They are text, so any consumer can show them.
//
//   key          value
//   STORE KEY    TIMESTAMP SPACE ENCODED-VALUE      an entry
//   STORE KEY    null                               a deletion
//   !            JSON                               the header, which ends each transaction
//
// The topic is compacted and has no retention time. Expired windows are deleted with tombstones, so no state
// is lost while an application is idle.

import { applicationPrefix } from '@moldau/protocol/reserved-names';
import type { Encoded } from './encoding.ts';

export interface Entry {
  readonly value: Encoded;
  /** Milliseconds since the Unix epoch. */
  readonly timestamp: number;
}

/** A summary of entries that detects missing, surplus and outdated ones. */
export interface Digest {
  readonly entries: number;
  readonly checksum: number;
}

/** The state of the operator that owns the store, apart from its entries. */
export interface Progress {
  /** The highest timestamp of the operator's records, or -1. */
  readonly observed: number;
  /** The event time at which the operator closes windows, or -1. */
  readonly time: number;
  /** The next unused sequence number. */
  readonly sequence: number;
  /** For a queue, the sequence number of its first entry. */
  readonly head: number;
}

/** The last changelog record of each transaction. */
export interface Header extends Digest, Progress {
  /** The number of transactions that have changed the store. */
  readonly version: number;
  /** What the transaction has committed for each input topic. Only a restored header has it. */
  readonly inputs?: Readonly<Record<string, unknown>> | undefined;
}

/** No store key has this text. */
export const HEADER_KEY = '!';
/** A changelog in another format is not restored, even if the application's description is lost. */
export const HEADER_FORMAT = 1;

export function changelogTopic(applicationId: string, store: string): string {
  return `${applicationPrefix(applicationId)}${store}-changelog`;
}

export function formatEntry({ timestamp, value }: Entry): string {
  return `${timestamp} ${value}`;
}

export function parseEntry(value: string): Entry {
  const space = value.indexOf(' ');
  const text = value.slice(space + 1);
  const isNumber = text[0] === '-' || (text[0]! >= '0' && text[0]! <= '9');
  return { value: isNumber ? Number(text) : text, timestamp: Number(value.slice(0, space)) || 0 };
}

export function formatHeader(header: Header): string {
  return JSON.stringify({ format: HEADER_FORMAT, ...header });
}

export function parseHeader(text: string | null): Header | undefined {
  try {
    const { format, version, entries, checksum, observed, time, sequence, head, inputs } = JSON.parse(
      text!,
    ) as Header & { format: unknown };
    const header = { version, entries, checksum, observed, time, sequence, head };
    return format === HEADER_FORMAT && Object.values(header).every(Number.isSafeInteger)
      ? { ...header, ...(inputs && { inputs }) }
      : undefined;
  } catch {
    return undefined;
  }
}
