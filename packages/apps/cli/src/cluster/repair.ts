// `moldau cluster repair`: shows the offsets of a partition that are lost. With --accept-data-loss, it skips
// those offsets so that the partition is served again.

import type { Command } from 'commander';
import type { LostOffsets } from '@moldau/storage-tools/repair/cluster';
import { localCommand, commandAction } from '../command/client-command.ts';
import { notFound } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { pluralize } from '../output/format.ts';
import type { View } from '../output/output.ts';
import { integerInRange } from '../command/option-values.ts';
import { addBucketOptions, type BucketOptions, withClusterAndBucket } from './connection.ts';

interface RepairOptions extends BucketOptions {
  readonly acceptDataLoss?: boolean;
}

export function addClusterRepair(parent: Command): void {
  addBucketOptions(localCommand(parent, 'repair'))
    .description(
      'Read a whole partition and show the offsets whose object is missing or corrupt. With ' +
        '--accept-data-loss, permanently skip those offsets so that the partition is served again. ' +
        'It is safe to run while brokers are running. Exits with 1 if offsets remain unreadable.',
    )
    .argument('<topic>', 'the topic')
    .argument('<partition>', 'the partition number', integerInRange(0))
    .option('--accept-data-loss', 'replace the lost offsets with empty batches; this cannot be undone')
    .action(
      commandAction<RepairOptions>(async ({ output }, options, topic: string, partition: number) => {
        const lost = await repair(options, topic, partition);
        const name = `${topic}-${partition}`;
        if (lost === undefined) throw notFound(`The cluster has no partition ${name}.`);
        const repaired = options.acceptDataLoss === true && lost.length > 0;
        await output.show(view(name, lost, repaired));
        return lost.length === 0 || repaired ? EXIT.ok : EXIT.failed;
      }),
    );
}

async function repair(
  options: RepairOptions,
  topic: string,
  partition: number,
): Promise<LostOffsets[] | undefined> {
  const { acceptDataLoss = false } = options;
  const { repairClusterPartition } = await import('@moldau/storage-tools/repair/cluster');
  return withClusterAndBucket(options, (context) =>
    repairClusterPartition({ ...context, topic, partition, acceptDataLoss }),
  );
}

function view(name: string, lost: readonly LostOffsets[], repaired: boolean): View {
  const data = { partition: name, lost, repaired };
  if (lost.length === 0)
    return { data, tables: [`Every offset of ${name} is readable. Nothing was changed.`] };
  const total = lost.reduce((sum, { firstOffset, lastOffset }) => sum + lastOffset - firstOffset + 1, 0);
  const summary = repaired
    ? `${name} is repaired. Consumers skip ${pluralize(total, 'offset')}. If the topic has transactions, check "moldau transactions list --hanging".`
    : `${pluralize(total, 'offset')} of ${name} cannot be read. Nothing was changed. Restore the objects, or run again with --accept-data-loss.`;
  const rows = lost.map(({ firstOffset, lastOffset, reason }) => [firstOffset, lastOffset, reason]);
  return { data, tables: [{ columns: ['first offset', 'last offset', 'reason'], rows }, summary] };
}
