// The bodies of the streaming responses: server-sent events for following a topic, and export files.
//
// Invariants:
// - A chunk is produced only when the HTTP client is ready for it. A slow client slows the fetching down.
// - An export has a line for every record that it could not decode.
// - The ID of an event is the next offset of every partition, so any console can resume from it.
import { type RecordBytes, toJsonBytes, toJsonRecord, tryDecodeUtf8 } from '@moldau/client/record-lines';
import { spreadsheetField } from '@moldau/primitives/csv';
import { ApiError, toApiError } from '../api-error.ts';
import type { ApiEnv } from '../endpoint.ts';
import { describeFailure, type PayloadDecoder } from './payload-decoder.ts';
import type { ExactRecord, SearchProgress } from './record-contract.ts';
import { type OffsetRange, type Select, sizeOf, type TopicReader } from './topic-reader.ts';

/** If the client reads nothing for this long, its read is cancelled and no longer counts as concurrent. */
const CLIENT_TIMEOUT_MS = 120_000;
/** How often a follower looks for new partitions and sends its position, which keeps proxies from closing. */
const HEARTBEAT_MS = 10_000;
/** A compressed batch can hold a record of 128 MiB, and escaping can make it six times as large. */
const MAX_RECORD_BYTES = 32 * 1024 * 1024;

type Read = Pick<TopicReader, 'clock' | 'signal'> & { readonly close: () => void };

/** Returns a body that pulls one chunk at a time, and closes the reader when it ends. */
export function toBody(
  reader: Read,
  chunks: AsyncIterator<string> | Iterator<string>,
): ReadableStream<Uint8Array> {
  const startTimer = () => reader.clock.setTimer(CLIENT_TIMEOUT_MS, () => reader.close());
  let timer = startTimer();
  reader.signal.addEventListener('abort', () => timer.cancel(), { once: true });
  return new ReadableStream(
    {
      async pull(controller) {
        timer.cancel();
        try {
          const { done, value } = await chunks.next();
          if (done === true) {
            reader.close();
            return controller.close();
          }
          controller.enqueue(Buffer.from(value));
          if (!reader.signal.aborted) timer = startTimer();
        } catch (error) {
          reader.close();
          throw error;
        }
      },
      cancel: () => reader.close(),
    },
    { highWaterMark: 0 },
  );
}

/** Starts a read that has no TopicReader. Its signal is aborted with the request, or by `close()`. */
export function startRead({ call, clock }: ApiEnv['Variables']): Read {
  const closed = new AbortController();
  return { clock, signal: AbortSignal.any([call.signal, closed.signal]), close: () => closed.abort() };
}

/** Formats a server-sent event. JSON has no line breaks, so a record cannot forge an event. */
export const event = (name: string, data: unknown, id?: string): string =>
  `event: ${name}\n${id === undefined ? '' : `id: ${id}\n`}data: ${JSON.stringify(data)}\n\n`;

/** Ends the events with an `error` event if they fail, because the status has already been sent. */
export async function* withErrorEvent(
  events: AsyncIterable<string>,
  onError: (error: unknown) => void,
): AsyncGenerator<string> {
  try {
    yield* events;
  } catch (error) {
    const known = toApiError(error);
    if (known === undefined) onError(error);
    const {
      status = 500,
      code = 'INTERNAL_ERROR',
      message = "The request failed. See the server's log.",
    } = known ?? {};
    yield event('error', { status, code, message });
  }
}

export const formatPosition = (offsets: Iterable<readonly [partition: number, offset: number]>): string =>
  Array.from(offsets, (pair) => pair.join(':')).join();

export const parsePosition = (position: string): Map<number, number> =>
  new Map(position.split(',').map((pair) => pair.split(':').map(Number) as [number, number]));

interface FollowOptions {
  /** The next offset of each partition. */
  readonly offsets: Map<number, number>;
  readonly addsNewPartitions: boolean;
  readonly select: Select<unknown>;
  readonly skipped: () => Pick<SearchProgress, 'skipped' | 'skippedRecords'>;
}

/** Yields events until the reader is closed. */
export async function* follow(reader: TopicReader, options: FollowOptions): AsyncGenerator<string> {
  const { offsets, addsNewPartitions, select } = options;
  let reported = options.skipped();
  const position = (): string => event('position', (reported = options.skipped()), formatPosition(offsets));
  const hasNewPartitions = (): boolean => addsNewPartitions && offsets.size < reader.partitionCount;
  yield position();
  for (;;) {
    while (hasNewPartitions()) offsets.set(offsets.size, 0);
    const ranges = Array.from(offsets, ([partition, start]) => ({ partition, start, end: Infinity }));
    let heartbeatAt = reader.clock.monotonic();
    for await (const slice of reader.read(ranges, select)) {
      if (slice !== undefined) {
        offsets.set(slice.partition, slice.nextOffset);
        if (slice.items.length > 0) yield event('records', slice.items, formatPosition(offsets));
        if (options.skipped().skipped > reported.skipped) yield position();
      }
      if (reader.clock.monotonic() - heartbeatAt < HEARTBEAT_MS) continue;
      yield position();
      await reader.refresh();
      if (hasNewPartitions()) break;
      heartbeatAt = reader.clock.monotonic();
    }
  }
}

function requireFormattable(record: RecordBytes): RecordBytes {
  const size = sizeOf(record);
  if (size <= MAX_RECORD_BYTES) return record;
  throw new ApiError(
    413,
    'RECORD_TOO_LARGE',
    `The record at offset ${record.offset} of ${record.topic}-${record.partition} has ${size} bytes. ` +
      `The HTTP API returns at most ${MAX_RECORD_BYTES}. Use "moldau consume".`,
  );
}

/** @throws ApiError 413 if the record is too large */
export const toExactRecord = (record: RecordBytes): ExactRecord => toJsonRecord(requireFormattable(record));

/** @param cells the key, the value, the headers and the error. Undefined is an empty cell. */
function csvRow(
  { partition, offset, timestamp }: RecordBytes,
  cells: readonly (string | undefined)[],
): string {
  const time = timestamp < 0 ? '' : ((new Date(timestamp).toJSON() as string | null) ?? timestamp);
  const fields = cells.map((text) => (text === undefined ? '' : spreadsheetField(text)));
  return `${[partition, offset, time, ...fields].join()}\r\n`;
}

function toCsvRow(record: RecordBytes, decoder: PayloadDecoder): string {
  const pairs = requireFormattable(record).headers.map(([name, bytes]) => [name, toJsonBytes(bytes)]);
  const errors: string[] = [];
  const payloads = (['key', 'value'] as const).map((part) => {
    const bytes = record[part];
    if (bytes === null) return undefined;
    const { json, error } = decoder.decode(record, part);
    if (error !== undefined) errors.push(describeFailure(part, error));
    return json ?? tryDecodeUtf8(bytes) ?? JSON.stringify(toJsonBytes(bytes));
  });
  const headers = pairs.length === 0 ? undefined : JSON.stringify(pairs);
  return csvRow(record, [...payloads, headers, errors.join(' ') || undefined]);
}

interface ExportFormat {
  readonly heading: string;
  readonly line: (record: RecordBytes, decoder: PayloadDecoder) => string;
  /** Reports a record that may or may not match. The line has no content that could be produced again. */
  readonly skippedLine: (record: RecordBytes, reason: string) => string;
}

export const EXPORT_FORMATS: Readonly<Record<'jsonl' | 'csv', ExportFormat>> = {
  jsonl: {
    heading: '',
    line: (record) => `${JSON.stringify(toExactRecord(record))}\n`,
    skippedLine: ({ topic, partition, offset }, skipped) =>
      `${JSON.stringify({ topic, partition, offset, skipped })}\n`,
  },
  csv: {
    // Without the byte order mark, Excel does not read the file as UTF-8.
    heading: '\uFEFFpartition,offset,timestamp,key,value,headers,error\r\n',
    line: toCsvRow,
    skippedLine: (record, reason) => csvRow(record, [undefined, undefined, undefined, `Skipped: ${reason}`]),
  },
};

/** Yields the heading and then the lines of the ranges. A failure aborts the download. */
export async function* exportLines(
  reader: TopicReader,
  ranges: readonly OffsetRange[],
  heading: string,
  select: Select<string>,
): AsyncGenerator<string> {
  if (heading !== '') yield heading;
  for await (const slice of reader.read(ranges, select))
    if (slice !== undefined && slice.items.length > 0) yield slice.items.join('');
}
