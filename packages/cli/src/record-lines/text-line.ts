// Parses text lines as records. A line is either a value or `key<separator>value`.
//
// With `tombstones`, an empty value becomes null, so `o-1:` deletes the key o-1 from a compacted topic.

import { LineError } from './json-line.ts';
import type { HeaderBytes, RecordInput } from './record-bytes.ts';

export interface TextLineOptions {
  /** If undefined, records have no key. */
  readonly keySeparator: string | undefined;
  readonly tombstones: boolean;
  readonly headers: readonly HeaderBytes[];
}

/** Creates a line parser. It works on bytes, so encodings other than UTF-8 are preserved. */
export function createTextLineParser(options: TextLineOptions): (line: Buffer) => RecordInput {
  const separator = options.keySeparator === undefined ? undefined : Buffer.from(options.keySeparator);
  const record = (key: Uint8Array | null, value: Uint8Array): RecordInput => ({
    topic: undefined,
    partition: undefined,
    timestamp: undefined,
    key,
    value: options.tombstones && value.length === 0 ? null : value,
    headers: options.headers,
  });
  if (separator === undefined) return (line) => record(null, line);
  return (line) => {
    const at = line.indexOf(separator);
    if (at < 0) {
      throw new LineError(`there is no "${options.keySeparator}" between key and value (--key-separator)`);
    }
    return record(line.subarray(0, at), line.subarray(at + separator.length));
  };
}
