// `moldau backup list` and `moldau backup verify`: show the times to which a backup can be restored.
import { escapeControlChars } from '@moldau/primitives';
import type { BackupReport } from '@moldau/storage-tools/restore';
import type { Command } from 'commander';
import { commandAction } from '../command/client-command.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { formatByteSize } from '../output/format.ts';
import type { View } from '../output/output.ts';
import { backupCommand, type BackupFlags, readBackup } from './read-backup.ts';

export function addBackupList(parent: Command): void {
  addInspection(parent, 'list').description(
    'Show the times that "moldau restore --at" can restore, and any missing objects. A cycle is a ' +
      'full copy and the changes after it. Each takeover starts a new history.',
  );
}

export function addBackupVerify(parent: Command): void {
  addInspection(parent, 'verify').description(
    'Download and check every object of a backup, and show the usable points. The exit code is 1 if an ' +
      'object is damaged, no point is usable, or the newest one lacks a partition or files.',
  );
}

function addInspection(parent: Command, label: 'list' | 'verify'): Command {
  return backupCommand(parent, label).action(
    commandAction<BackupFlags>(async ({ output, terminal, signal }, flags, location: string) => {
      const { inspectBackup } = await import('@moldau/storage-tools/restore');
      const report = await readBackup({ ...flags, location, terminal, signal, label }, (options) =>
        inspectBackup({ ...options, depth: label === 'list' ? 'names' : 'content' }),
      );
      const failure = label === 'verify' ? findFailure(report) : undefined;
      await output.show(toView(report, label === 'verify' && failure === undefined));
      if (failure !== undefined) throw failure;
    }),
  );
}

function findFailure({ cycles, isComplete }: BackupReport): CommandFailure | undefined {
  if (cycles.some(({ problems }) => problems.length > 0))
    return new CommandFailure(
      EXIT.failed,
      'The backup is damaged, and only the listed times can be restored.',
      'Delete any invalid object. If one is missing, a running broker makes a new full copy within an hour.',
    );
  if (!isComplete)
    return new CommandFailure(
      EXIT.failed,
      'The newest point lacks records or files, as the warning says.',
      'Repair the partition, or wait for the upload of the files. Keep any earlier backup until then.',
    );
  if (cycles.some(({ usable }) => usable.length > 0)) return undefined;
  return new CommandFailure(EXIT.failed, 'The backup has no point yet.', 'Wait for its first full copy.');
}

function toView(report: BackupReport, isVerified: boolean): View {
  const { cycles, warnings } = report;
  const epochs = [...new Set(cycles.flatMap(({ usable }) => usable.map(({ ownerEpoch }) => ownerEpoch)))];
  const rows = cycles.flatMap(({ cycle, bytes, usable, problems }) => {
    const intactState = usable.length > 0 ? 'ok' : 'no point';
    const ranges = usable.map(({ fromMs, toMs, ownerEpoch }) => [
      new Date(fromMs).toISOString(),
      new Date(toMs).toISOString(),
      epochs.indexOf(ownerEpoch) + 1,
    ]);
    return (ranges.length > 0 ? ranges : [[null, null, null]]).map((range, index) => [
      ...range,
      cycle,
      index === 0 ? formatByteSize(bytes) : null,
      problems.length > 0 ? 'damaged' : intactState,
    ]);
  });
  const fileBytes = cycles.findLast(({ usable }) => usable.length > 0)?.fileBytes ?? 0;
  const lines = [
    ...(fileBytes === 0 ? [] : [`The connectors' files add ${formatByteSize(fileBytes)}.`]),
    ...cycles.flatMap(({ problems }) => problems),
    ...warnings.map((warning) => `Warning: ${warning}`),
    ...(isVerified ? ['All objects are valid.'] : []),
  ];
  const columns = ['FROM', 'TO', 'HISTORY', 'CYCLE', { head: 'SIZE', align: 'right' }, 'STATE'] as const;
  return { data: report, tables: [{ columns, rows }, ...lines.map(escapeControlChars)] };
}
