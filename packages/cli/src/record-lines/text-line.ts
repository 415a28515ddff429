// Parses text lines as records. A line is either a value or `key<separator>value`.
//
// With `tombstones`, an empty value becomes null, so `o-1:` deletes the key o-1 from a compacted topic.

import { LineError } from './json-line.ts';
import type { HeaderBytes, RecordInput } from './record-bytes.ts';

export interface TextLineForm {
  /** If undefined, records have no key. */
  readonly keySeparator: string | undefined;
  readonly tombstones: boolean;
  readonly headers: readonly HeaderBytes[];
}

/** Creates a line parser. It works on bytes, so encodings other than UTF-8 are preserved. */
export function textLineParser(form: TextLineForm): (line: Buffer) => RecordInput {
  const separator = form.keySeparator === undefined ? undefined : Buffer.from(form.keySeparator);
  const record = (key: Uint8Array | null, value: Uint8Array): RecordInput => ({
    topic: undefined,
    partition: undefined,
    timestamp: undefined,
    key,
    value: form.tombstones && value.length === 0 ? null : value,
    headers: form.headers,
  });
  if (separator === undefined) return (line) => record(null, line);
  return (line) => {
    const at = line.indexOf(separator);
    if (at < 0) {
      throw new LineError(`there is no "${form.keySeparator}" between key and value (--key-separator)`);
    }
    return record(line.subarray(0, at), line.subarray(at + separator.length));
  };
}
