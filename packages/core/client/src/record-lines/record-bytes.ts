// Records as the CLI and the console read and write them: raw bytes, with no deserialization.

import { isUtf8 } from 'node:buffer';

export interface RecordBytes {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** Unix timestamp in ms, or -1 if there is none. */
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly HeaderBytes[];
}

export type HeaderBytes = readonly [name: string, value: Uint8Array | null];

/** A record to send. Undefined fields are filled in from the command-line options or by the producer. */
export interface RecordInput {
  readonly topic: string | undefined;
  readonly partition: number | undefined;
  readonly timestamp: number | undefined;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly HeaderBytes[];
}

// ignoreBOM keeps a byte order mark in the text, so that re-encoding yields the same bytes.
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
const encoder = new TextEncoder();

/** Returns undefined if the bytes are not valid UTF-8. */
export function tryDecodeUtf8(bytes: Uint8Array): string | undefined {
  // A fatal TextDecoder would throw, which is slow for a record with thousands of binary headers.
  return isUtf8(bytes) ? decoder.decode(bytes) : undefined;
}

export function encodeUtf8(text: string): Uint8Array {
  return encoder.encode(text);
}
