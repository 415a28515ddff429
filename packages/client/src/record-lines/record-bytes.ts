// Records as the CLI and the console read and write them: raw bytes, with no deserialization.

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
const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

/** Returns undefined if the bytes are not valid UTF-8. */
export function tryDecodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return strictDecoder.decode(bytes);
  } catch {
    return undefined;
  }
}

export function encodeUtf8(text: string): Uint8Array {
  return encoder.encode(text);
}
