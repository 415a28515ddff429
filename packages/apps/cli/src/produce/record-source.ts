// The input of `moldau produce`. A record is either one line of standard input or of a file, or one whole
// file.
//
//   readLines() ──> batch of lines ──> parseRecord(line, lineNumber) ──> record to send
//                                      describeLine(lineNumber) ──> "orders.txt, line 7", for messages
//
// Invariants:
// - No promise is allocated per line. Only JSON lines are decoded to strings.
// - A line is parsed only after all earlier lines have been sent.

import { createReadStream, type Stats, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import {
  type HeaderBytes,
  LineError,
  parseJsonLine,
  type RecordInput,
  tryDecodeUtf8,
} from '@moldau/client/record-lines';
import { redrive } from '@moldau/protocol/records/dead-letter';
import { usageFailure } from '../command/command-failure.ts';
import { createTextLineParser, splitLines } from '../record-lines/text-line.ts';

export const PRODUCE_FORMATS = ['lines', 'json', 'files'] as const;
export type ProduceFormat = (typeof PRODUCE_FORMATS)[number];

/** Encodes keys and values with their schemas. Its functions throw LineError. */
export interface RecordEncoder {
  readonly encodesValues: boolean;
  /** Encodes the text of a key or value. Returns `bytes` itself if the part has no schema. */
  encodeText(part: 'key' | 'value', bytes: Uint8Array | null): Uint8Array | null;
  parseJsonLine(line: string): RecordInput;
}

export interface SourceOptions {
  readonly encoder?: RecordEncoder | undefined;
  readonly format: ProduceFormat;
  readonly keySeparator: string | undefined;
  readonly tombstones: boolean;
  /** If set, each line is a dead letter from this topic, and is converted back to the record that failed. */
  readonly redriveTo?: string | undefined;
  readonly headers: readonly HeaderBytes[];
  /** Aborting this signal stops reading, even while waiting for input. */
  readonly signal: AbortSignal;
  /** Called with the size of each chunk read. */
  readonly onRead: (bytes: number) => void;
  /**
   * If set, this callback receives each invalid line, and the line is skipped. Otherwise the first invalid
   * line causes an error.
   */
  readonly onBadLine: ((where: string, problem: string) => void) | undefined;
}

/** The hint for a user who passes a value instead of a file name. */
const VALUE_HINT = 'To send a value, use standard input: echo hello | moldau produce TOPIC';

export class RecordSource {
  readonly #files: readonly string[];
  readonly #options: SourceOptions;
  readonly #parse: (line: Buffer) => RecordInput;
  /** The files opened so far, each with the total number of lines in the files before it. */
  readonly #openedFiles: { readonly name: string; readonly linesBefore: number }[] = [];
  #linesRead = 0;

  constructor(files: readonly string[], options: SourceOptions) {
    this.#options = options;
    this.#files = files.length === 0 ? ['-'] : files;
    const { encoder, redriveTo } = options;
    if (options.format === 'json') {
      this.#parse = (line) => {
        const text = decodeStrictUtf8(line);
        const record = encoder === undefined ? parseJsonLine(text) : encoder.parseJsonLine(text);
        return withHeaders(redriveTo === undefined ? record : toRedriven(record, redriveTo), options.headers);
      };
    } else if (redriveTo !== undefined) {
      throw usageFailure('--redrive requires --format json, because only that format has headers.');
    } else if (options.format === 'lines') {
      this.#parse = withEncoder(createTextLineParser(options), encoder);
    } else {
      if (files.length === 0)
        throw usageFailure(
          '--format files requires at least one file. Each file becomes the value of one record.',
        );
      const parse = createTextLineParser({ ...options, keySeparator: undefined, tombstones: false });
      this.#parse = withEncoder(parse, encoder);
    }
  }

  /**
   * Yields batches of lines, or whole files. Line numbers start at 1 and continue across files.
   * @throws CommandFailure
   */
  async *readLines(): AsyncGenerator<readonly Buffer[], void, void> {
    for (const file of this.#files) {
      this.#openedFiles.push({ name: file === '-' ? 'standard input' : file, linesBefore: this.#linesRead });
      if (this.#options.format === 'files') {
        this.#linesRead++;
        yield [await readWholeFile(file)];
        continue;
      }
      const stream: Readable = file === '-' ? process.stdin : createReadStream(file);
      for await (const lines of splitLines(readChunks(stream, this.#options))) {
        // If reading was aborted, the last line might be incomplete, so discard these lines.
        if (this.#options.signal.aborted) return;
        this.#linesRead += lines.length;
        yield lines;
      }
    }
  }

  /**
   * Parses one line. Returns undefined if the line is skipped.
   * @throws CommandFailure if the line is invalid and `onBadLine` is not set
   */
  parseRecord(line: Buffer, lineNumber: number): RecordInput | undefined {
    const { format, onBadLine, encoder, tombstones } = this.#options;
    const hasJsonLines =
      format === 'json' || (format === 'lines' && encoder?.encodesValues === true && !tombstones);
    if (hasJsonLines && isBlank(line)) return undefined;
    try {
      return this.#parse(line);
    } catch (error) {
      if (!(error instanceof LineError)) throw error;
      const location = this.describeLine(lineNumber);
      if (onBadLine === undefined)
        throw usageFailure(
          `${location} is not a valid record: ${error.message}.`,
          'Use --skip-bad-lines to skip invalid lines.',
        );
      onBadLine(location, error.message);
      return undefined;
    }
  }

  /** Returns the file name and line number, for messages. */
  describeLine(lineNumber: number): string {
    const { name, linesBefore } = this.#openedFiles.findLast((file) => file.linesBefore < lineNumber)!;
    return this.#options.format === 'files' ? name : `${name}, line ${lineNumber - linesBefore}`;
  }
}

/** Returns the total size of the files, or undefined if any input is standard input or a pipe. */
export function totalFileBytes(files: readonly string[]): number | undefined {
  if (files.length === 0) return undefined;
  let sum = 0;
  for (const file of files) {
    const stats = file === '-' ? undefined : statFile(file);
    if (stats?.isDirectory() === true) throw usageFailure(`${file} is a directory, not a file.`, VALUE_HINT);
    if (stats?.isFile() !== true) return undefined;
    sum += stats.size;
  }
  return sum;
}

function statFile(file: string): Stats {
  try {
    return statSync(file);
  } catch (error) {
    throw toReadFailure(error);
  }
}

function toReadFailure(error: unknown): Error {
  const { code, message } = error as NodeJS.ErrnoException;
  const hint = code === 'ENOENT' ? VALUE_HINT : undefined;
  return usageFailure(`Cannot read the file: ${message}`, hint);
}

/** Yields the stream's chunks until it ends or the signal aborts. */
async function* readChunks(
  stream: Readable,
  { signal, onRead }: SourceOptions,
): AsyncGenerator<Buffer, void, void> {
  const stop = (): void => void stream.destroy();
  signal.addEventListener('abort', stop, { once: true });
  if (signal.aborted) stop();
  try {
    for await (const chunk of stream as AsyncIterable<Buffer>) {
      onRead(chunk.length);
      yield chunk;
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    signal.removeEventListener('abort', stop);
  }
}

async function readWholeFile(file: string): Promise<Buffer> {
  try {
    return await readFile(file);
  } catch (error) {
    throw toReadFailure(error);
  }
}

/** @throws LineError if the line is not valid UTF-8, because decoding it would change its bytes */
function decodeStrictUtf8(line: Buffer): string {
  const text = tryDecodeUtf8(line);
  if (text === undefined) throw new LineError('invalid UTF-8');
  return text;
}

function withEncoder(
  parse: (line: Buffer) => RecordInput,
  encoder: RecordEncoder | undefined,
): (line: Buffer) => RecordInput {
  if (encoder === undefined) return parse;
  return (line) => {
    const record = parse(line);
    return {
      ...record,
      key: encoder.encodeText('key', record.key),
      value: encoder.encodeText('value', record.value),
    };
  };
}

/**
 * Returns the record that a dead letter was made from, addressed to its original partition.
 *
 * @throws LineError if the record is not a dead letter from `to`, or is not a complete copy
 */
function toRedriven(deadLetter: RecordInput, to: string): RecordInput {
  const result = redrive(deadLetter);
  if (result.state === 'not-a-dead-letter')
    throw new LineError('it has no dead-letter headers that name its origin');
  const { topic, partition, offset } = result.origin;
  if (topic !== to) throw new LineError(`it is a dead letter from ${topic}, and not from ${to}`);
  if (result.state === 'incomplete')
    throw new LineError(
      offset < 0
        ? 'it is not a complete copy of the rejected record'
        : `it is not a complete copy of the record at offset ${offset} of ${topic}-${partition}`,
    );
  const { record, address } = result;
  return withHeaders(
    { ...record, topic, partition: address.partition, timestamp: undefined },
    address.headers,
  );
}

function withHeaders(record: RecordInput, headers: readonly HeaderBytes[]): RecordInput {
  return headers.length === 0 ? record : { ...record, headers: [...record.headers, ...headers] };
}

function isBlank(line: Buffer): boolean {
  return line.every((byte) => byte === 32 || byte === 9);
}
