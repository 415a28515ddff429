// `moldau produce`: produces records from text lines, key:value pairs, JSON lines or whole files.

import { randomInt } from 'node:crypto';
import { InvalidArgumentError, Option, type Command } from 'commander';
import type { PartitionerFunction, ProducerOptions } from '@moldau/client';
import { explainError, usageFailure } from '../command/command-failure.ts';
import {
  clientCommand,
  commandAction,
  type CommandContext,
  type CommonOptions,
} from '../command/client-command.ts';
import { EXIT, type ExitCode } from '../command/exit-code.ts';
import { formatByteSize, formatCount } from '../output/format.ts';
import { MAX_LINE_BYTES } from '../record-lines/text-line.ts';
import { integerInRange, collect, parseDuration, tryParseTime } from '../command/option-values.ts';
import { addRegistryOptions } from '../command/registry-options.ts';
import { RecordSender, type SendOptions } from './record-sender.ts';
import { PRODUCE_FORMATS, type ProduceFormat, type RecordEncoder } from './record-source.ts';
import type { SchemaOptions } from './schema-encoding.ts';

interface ProduceOptions extends CommonOptions, SendOptions, SchemaOptions {
  readonly compression: NonNullable<ProducerOptions['compression']> & string;
  readonly acks: 'all' | '1' | '0';
  readonly quiet?: boolean;
  readonly redrive?: boolean;
}

export function addProduce(parent: Command): void {
  addRegistryOptions(clientCommand(parent, 'produce [topic] [files...]'))
    .description(
      'Produce records to a topic from files or standard input. By default, each line is the value of one record. ' +
        'A key decides the partition, and records without one are spread round robin. ' +
        'With -F json, the topic may be omitted if every line names one; a first argument that ends in .json or .jsonl is then read as a file.',
    )
    .addOption(
      new Option(
        '-F, --format <format>',
        'lines: one value per line; json: the output of consume -o json; files: one value per file',
      )
        .choices([...PRODUCE_FORMATS])
        .default('lines'),
    )
    .option('-K, --key-separator <text>', 'split each line into key and value at this separator, such as :')
    .option('-k, --key <key>', 'default key for records that have none')
    .option(
      '-s, --schema <schema>',
      'encode JSON values with this schema: SUBJECT, SUBJECT@VERSION, id:ID, or a file to register as TOPIC-value',
    )
    .option('--key-schema <schema>', 'the same for keys; a file is registered as TOPIC-key')
    .option('--message <name>', 'the Protobuf message of values (default: the first in the schema)')
    .option('--key-message <name>', 'the Protobuf message of keys')
    .option('-H, --header <name=value>', 'add a header to every record; may be repeated', collect)
    .option('-p, --partition <n>', 'produce all records to this partition', integerInRange(0))
    .option('--ignore-partition', 'ignore the partitions in JSON lines and partition by key')
    .option('--redrive', 'with -F json: send dead letters back to the partitions that their headers name')
    .option('--tombstones', 'send an empty value as null, which deletes the key from a compacted topic')
    .option(
      '--delay <duration>',
      'deliver the records after this time, such as 30s, 10m or 7d',
      parseDuration,
    )
    .addOption(
      new Option('--deliver-at <time>', 'deliver the records at this time, such as 2027-01-31T09:00')
        .argParser(parseDeliveryTime)
        .conflicts('delay'),
    )
    .option('--schedule-id <id>', 'with --delay or --deliver-at: replace the pending schedule with this id')
    .option('-n, --count <n>', 'exit after this many records', integerInRange(1))
    .option('--rate <n>', 'maximum records per second', integerInRange(1))
    .addOption(
      new Option('-z, --compression <codec>', 'compression codec')
        .choices(['none', 'gzip', 'snappy', 'lz4', 'zstd'])
        .default('none'),
    )
    .addOption(
      new Option('--acks <acks>', 'required acknowledgements: all, 1 (leader only) or 0 (none)')
        .choices(['all', '1', '0'])
        .default('all'),
    )
    .option('--skip-bad-lines', 'skip lines that cannot be parsed, do not match the schema or have expired')
    .option('-v, --verbose', 'print the partition and offset of each record')
    .option('-q, --quiet', 'do not print the summary')
    .addHelpText(
      'after',
      '\nExamples:\n' +
        '  echo hello | moldau produce greetings\n' +
        '  echo reminder | moldau produce mails --delay 1d --schedule-id cart-42\n' +
        '  moldau produce users -K : users.txt\n' +
        '  moldau produce orders --schema orders-value orders.jsonl\n' +
        '  moldau consume orders --exit -o json | moldau produce copy -F json',
    )
    .action(
      commandAction<ProduceOptions>(async (context, options, topic: string | undefined, files: string[]) => {
        const operands = splitOperands(topic, files, options.format);
        return produce(context, options, operands.topic, operands.files);
      }),
    );
}

function parseDeliveryTime(text: string): number {
  const time = tryParseTime(text, Date.now());
  if (time !== undefined) return time;
  throw new InvalidArgumentError('Expected 2027-01-31T09:00, 2027-01-31T09:00Z or a Unix timestamp in ms.');
}

const FILE_NAME_PATTERN = /[/\\]|\.(?:jsonl?|ndjson)$/;

/**
 * Splits the operands into a topic and files. The first operand is normally the topic. With -F json, it is
 * treated as a file if it looks like a file name.
 */
export function splitOperands(
  first: string | undefined,
  rest: readonly string[],
  format: ProduceFormat,
): { readonly topic: string | undefined; readonly files: readonly string[] } {
  if (format === 'json' && first !== undefined && FILE_NAME_PATTERN.test(first))
    return { topic: undefined, files: [first, ...rest] };
  if (first === undefined && format !== 'json')
    throw usageFailure('No topic was specified. It can be omitted only with -F json.');
  return { topic: first, files: rest };
}

async function produce(
  context: CommandContext,
  options: ProduceOptions,
  topic: string | undefined,
  files: readonly string[],
): Promise<ExitCode> {
  if (options.scheduleId !== undefined && (options.delay ?? options.deliverAt) === undefined)
    throw usageFailure('--schedule-id requires --delay or --deliver-at.');
  // Any writer of the dead-letter topic could otherwise choose where the operator's permissions are used.
  if (options.redrive === true && topic === undefined)
    throw usageFailure('--redrive requires the topic that the dead letters came from.');
  const redriveTo = options.redrive === true ? topic : undefined;
  const encoder = await loadEncoder(context, options, topic);
  const kafka = await context.kafka();
  const producer = kafka.producer({
    acks: options.acks === 'all' ? 'all' : (Number(options.acks) as 0 | 1),
    compression: options.compression,
    partitioner: await createPartitioner(),
    maxBlock: context.connection.timeout,
    // An explicit --timeout also limits the delivery time. Otherwise the producer's default delivery timeout
    // applies, which leaves time for a broker to restart.
    ...(options.timeout === undefined ? {} : { deliveryTimeout: context.connection.timeout }),
    // Set a very high limit in the client, so that the topic's max.message.bytes is the effective limit.
    maxRequestSize: MAX_LINE_BYTES,
  });
  if (files.length === 0 && process.stdin.isTTY)
    context.note('Enter one record per line. Press Ctrl-D to finish.');
  const started = performance.now();
  const { stored, bytes, failure } = await new RecordSender(
    context,
    { ...options, encoder, redriveTo },
    producer,
    files,
  ).run(topic);
  if (options.quiet !== true || failure !== undefined)
    await summarize(context, options, stored, bytes, performance.now() - started);
  if (failure === undefined) return context.signal.aborted ? EXIT.interrupted : EXIT.ok;
  context.reportError(failure.error, failure.where);
  return stored > 0 ? EXIT.partial : explainError(failure.error).exitCode;
}

/**
 * A library fills one partition's batch first, so a few lines would all get the same partition. The first
 * partition is random, because many commands send only one line.
 */
async function createPartitioner(): Promise<PartitionerFunction> {
  const { partitionForKey } = await import('@moldau/client/records');
  let turn = randomInt(2 ** 31);
  return ({ keyBytes, partitions, available }) => {
    if (keyBytes !== null) return partitionForKey(keyBytes, partitions);
    return available.length > 0 ? available[turn++ % available.length]! : turn++ % partitions;
  };
}

/** Returns undefined if there is no schema. The codecs are loaded only if there is one. */
async function loadEncoder(
  context: CommandContext,
  options: ProduceOptions,
  topic: string | undefined,
): Promise<RecordEncoder | undefined> {
  if (options.message !== undefined && options.schema === undefined)
    throw usageFailure('--message requires --schema.');
  if (options.keyMessage !== undefined && options.keySchema === undefined)
    throw usageFailure('--key-message requires --key-schema.');
  if ((options.schema ?? options.keySchema) === undefined) return undefined;
  return (await import('./schema-encoding.ts')).loadRecordEncoder(context, options, topic);
}

async function summarize(
  context: CommandContext,
  options: ProduceOptions,
  stored: number,
  /**
   * Total size of keys and values. Undefined if some records failed, because sizes are not tracked per
   * record.
   */
  bytes: number | undefined,
  ms: number,
): Promise<void> {
  await context.output.flush();
  if (context.output.format !== 'table' && options.verbose !== true) {
    await context.output.show({
      data: { records: stored, bytes: bytes ?? null, ms: Math.round(ms) },
      tables: [],
    });
    return;
  }
  const rate = ms > 1000 ? `, ${formatCount(Math.round((stored / ms) * 1000))}/s` : '';
  context.note(
    `${formatCount(stored)} record${stored === 1 ? '' : 's'} ${(options.delay ?? options.deliverAt) === undefined ? 'stored' : 'scheduled'}${bytes === undefined ? '' : ` (${formatByteSize(bytes)})`} in ${(ms / 1000).toFixed(1)} s${rate}`,
  );
}
