// `moldau archive import`: adds the records of an export's files to the topic's archive.

import type { Kafka } from '@moldau/client';
import { MoldauError } from '@moldau/primitives';
import type { DataSchema } from '@moldau/schemas/data/schema';
import type { Command } from 'commander';
import { clientCommand, commandAction, type CommandContext } from '../command/client-command.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { reportMissingService } from '../command/service-discovery.ts';
import { pluralize } from '../output/format.ts';
import { Progress } from '../output/progress.ts';

interface ImportOptions {
  readonly files: string;
  readonly url: string;
}

export function addArchiveImport(parent: Command): void {
  clientCommand(parent, 'import <topic>')
    .description(
      "Add the records that a files, s3 or hdfs sink has written as JSON or Parquet to the topic's archive, " +
        'unless the archive has them. The files stay as they are. After an interruption, run the same command again.',
    )
    .requiredOption('--files <url>', 'the directory or URL of the files, which contains _moldau')
    .requiredOption('--url <url>', 'the directory or URL of the archive, as in the "url" of its connector')
    .action(commandAction<ImportOptions>(importArchive));
}

async function importArchive(context: CommandContext, options: ImportOptions, topic: string): Promise<void> {
  const [{ loadImport }, { openSinkLog }, { findErasedKeys, openUrl }] = await Promise.all([
    import('@moldau/connect/store'),
    import('@moldau/client/service'),
    import('./open-archive.ts'),
  ]);
  const { importExport } = await loadImport();
  const { signal } = context;
  const kafka = await context.kafka();
  const { clock, random } = kafka.cluster;
  const partitions = await countPartitions(kafka, topic);
  await using files = await openUrl(options.files);
  await using archive = await openUrl(options.url);
  let progress: Progress | undefined;
  const { records, estimated, repeated, waiting } = await importExport({
    topic,
    files: files.store,
    store: archive.store,
    location: () => archive.location(),
    clock,
    random,
    openLog: (partition) =>
      partition < partitions ? openSinkLog(kafka.cluster, { topic, partition }, signal) : undefined,
    schema: await findSchema(context, topic),
    erased: await findErasedKeys(context, topic),
    signal,
    onProgress: (done, total) => (progress ??= new Progress(context.terminal, 'import', total)).update(done),
  }).finally(() => progress?.clear());
  if (estimated > 0)
    context.note(
      `The files lack the offsets of ${pluralize(estimated, 'record')}, so those are approximate.`,
    );
  if (repeated > 0)
    context.note(
      `Up to ${pluralize(repeated, 'record')} can count twice, because the archive or the topic can have them ` +
        'in another form. Count distinct ids.',
    );
  await context.output.show({
    data: { topic, records, estimated, repeated },
    tables: [`${pluralize(records, 'record')} imported into the archive of ${topic}`],
  });
  if (waiting.length > 0)
    throw new CommandFailure(
      EXIT.failed,
      `Some files of partition ${waiting[0]} were not imported, because the archive's sink has not reached their end.`,
      'Check that the sink is running, and run this command again after its next commit.',
    );
}

/** The topic can be gone. */
async function countPartitions({ admin }: Kafka, topic: string): Promise<number> {
  try {
    return (await admin.topics.describe(topic)).partitions.length;
  } catch (error) {
    if (error instanceof MoldauError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION') return 0;
    throw error;
  }
}

/** The sink adds the columns only with its first record, and the topic can have none. */
async function findSchema(context: CommandContext, topic: string): Promise<DataSchema | undefined> {
  const registry = await context
    .registry()
    .catch((error: unknown) => reportMissingService(context, error, 'The archive gets no new columns.'));
  if (registry === undefined) return undefined;
  const { findTopicSchema } = await import('@moldau/schemas/client/topic-schema');
  return (await findTopicSchema(registry, topic))?.dataSchema;
}
