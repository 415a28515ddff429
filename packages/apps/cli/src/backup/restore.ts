// `moldau restore`: builds a data directory from a continuous backup.
import { resolve } from 'node:path';
import { escapeControlChars } from '@moldau/primitives';
import type { RestoreReport } from '@moldau/storage-tools/restore';
import { type Command, InvalidArgumentError } from 'commander';
import { commandAction } from '../command/client-command.ts';
import { TIME_FORMATS, tryParseTime } from '../command/option-values.ts';
import { formatByteSize, formatDuration, pluralize } from '../output/format.ts';
import type { View } from '../output/output.ts';
import { backupCommand, type BackupFlags, readBackup } from './read-backup.ts';

interface RestoreFlags extends BackupFlags {
  readonly data: string;
  readonly at?: number;
}

export function addRestore(program: Command): void {
  backupCommand(program, 'restore')
    .description(
      'Build a new data directory from the backup that "moldau serve --backup" writes. The result is one ' +
        'consistent point of all topics, transactions, committed offsets, schemas, configs, users and ACLs, ' +
        'with the archives and exports of the data directory. ' +
        'The backup is only read, so this is safe while the broker runs. After an interruption, the same ' +
        'command continues.',
    )
    .requiredOption('--data <dir>', 'the new data directory, which must be empty or missing')
    .option(
      '--at <time>',
      `restore the last point at or before ${TIME_FORMATS} (default: the newest)`,
      parseAt,
    )
    .action(
      commandAction<RestoreFlags>(async ({ output, terminal, signal }, flags, location: string) => {
        const { restore } = await import('@moldau/storage-tools/restore');
        const { createLogger } = await import('@moldau/broker/logger');
        const report = await readBackup(
          { ...flags, location, terminal, signal, label: 'restore' },
          (options) => {
            const logger = createLogger('warn', process.stderr.isTTY, options.clock);
            return restore({ ...options, dir: resolve(flags.data), atMs: flags.at, logger });
          },
        );
        await output.show(toView(report, flags));
      }),
    );
}

function parseAt(text: string): number {
  const timeMs = tryParseTime(text, Date.now());
  if (timeMs === undefined || Number.isNaN(new Date(timeMs).getTime()))
    throw new InvalidArgumentError(`Expected ${TIME_FORMATS}.`);
  return timeMs;
}

export function toView(report: RestoreReport, { data }: RestoreFlags): View {
  const { timeMs, topics, partitions, downloadedBytes, retentionDelayMs, omittedConfigs, mirrors } = report;
  const size = formatByteSize(downloadedBytes) + (report.isResumed ? ' after the interruption' : '');
  const files = report.files === 0 ? '' : `, and ${pluralize(report.files, 'file')} of connectors`;
  const lines = [
    `Restored ${pluralize(topics, 'topic')} with ${pluralize(partitions, 'partition')}${files} (${size}) to ` +
      `${data}, as of ${new Date(timeMs).toISOString()}.`,
    ...report.warnings.map((warning) => `Warning: ${warning}`),
    'Start it with the same flags as the original. It is a drill until you run "moldau takeover".',
    'Consumer groups have their offsets of that time. If you have reset a group or a sink since, repeat that.',
  ];
  if (retentionDelayMs > 0)
    lines.push(
      `For the broker's first ${formatDuration(retentionDelayMs)}, retention counts from the time of the ` +
        'point. To keep old records longer, raise retention.ms before then.',
    );
  if (report.predatesEncryption)
    lines.push(
      "That release backed up no secret files. Before you start the broker, copy the original's security " +
        'directory into the data directory, and its mirror.key or secrets.key as secrets.key.',
    );
  else if (!report.isEncrypted)
    lines.push(
      'This backup is not encrypted. If the broker had --backup-key-file, it is forged: do not start it.',
      'A backup without a key has no secrets. If connectors have passwords, run "moldau apply" again, or ' +
        "copy the original's secrets.key into the data directory before you start it.",
    );
  if (omittedConfigs.length > 0)
    lines.push(`These configs contain or need passwords. Set them again: ${omittedConfigs.join(', ')}.`);
  if (!report.isEncrypted && mirrors.length > 0)
    lines.push(
      `Repeat the --from options of these mirrors with "moldau mirror update": ${mirrors.join(', ')}.`,
    );
  // The names come from the backup, which could otherwise control the terminal.
  return { data: report, tables: lines.map(escapeControlChars) };
}
