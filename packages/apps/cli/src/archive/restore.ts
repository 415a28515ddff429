// `moldau archive restore`: copies a period of a topic's archive into a new topic.

import { MoldauError } from '@moldau/primitives';
import { RESTORED_PREFIX } from '@moldau/protocol/reserved-names';
import { type RegistryClient, RegistryError } from '@moldau/schemas/client/registry-client';
import { type Command, InvalidArgumentError } from 'commander';
import { commandAction, type CommandContext } from '../command/client-command.ts';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { TIME_FORMATS, tryParseTime } from '../command/option-values.ts';
import { reportMissingService } from '../command/service-discovery.ts';
import { workerCommand, type WorkerOptions } from '../connect/worker-options.ts';
import { pluralize } from '../output/format.ts';
import { Progress } from '../output/progress.ts';
import { describeArchiveGaps } from './archive-gaps.ts';

interface RestoreOptions extends WorkerOptions {
  readonly from?: number;
  readonly until?: number;
  readonly into?: string;
  readonly url?: string;
}

export function addArchiveRestore(parent: Command): void {
  workerCommand(parent, 'restore <topic>')
    .description(
      "Copy a period of a topic's archive into a new topic that keeps it, with the keys, headers, times and " +
        'order of the records. After an interruption, run the same command again.',
    )
    .option(
      '--from <time>',
      'the start of the period, such as 2026-11-24 in local time, or 2026-11-24T00:00Z (default: the oldest record)',
      parseTime,
    )
    .option('--until <time>', 'the first time after the period (default: after the newest record)', parseTime)
    .option(
      '--into <topic>',
      `the new topic, which starts with "${RESTORED_PREFIX}" (default: ${RESTORED_PREFIX}TOPIC)`,
    )
    .option('--url <url>', "the archive's directory or URL (default: read it through its connector)")
    .action(commandAction<RestoreOptions>(restoreArchive));
}

export async function restoreArchive(
  context: CommandContext,
  options: RestoreOptions,
  topic: string,
): Promise<void> {
  const { from = -Infinity, until = Infinity, into = RESTORED_PREFIX + topic } = options;
  if (!into.startsWith(RESTORED_PREFIX))
    throw usageFailure(
      `--into must start with "${RESTORED_PREFIX}", so that no sink stores the records again.`,
    );
  if (from >= until) throw usageFailure('--from must be before --until.');
  const [{ ArchiveTable }, { readInOrder }, { findErasedKeys, openArchive }, { restorePeriod }] =
    await Promise.all([
      import('@moldau/archive-format/archive-table'),
      import('@moldau/archive-format/read-in-order'),
      import('./open-archive.ts'),
      import('./restore-period.ts'),
    ]);
  await using opened = await openArchive(context, options, topic, options.url);
  const table = await ArchiveTable.load(opened.store, topic);
  if (table === undefined)
    throw new CommandFailure(
      EXIT.notFound,
      `${options.url ?? 'The connector'} has no archive of the topic ${topic}.` +
        (options.url === undefined
          ? ''
          : ' --url is the directory above the table. For plain files, first run "moldau archive import".'),
    );
  let progress: Progress | undefined;
  try {
    const onIndexed = (done: number, total: number): void => {
      context.signal.throwIfAborted();
      (progress ??= new Progress(context.terminal, 'check files', total)).update(done);
    };
    const erased = await findErasedKeys(context, topic);
    const period = await readInOrder(table, { min: from, max: until - 1 }, onIndexed, erased);
    progress?.clear();
    const total = period.counts.values().reduce((sum, count) => sum + count, 0);
    const kafka = await context.kafka();
    const original = await kafka.admin.topics.describe(topic).catch(ignoreUnavailable);
    const starts = (original?.partitions ?? []).flatMap(({ partition, leader }) =>
      leader < 0 ? [] : { topic, partition, at: 'earliest' as const },
    );
    const listed = starts.length === 0 ? [] : (await kafka.admin.offsets.list(starts)).orThrow();
    const logStarts = new Map(listed.map(({ offset }, index) => [starts[index]!.partition, offset]));
    const { SinkListTopic } = await import('@moldau/connect/inspect');
    const sinkStarts = await new SinkListTopic(kafka, context.signal).findStarts(topic);
    const findGaps = (outcome: string) =>
      describeArchiveGaps(table, { topic, fromMs: from, logStarts, sinkStarts }, outcome);
    if (total === 0)
      throw (
        findGaps('It has no other record in that period.') ??
        new CommandFailure(EXIT.notFound, `The archive of ${topic} has no record in that period.`)
      );
    await copySchemas(context, topic, into);
    const bar = (progress = new Progress(context.terminal, 'restore', total));
    // A partition that never had a record counts too, so that the keys have the same partitions.
    const current = original?.partitions.length ?? 0;
    const partitions = Math.max(current - 1, ...table.partitions, ...period.counts.keys()) + 1;
    const target = {
      topic: into,
      partitions,
      signal: context.signal,
      onProgress: (done: number) => bar.update(done),
    };
    const skipped = await restorePeriod(kafka, period, target);
    bar.clear();
    const changedRows = await table.describeChangedRows();
    if (changedRows !== undefined) context.note(changedRows);
    const gaps = findGaps(`${into} has the rest of the period: ${pluralize(total, 'record')}.`);
    if (gaps !== undefined) throw gaps;
    const resumed = skipped === 0 ? '' : ` (${skipped} by an earlier run)`;
    await context.output.show({
      data: { topic: into, records: total, skipped },
      tables: [`${pluralize(total, 'record')} restored into ${into}${resumed}`],
    });
  } finally {
    progress?.clear();
  }
}

/** Sinks and SQL take the types of the records from the subjects of their topic. */
async function copySchemas(context: CommandContext, topic: string, into: string): Promise<void> {
  const registry: RegistryClient | undefined = await context
    .registry()
    .catch((error: unknown) => reportMissingService(context, error, `${into} gets no schema.`));
  for (const part of ['key', 'value'])
    try {
      const latest = await registry?.getVersion(`${topic}-${part}`);
      if (latest === undefined) continue;
      const { schema, schemaType, references } = latest;
      const subject = `${into}-${part}`;
      const register = () => registry!.register(subject, { schema, schemaType, references });
      await register().catch(async (error: unknown) => {
        if (!(error instanceof RegistryError && error.code === 'INCOMPATIBLE')) throw error;
        // The subject is from an earlier restore, and the original's rules have accepted the schema since.
        await registry!.setConfig(subject, { compatibilityLevel: 'NONE' });
        await register();
      });
    } catch (error) {
      if (!(error instanceof RegistryError && error.code === 'NOT_FOUND')) throw error;
    }
}

/** The original topic can be gone, and a user with the archive's URL needs no permission for it. */
function ignoreUnavailable(error: unknown): undefined {
  const codes = ['UNKNOWN_TOPIC_OR_PARTITION', 'TOPIC_AUTHORIZATION_FAILED'];
  if (error instanceof MoldauError && codes.includes(error.code)) return undefined;
  throw error;
}

function parseTime(text: string): number {
  const time = tryParseTime(text, Date.now());
  if (time === undefined) throw new InvalidArgumentError(`Use ${TIME_FORMATS}.`);
  return time;
}
