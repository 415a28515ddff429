// Splits a byte stream into lines without decoding it. Memory use is bounded by the maximum line length.

import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';

/** Far above a broker's default record size limit of 1 MiB. */
export const MAX_LINE_BYTES = 64 * 1024 * 1024;

const LINE_FEED = 10;
const CARRIAGE_RETURN = 13;

/** Yields batches of lines without their terminators (`\n` or `\r\n`). The last line may be unterminated. */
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
