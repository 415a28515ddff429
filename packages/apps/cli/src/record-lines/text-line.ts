// Parses text lines as records. A line is either a value or `key<separator>value`.
//
// With `tombstones`, an empty value becomes null. For example, if the separator is a colon, the line
// `order-1:` deletes the key `order-1` from a compacted topic.

import { type HeaderBytes, LineError, type RecordInput } from '@moldau/client/record-lines';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';

export interface TextLineOptions {
  /** The text between key and value. If undefined, records have no key. */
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

/**
 * The maximum line length, which bounds memory use. It is far above a broker's default record size limit of 1
 * MiB.
 */
export const MAX_LINE_BYTES = 64 * 1024 * 1024;

const LINE_FEED = 10;
const CARRIAGE_RETURN = 13;

/**
 * Splits a byte stream into lines without decoding it. Yields batches of lines without their terminators
 * (`\n` or `\r\n`). The last line may be unterminated.
 */
export async function* splitLines(
  source: AsyncIterable<Buffer>,
  maxBytes: number = MAX_LINE_BYTES,
): AsyncGenerator<readonly Buffer[], void, void> {
  let partial: Buffer[] = [];
  let partialBytes = 0;
  for await (const chunk of source) {
    const lines: Buffer[] = [];
    let from = 0;
    for (let at = chunk.indexOf(LINE_FEED); at >= 0; at = chunk.indexOf(LINE_FEED, from)) {
      if (partial.length === 0) {
        lines.push(chunk.subarray(from, at > from && chunk[at - 1] === CARRIAGE_RETURN ? at - 1 : at));
      } else {
        lines.push(stripCarriageReturn(Buffer.concat([...partial, chunk.subarray(from, at)])));
        partial = [];
        partialBytes = 0;
      }
      from = at + 1;
    }
    if (from < chunk.length) {
      partial.push(chunk.subarray(from));
      partialBytes += chunk.length - from;
    }
    if (lines.length > 0) yield lines;
    if (partialBytes > maxBytes) {
      throw new CommandFailure(
        EXIT.failed,
        `An input line is longer than ${maxBytes} bytes. Check that the input has one record per line.`,
      );
    }
  }
  if (partial.length > 0) yield [stripCarriageReturn(Buffer.concat(partial))];
}

function stripCarriageReturn(line: Buffer): Buffer {
  return line.at(-1) === CARRIAGE_RETURN ? line.subarray(0, -1) : line;
}
