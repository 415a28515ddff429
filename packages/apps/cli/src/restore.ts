// `moldau restore`: builds a data directory from a continuous backup. This file has the options, the progress
// display and the summary; the storage tools do the work.
import { resolve } from 'node:path';
import { escapeControlChars } from '@moldau/primitives';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { NodeDisk } from '@moldau/runtime/node/files';
import type { RestoreReport } from '@moldau/storage-tools/restore';
import { type Command, InvalidArgumentError } from 'commander';
import { commandAction, localCommand } from './command/client-command.ts';
import { usageFailure } from './command/command-failure.ts';
import { collectList, TIME_FORMATS, tryParseTime } from './command/option-values.ts';
import { formatByteSize, pluralize } from './output/format.ts';
import type { View } from './output/output.ts';
import { Progress } from './output/progress.ts';
import { isBucketUrl, openBackupLocation } from '@moldau/server/backup-location';
import { parseBackupLocation, readKeyFile } from './command/backup-options.ts';

interface RestoreCommandOptions {
  readonly data: string;
  readonly at?: number;
  readonly takeover?: boolean;
  readonly topic?: readonly string[];
  /** The secret that was read from --backup-key-file. */
  readonly backupKeyFile?: string;
  readonly s3Endpoint?: string;
}

export function addRestore(program: Command): void {
  localCommand(program, 'restore')
    .description(
      'Build a new data directory from the backup that "moldau serve --backup" writes. The result is one ' +
        'consistent point of all topics, transactions, committed offsets, schemas, configs, users and ACLs. ' +
        'The backup is only read, so this is safe while the broker runs.',
    )
    .argument('<backup>', 's3://name/prefix or a directory', parseBackupLocation)
    .requiredOption('--data <dir>', 'the new data directory, which must be empty or missing')
    .option(
      '--at <time>',
      `restore the last point at or before ${TIME_FORMATS} (default: the newest)`,
      parseAt,
    )
    .option('--takeover', 'the result replaces the original (default: a drill, on which connectors wait)')
    .option('--topic <names>', 'restore only these topics and the internal ones (repeatable)', collectList)
    .option('--backup-key-file <file>', 'the key that decrypts the password configs', readKeyFile)
    .option('--s3-endpoint <url>', 'the endpoint of an S3-compatible object store')
    .action(
      commandAction<RestoreCommandOptions>(async ({ output, terminal }, options, location: string) => {
        if (options.s3Endpoint !== undefined && !isBucketUrl(location))
          throw usageFailure('--s3-endpoint requires a backup in a bucket.', 'Use s3://name/prefix.');
        const progress = new Progress(terminal, 'restore');
        const onProgress = (bytes: number): void =>
          progress.update(bytes, () => ({ text: formatByteSize(bytes), fraction: undefined }));
        const report = await run(location, options, onProgress).finally(() => progress.clear());
        await output.show(toView(report, options));
      }),
    );
}

function parseAt(text: string): number {
  const timeMs = tryParseTime(text, Date.now());
  if (timeMs === undefined || Number.isNaN(new Date(timeMs).getTime()))
    throw new InvalidArgumentError(`Expected ${TIME_FORMATS}.`);
  return timeMs;
}

async function run(
  location: string,
  options: RestoreCommandOptions,
  onProgress: (bytes: number) => void,
): Promise<RestoreReport> {
  const { restore } = await import('@moldau/storage-tools/restore');
  const { createLogger } = await import('@moldau/broker/logger');
  const deps = { clock: new NodeClock({ keepAlive: true }), random: new NodeRandom(), disk: new NodeDisk() };
  const objects = await openBackupLocation({ location, endpoint: options.s3Endpoint, mustExist: true }, deps);
  try {
    return await restore({
      ...deps,
      objects,
      dir: resolve(options.data),
      atMs: options.at,
      takeover: options.takeover,
      topics: options.topic,
      secret: options.backupKeyFile,
      logger: createLogger('warn', process.stderr.isTTY, deps.clock),
      onProgress,
    });
  } finally {
    objects.close();
  }
}

export function toView(report: RestoreReport, { data, takeover }: RestoreCommandOptions): View {
  const { timeMs, topics, partitions, downloadedBytes, omittedConfigs, mirrors } = report;
  const lines = [
    `Restored ${pluralize(topics, 'topic')} with ${pluralize(partitions, 'partition')} ` +
      `(${formatByteSize(downloadedBytes)}) to ${data}, as of ${new Date(timeMs).toISOString()}.`,
    "A backup does not contain the config file or the directory security. Copy them from the old broker's.",
    'To back up the restored broker, pass a new prefix or directory to --backup.',
  ];
  if (takeover !== true)
    lines.push(
      'Without --takeover, this is a drill, on which connectors wait. If it replaces the original, start it ' +
        'and run "moldau takeover".',
    );
  if (omittedConfigs.length > 0)
    lines.push(`These configs contain or need passwords. Set them again: ${omittedConfigs.join(', ')}.`);
  if (mirrors.length > 0)
    lines.push(
      `Repeat the --from options of these mirrors with "moldau mirror update": ${mirrors.join(', ')}.`,
      'If this is a standby whose primary is lost, start it and run "moldau mirror failover" instead.',
    );
  // The names come from the backup, which could otherwise control the terminal.
  return { data: report, tables: lines.map(escapeControlChars) };
}
