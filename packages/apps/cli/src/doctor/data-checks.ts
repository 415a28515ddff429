// Checks and optionally repairs the data directory of a stopped broker, and converts the result to findings.
import { resolve } from 'node:path';
import { shellQuote } from '@moldau/primitives/shell-quote';
import type { CorruptPartition } from '@moldau/storage-tools/repair/local';
import { NodeClock } from '@moldau/runtime/node';
import { NodeDisk } from '@moldau/runtime/node/files';
import { EXIT } from '../command/exit-code.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { pluralize } from '../output/format.ts';
import { failure, ok, warning, type Finding } from './finding.ts';

const ALL = 'all';

/**
 * Verifies every partition in the data directory, and repairs those in `toRepair`.
 * @param toRepair partition names, such as `topic-0`, or `all`
 * @throws CommandFailure if a named partition does not exist
 */
export async function checkDataDirectory(
  directory: string,
  toRepair: readonly string[],
): Promise<readonly Finding[]> {
  const { repairStore } = await import('@moldau/storage-tools/repair/local');
  const data = resolve(directory);
  const notices: Finding[] = [];
  const { partitions, corrupt } = await repairStore({
    disk: new NodeDisk(),
    clock: new NodeClock(),
    data,
    shouldRepair: (partition) => toRepair.includes(ALL) || toRepair.includes(partition),
    onNotice: (notice) => notices.push(warning('migration', notice, 'See docs/operations/upgrading.md.')),
  });
  const unknown = toRepair.filter((name) => name !== ALL && !partitions.includes(name));
  if (unknown.length > 0)
    throw new CommandFailure(
      EXIT.notFound,
      `${data} has no partition ${unknown.join(', ')}.`,
      'Specify a partition as TOPIC-NUMBER, such as orders-0.',
    );
  const intactCount = partitions.length - corrupt.length;
  const findings = corrupt.map((partition) => toPartitionFinding(partition, data));
  if (intactCount > 0 || corrupt.length === 0)
    findings.unshift(
      ok(
        'data directory',
        `${pluralize(intactCount, 'partition')} intact in ${data}, every batch was verified`,
      ),
    );
  return [...notices, ...findings];
}

function toPartitionFinding(corruptPartition: CorruptPartition, data: string): Finding {
  const { partition, startOffset, endOffset, lost, problems, repaired } = corruptPartition;
  const lostCount = lost.reduce((sum, { from, to }) => sum + to - from, 0);
  const ranges = lost
    .map(({ from, to }) => (to - from === 1 ? `${from}` : `${from} to ${to - 1}`))
    .join(', ');
  const losses =
    lostCount === 0
      ? 'nothing is lost'
      : `${pluralize(lostCount, 'offset')} in the range ${startOffset} to ${endOffset - 1} ` +
        `${lostCount === 1 ? 'is' : 'are'} lost (${ranges})`;
  const reason = problems.length === 0 ? 'a file is missing' : problems.join('; ');
  if (repaired)
    return warning(
      partition,
      `back online; ${losses}`,
      `Cause: ${reason}.${lostCount === 0 ? '' : ` The replaced files are in ${data}/logs/quarantine.`}`,
    );
  return failure(
    partition,
    `${losses}; cause: ${reason}`,
    'A broker with --backup repairs it by itself. Otherwise bring the partition back online with ' +
      `its intact records: moldau doctor --data ${shellQuote(data)} --repair ${partition} --accept-data-loss`,
  );
}
