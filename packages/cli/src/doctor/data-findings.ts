// Checks and optionally repairs the data directory of a stopped broker, and converts the result to findings.
import { resolve } from 'node:path';
import type { DamagedPartition } from '@moldau/broker/repair/repair-store.ts';
import { NodeClock } from '@moldau/runtime/node/node-clock.ts';
import { NodeDisk } from '@moldau/runtime/node/node-disk.ts';
import { EXIT } from '../command/exit-code.ts';
import { CommandFailure } from '../command/command-failure.ts';
import { countOf } from '../output/number-text.ts';
import { failure, ok, warning, type Finding } from './finding.ts';

const ALL = 'all';

/**
 * @param toRepair partition names, such as `topic-0`, or `all`
 * @throws CommandFailure if a named partition does not exist
 */
export async function dataFindings(folder: string, giveUp: readonly string[]): Promise<readonly Finding[]> {
  const { repairStore } = await import('@moldau/broker/repair/repair-store.ts');
  const data = resolve(folder);
  const { partitions, damaged } = await repairStore({
    disk: new NodeDisk(),
    clock: new NodeClock(),
    data,
    giveUp: (partition) => giveUp.includes(ALL) || giveUp.includes(partition),
  });
  const unknown = giveUp.filter((name) => name !== ALL && !partitions.includes(name));
  if (unknown.length > 0)
    throw new CommandFailure(
      EXIT.notFound,
      `${data} has no partition ${unknown.join(', ')}.`,
      'Specify a partition as TOPIC-NUMBER, such as orders-0.',
    );
  const whole = partitions.length - damaged.length;
  const findings = damaged.map((partition) => partitionFinding(partition, data));
  if (whole > 0 || damaged.length === 0)
    findings.unshift(
      ok('data directory', `${countOf(whole, 'partition')} intact in ${data}, every batch was verified`),
    );
  return findings;
}

export function partitionFinding(damaged: DamagedPartition, data: string): Finding {
  const { partition, startOffset, endOffset, lost, problems, givenUp } = damaged;
  const offsets = lost.reduce((sum, { from, to }) => sum + to - from, 0);
  const ranges = lost
    .map(({ from, to }) => (to - from === 1 ? `${from}` : `${from} to ${to - 1}`))
    .join(', ');
  const losses =
    offsets === 0
      ? 'nothing is lost'
      : `${countOf(offsets, 'offset')} ${offsets === 1 ? 'is' : 'are'} lost (${ranges}) of ${startOffset} to ${endOffset - 1}`;
  const why = problems.length === 0 ? 'a file is missing' : problems.join('; ');
  if (givenUp)
    return warning(
      partition,
      `back online; ${losses}`,
      `Cause: ${why}. The replaced files are in ${data}/logs/quarantine.`,
    );
  return failure(
    partition,
    `${losses}: ${why}`,
    'Restore its files from a backup if you have one. Then keep the intact records with: moldau ' + `doctor --data ${data} --repair ${partition} --accept-data-loss`,
  );
}
