// `moldau consume`: reads records from a start position, up to the current end or continuously, with or
// without a consumer group.
//
//   topics, patterns ──> partitions and start offsets ──> consumer ──> filter ──> printer ──> stdout
//
// A record is printed with a template, as a JSON line, as a YAML document, or in the default format. On a
// terminal, the default format prefixes the value with the position, time and key.
//
//   piped      value
//   terminal   orders-0 @12  2026-11-24T10:00:00.000Z  o-1  value
//
// Invariants:
// - A stall is reported once. It is reported again only after the consumer has recovered.

import type { Admin, Consumer, ConsumerRecord } from '@moldau/client';
import { escapeControlChars, partitionKey } from '@moldau/primitives';
import { createAdmin } from '@moldau/client/admin';
import {
  allOf,
  type Filter,
  FilterError,
  parseExactJson,
  parseFilter,
  type RecordBytes,
  toJsonRecord,
  tryDecodeUtf8,
} from '@moldau/client/record-lines';
import { MAX_RECORD_HEADERS } from '@moldau/protocol/records';
import { namesSchema, type RecordPart } from '@moldau/schemas/client/wire-format';
import { type Command, Option } from 'commander';
import type { ScalarTag } from 'yaml';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { CommandFailure, notFound, usageFailure } from '../command/command-failure.ts';
import { GRACE_PERIOD_MS } from '../command/connection-watch.ts';
import { EXIT, type ExitCode } from '../command/exit-code.ts';
import { hiddenAlias } from '../command/option-alias.ts';
import { collect, integerInRange, parseNumberList } from '../command/option-values.ts';
import { addRegistryOptions } from '../command/registry-options.ts';
import { formatTimestamp } from '../output/format.ts';
import type { Output } from '../output/output.ts';
import { type DecodedRecord, parseTemplate } from '../record-lines/template.ts';
import { globToRegExp, isPattern, resolveTopics } from '../topics/topic-arguments.ts';
import { createEndSignal, EndWatch } from './end-watch.ts';
import { createOffsetsReader, findLastRecordOffsets, SHORT_WAIT_MS } from './last-records.ts';
import { watchStdoutPipe } from './pipe-watch.ts';
import type { SchemaDecoding } from './schema-decoding.ts';
import { parseStartPosition, resolveStartOffset } from './start-position.ts';

/** Makes the YAML library print the digits of a number that `parseExactJson` kept as raw JSON text. */
const EXACT_NUMBER_TAG: ScalarTag = {
  tag: 'tag:yaml.org,2002:float',
  default: true,
  identify: (value) => (JSON as unknown as { isRawJSON(value: unknown): boolean }).isRawJSON(value),
  resolve: Number,
  stringify: ({ value }) => JSON.stringify(value),
};

const LINE_END = Buffer.from('\n');
const EMPTY = Buffer.alloc(0);
/**
 * The maximum size of a record's key plus value, unless only the raw value is printed. The limit bounds
 * memory use: a compressed batch can hold a record of 128 MiB, and escaping can make that record six times as
 * large.
 */
const MAX_FORMATTED_BYTES = 32 * 1024 * 1024;

const STALL_POLL_INTERVAL_MS = 250;

interface ConsumeOptions {
  readonly group?: string;
  readonly from?: string;
  readonly last?: number;
  readonly partition?: readonly number[];
  readonly count?: number;
  readonly exit?: boolean;
  readonly format?: string;
  readonly filter?: readonly string[];
  readonly decode?: boolean;
  readonly decodeKey?: boolean;
  readonly skipBadRecords?: boolean;
  readonly isolation: 'read_committed' | 'read_uncommitted';
}

export function addConsume(parent: Command): void {
  addRegistryOptions(clientCommand(parent, 'consume <topics...>'))
    .description(
      'Read records from topics, given by name or pattern (orders-*). Runs until Ctrl-C, unless ' +
        '--exit or --count is used.',
    )
    .option(
      '--from <position>',
      'earliest, latest, an offset or a time (2026-11-24T10:00, -2h) (default: latest, or earliest ' +
        'with --exit; a group resumes from its committed offsets)',
    )
    .option('--last <n>', 'start this many records before the end of each partition', integerInRange(1))
    .option('-P, --partition <list>', 'only these partitions, such as 0,3-5', parseNumberList)
    .addOption(hiddenAlias('-p', 'partition', parseNumberList))
    .option('-e, --exit', 'exit at the current end of the topics')
    .option('-n, --count <n>', 'exit after this many records', integerInRange(1))
    .option('-g, --group <group>', 'consume as a member of this group and commit offsets')
    .option('-d, --decode', 'decode Avro, Protobuf and JSON Schema values to JSON, with the schema registry')
    .option('--decode-key', 'the same for keys')
    .option('--skip-bad-records', 'report and skip records that cannot be decoded')
    .option('-f, --format <template>', 'output template, such as "%t-%p @%o %k: %s\\n"; see below')
    .option(
      '--filter <condition>',
      'print only matching records: key=o-1, text~error, header.a=1, json.total>100; may be repeated',
      collect,
    )
    .addOption(
      new Option(
        '--isolation <level>',
        'read_uncommitted also returns records of open and aborted transactions',
      )
        .choices(['read_committed', 'read_uncommitted'])
        .default('read_committed'),
    )
    .addHelpText(
      'after',
      '\nOn a terminal, each record is shown with its position, time and key. A pipe or file gets one value per line; -f "%k %s\\n" adds keys.\n' +
        '\nTemplates: %t topic  %p partition  %o offset  %k key  %s value  %h headers  %T timestamp  %K %S sizes  %%\n' +
        '           %{time}  %{header:NAME}  %{json:a.b}  %{key:hex}  %{value:hex}  %{value:base64}  \\n  \\t\n' +
        '-o json writes lossless JSON lines that "moldau produce -F json" can read.',
    )
    .action(
      commandAction<ConsumeOptions>(async (context, options, topics: string[]) => {
        if (options.from !== undefined && options.last !== undefined)
          throw usageFailure('--from and --last cannot be used together.');
        if (options.group !== undefined && (options.partition !== undefined || options.last !== undefined)) {
          throw usageFailure(
            '--partition and --last cannot be used with --group, because the group assigns partitions and ' +
              'tracks offsets.',
          );
        }
        if (options.skipBadRecords === true && options.decode !== true && options.decodeKey !== true)
          throw usageFailure('--skip-bad-records requires --decode or --decode-key.');
        return consume(context, options, topics);
      }),
    );
}

interface OpenedConsumer {
  readonly consumer: Consumer;
  /** The end offset of each partition at startup, keyed by `topic partition`. */
  readonly endOffsets: ReadonlyMap<string, number>;
}

async function consume(
  context: CommandContext,
  options: ConsumeOptions,
  topics: readonly string[],
): Promise<ExitCode> {
  const matchesFilter = allOf((options.filter ?? []).map(parseFilterOption));
  const decoded = (['key', 'value'] as const).filter((part) =>
    part === 'key' ? options.decodeKey : options.decode,
  );
  const decoder = await createDecoder(context, options, decoded);
  const print = await createRecordPrinter(context.output, options.format, decoded);
  let suggestsDecoding =
    decoder === undefined && context.terminal.interactive && context.output.format === 'table';
  const kafka = await context.kafka();
  const admin = createAdmin(kafka.cluster);
  const { consumer, endOffsets } = await openConsumer(context, options, admin, topics);
  using stop =
    options.exit === true
      ? createEndSignal(new EndWatch(consumer, endOffsets, options.group !== undefined))
      : watchStdoutPipe();
  const stallTimeoutMs = options.exit === true ? context.connection.timeout : Infinity;
  using stalls = watchStalls(consumer, stallTimeoutMs, (text) => context.note(text));
  const signal = AbortSignal.any([context.signal, stop.signal, stalls.signal]);
  let printed = 0;
  let isInBatch = false;
  using notJson = reportNotJson(context, options);
  try {
    for await (const batch of consumer.batches({ signal })) {
      isInBatch = true;
      const end = options.exit !== true ? Infinity : (endOffsets.get(partitionKey(batch)) ?? 0);
      let lastProcessed: ConsumerRecord | undefined;
      for (const record of batch.records) {
        if (record.offset >= end) break;
        lastProcessed = record;
        const rawRecord = toRecordBytes(
          record as ConsumerRecord<string, Uint8Array | null, Uint8Array | null>,
        );
        const shown =
          decoder === undefined
            ? rawRecord
            : await decoder.decode(rawRecord, (name) => record.headers.get(name));
        if (shown === undefined) continue;
        const verdict = matchesFilter(shown);
        if (verdict === undefined) notJson.add(shown);
        if (verdict !== true) continue;
        if (suggestsDecoding && hasSchemaId(shown)) {
          suggestsDecoding = false;
          context.note('The values seem to start with a schema id. Pass --decode to print them as JSON.');
        }
        const backpressure = print(shown);
        if (backpressure !== undefined) await backpressure;
        if (++printed === options.count) break;
      }
      // A group must not commit records that are still in the output's buffer.
      if (options.group !== undefined) await context.output.flush();
      if (lastProcessed !== undefined) consumer.processed(lastProcessed);
      if (printed === options.count) break;
      const firstPastEnd = batch.records.find(({ offset }) => offset >= end);
      // With --exit, leave records that were produced after startup for the group's next run. Without the
      // seek, requesting another batch would mark them as processed.
      if (firstPastEnd !== undefined) {
        consumer.pause([batch]);
        consumer.seek(batch, firstPastEnd.offset);
      }
      // When consuming continuously or printing to a terminal, show each record as soon as it arrives.
      if (options.exit !== true || context.terminal.interactive) await context.output.flush();
      stalls.recordProgress();
      isInBatch = false;
    }
  } catch (error) {
    // The end signal can fire while the last batch is being decoded. It must not hide that batch's error.
    if (!signal.aborted || (isInBatch && !context.signal.aborted)) throw error;
  }
  if (!stop.signal.aborted && printed !== options.count) stalls.signal.throwIfAborted();
  return finish(context, consumer);
}

/** Reports the first record that a `json.` filter cannot examine at once, and their number at the end. */
function reportNotJson(
  context: CommandContext,
  { decode }: ConsumeOptions,
): Disposable & { add(record: RecordBytes): void } {
  let count = 0;
  return {
    add(record) {
      if (count++ > 0) return;
      const { topic, partition, offset } = record;
      const hint = decode !== true && hasSchemaId(record) ? ' Pass --decode to apply its schema.' : '';
      context.note(
        `The filter skipped the record at offset ${offset} of ${topic}-${partition}, because its value is not JSON.${hint}`,
      );
    },
    [Symbol.dispose]() {
      if (count > 1) context.note(`The filter skipped ${count} records whose values are not JSON.`);
    },
  };
}

/** Returns undefined if nothing is decoded. The codecs are loaded only if they are needed. */
async function createDecoder(
  context: CommandContext,
  options: ConsumeOptions,
  parts: readonly RecordPart[],
): Promise<SchemaDecoding | undefined> {
  if (parts.length === 0) return undefined;
  const registry = await context.registry();
  const { SchemaDecoding } = await import('./schema-decoding.ts');
  return new SchemaDecoding(context, registry, parts, options.skipBadRecords === true);
}

function hasSchemaId({ value }: RecordBytes): boolean {
  return value !== null && namesSchema(value, undefined);
}

async function finish(context: CommandContext, consumer: Consumer): Promise<ExitCode> {
  await context.output.flush();
  await consumer.close();
  return context.signal.aborted ? EXIT.interrupted : EXIT.ok;
}

async function openConsumer(
  context: CommandContext,
  options: ConsumeOptions,
  admin: Admin,
  topicArgs: readonly string[],
): Promise<OpenedConsumer> {
  const names = await resolveTopics(admin, topicArgs, context.call);
  const described = (await admin.topics.describe(names, context.call)).orThrow();
  const selectedPartitions = described.flatMap(({ name, partitions }) =>
    partitions
      .filter(({ partition }) => options.partition?.includes(partition) ?? true)
      .map(({ partition }) => ({ topic: name, partition })),
  );
  if (selectedPartitions.length === 0)
    throw notFound(
      `There is no such partition in ${names.join(', ')}.`,
      '"moldau topics describe" lists the partitions.',
    );
  const start = parseStartPosition(
    options.from ?? (options.exit === true ? 'earliest' : 'latest'),
    Date.now(),
  );
  const listOffsets = async (at: 'earliest' | 'latest' | { time: number }): Promise<readonly number[]> => {
    const offsetSpecs = selectedPartitions.map((each) => ({ ...each, at }));
    const results = await admin.offsets.list(offsetSpecs, { ...context.call, isolation: options.isolation });
    return results.orThrow().map(({ offset }) => offset);
  };
  const latest = await listOffsets('latest');
  const endOffsets = new Map(selectedPartitions.map((each, at) => [partitionKey(each), latest[at]!]));
  const kafka = await context.kafka();
  // With --exit or --count, use a short fetch wait, so that an empty fetch does not delay the exit.
  const fetch = options.exit === true || options.count !== undefined ? { maxWait: SHORT_WAIT_MS } : {};
  if (options.group !== undefined) {
    const patterns = topicArgs.map((text) => (isPattern(text) ? globToRegExp(text) : text));
    if (start.at === 'offset')
      throw usageFailure(
        '--from cannot be an offset with --group, because a group starts at its committed offsets.',
        `Run "moldau groups seek ${options.group} --to offset:${start.offset}", then consume without --from.`,
      );
    const from = start.at === 'time' ? { time: start.time } : start.at === 'latest' ? 'latest' : 'earliest';
    return {
      consumer: kafka.consumer({
        group: options.group,
        topics: patterns,
        from,
        isolation: options.isolation,
        fetch,
      }) as Consumer,
      endOffsets,
    };
  }
  const { isolation, last } = options;
  const earliest = last === undefined && start.at === 'latest' ? latest : await listOffsets('earliest');
  const fromTime = start.at === 'time' ? await listOffsets({ time: start.time }) : undefined;
  const ranges = selectedPartitions.map((each, at) => ({ ...each, start: earliest[at]!, end: latest[at]! }));
  const offsets =
    last === undefined
      ? ranges.map((each, at) => resolveStartOffset(start, { ...each, fromTime: fromTime?.[at] }))
      : await findLastRecordOffsets(ranges, last, createOffsetsReader(kafka, isolation, context.signal));
  const assign = selectedPartitions.map((each, at) => ({ ...each, offset: offsets[at]! }));
  return { consumer: kafka.consumer({ assign, isolation, fetch }) as Consumer, endOffsets };
}

function toRecordBytes(record: ConsumerRecord<string, Uint8Array | null, Uint8Array | null>): RecordBytes {
  const { topic, partition, offset, timestamp, key, value } = record;
  return {
    topic,
    partition,
    offset,
    timestamp,
    key,
    value,
    // Headers are decoded on use, so that a record with too many headers fails only in the formats that print
    // headers.
    get headers() {
      if (record.headers.size > MAX_RECORD_HEADERS)
        throw new CommandFailure(
          EXIT.failed,
          `The record at offset ${offset} of ${topic}-${partition} has ${record.headers.size} headers. The limit is ${MAX_RECORD_HEADERS}.`,
          'Use an output format without headers, or start after this offset.',
        );
      return record.headers.size === 0 ? [] : [...record.headers];
    },
  };
}

function parseFilterOption(text: string): Filter {
  try {
    return parseFilter(text);
  } catch (error) {
    throw error instanceof FilterError ? usageFailure(error.message) : error;
  }
}

type RecordPrinter = (record: DecodedRecord) => Promise<void> | undefined;

/**
 * Returns the printer for the selected template or output format.
 * @param decoded the parts of each record that are JSON text
 * @throws CommandFailure if the template is invalid
 */
async function createRecordPrinter(
  output: Output,
  template: string | undefined,
  decoded: readonly RecordPart[],
): Promise<RecordPrinter> {
  if (
    template === undefined &&
    output.format !== 'json' &&
    output.format !== 'yaml' &&
    !output.terminal.interactive
  ) {
    return (record) => {
      void output.write(record.value ?? EMPTY);
      return output.write(LINE_END);
    };
  }
  const print = await createFormattingPrinter(output, template, decoded);
  return (record) => {
    const bytes = (record.key?.length ?? 0) + (record.value?.length ?? 0);
    if (bytes <= MAX_FORMATTED_BYTES) return print(record);
    throw new CommandFailure(
      EXIT.failed,
      `The record at offset ${record.offset} of ${record.topic}-${record.partition} has ${bytes} bytes. At most ${MAX_FORMATTED_BYTES} can be formatted.`,
      'To get the raw value, redirect the output to a file and omit --format and --output.',
    );
  };
}

async function createFormattingPrinter(
  output: Output,
  template: string | undefined,
  decoded: readonly RecordPart[],
): Promise<RecordPrinter> {
  const { terminal } = output;
  if (template !== undefined) {
    const render = parseTemplate(template, terminal.interactive ? { sanitize: escapeControlChars } : {});
    return (record) => output.write(render(record));
  }
  const toJson = (record: RecordBytes): object => {
    const json: Record<RecordPart, unknown> = toJsonRecord(record);
    for (const part of decoded) if (typeof json[part] === 'string') json[part] = parseExactJson(json[part]);
    return json;
  };
  if (output.format === 'json') return (record) => output.write(`${JSON.stringify(toJson(record))}\n`);
  if (output.format === 'yaml') {
    const { stringify } = await import('yaml');
    return (record) =>
      output.write(`---\n${stringify(toJson(record), { lineWidth: 0, customTags: [EXACT_NUMBER_TAG] })}`);
  }
  return (record) => {
    const position = terminal.style(
      'dim',
      `${record.topic}-${record.partition} @${record.offset}  ${formatTimestamp(record.timestamp)}`,
    );
    const key = record.key === null ? '' : `  ${terminal.style('cyan', formatBytes(record.key))}`;
    const value = record.value === null ? terminal.style('dim', 'null') : formatBytes(record.value);
    return output.write(`${position}${key}  ${value}\n`);
  };
}

function formatBytes(bytes: Uint8Array): string {
  return escapeControlChars(tryDecodeUtf8(bytes) ?? `0x${Buffer.from(bytes).toString('hex')}`);
}

interface StallWatch extends Disposable {
  /** Aborted on timeout, with the consumer's error as the reason. */
  readonly signal: AbortSignal;
  /** Call this whenever records arrive from any partition. */
  recordProgress(): void;
}

/**
 * Reports a stalled consumer, which would silently retry an unreadable partition or an unavailable broker
 * forever. Prints the reason after one second. If the stall lasts for `timeoutMs` and no records arrive in
 * that time, aborts the watch's signal, which fails the command.
 */
function watchStalls(
  consumer: Pick<Consumer, 'status'>,
  timeoutMs: number,
  note: (text: string) => void,
): StallWatch {
  const timedOut = new AbortController();
  let lastHealthyAt = performance.now();
  let lastRecordsAt = lastHealthyAt;
  let reported = false;
  const timer = setInterval(() => {
    const { status } = consumer;
    const now = performance.now();
    // A stall without an error is normal, such as waiting for a transaction to end.
    if (status.state !== 'stalled' || status.error === undefined) {
      lastHealthyAt = now;
      reported = false;
    } else if (now - Math.max(lastHealthyAt, lastRecordsAt) >= timeoutMs) timedOut.abort(status.error);
    else if (!reported && now - lastHealthyAt >= GRACE_PERIOD_MS) {
      reported = true;
      note(`Retrying, press Ctrl-C to stop: ${status.reason}`);
    }
  }, STALL_POLL_INTERVAL_MS);
  return {
    signal: timedOut.signal,
    recordProgress: () => void (lastRecordsAt = performance.now()),
    [Symbol.dispose]: () => clearInterval(timer),
  };
}
