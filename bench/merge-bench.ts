// `npm run bench -- merge`: runs a steady load on one simulated broker, with an outage of object storage and
// a failover. It uses simulated time, so the results do not depend on the machine.
import { MergeLoad } from '@moldau/broker/test-support/storage';
import { flag } from '../test/harness/flags.ts';
import { machine } from './machine.ts';
import { OUT_FLAG, readOptions } from './options.ts';
import { type Cells, log, number, page, table, writeReport } from './report.ts';

const FLAGS = {
  rate: flag.number('the offered load in MB/s', 100),
  partitions: flag.integer('the number of partitions', 200),
  batch: flag.integer('the size of a batch in KB', 64),
  skew: flag.number('above 1, some partitions get most of the load', 1),
  memory: flag.integer('moldau.memory.max.bytes in MB', 256),
  seconds: flag.integer('the duration of the steady load, of which the outage lasts a sixth', 3600),
  out: OUT_FLAG,
};

const HEADER = ['Phase', 'Seconds', 'MB/s', 'Peak unmerged rows', 'Peak inline MB', 'Rewrites', '$ per TB'];

/** Runs the benchmark and returns the path of its report. */
export async function mergeBench(args: readonly string[], dataDir: string): Promise<string> {
  const { rate, partitions, batch, skew, memory, seconds, out } = readOptions(
    'npm run bench -- merge [FLAG...]',
    FLAGS,
    args,
  );
  const config = { mergeMemoryBytes: memory * 2 ** 20 };
  using load = new MergeLoad({ mbPerSecond: rate, partitions, batchBytes: batch * 1024, skew, config });
  const rows: Cells[] = [];
  const runPhase = async (name: string, duration: number): Promise<void> => {
    const result = await load.run(duration);
    rows.push([
      name,
      number(duration, 0),
      number(result.mbPerSecond, 1),
      number(result.peakUnmergedRows, 0),
      number(result.peakInlineMb, 0),
      number(result.rewrites, 2),
      number(result.dollarsPerTb, 2),
    ]);
    log(rows.at(-1)!.join('  '));
  };
  await load.startBroker();
  for (const half of ['first', 'second']) await runPhase(`Steady, ${half} half`, seconds / 2);
  const { rowsPerTb, maxRewrites } = load;
  load.fixture.objects.setAvailable(false);
  await runPhase('Object storage is down', seconds / 6);
  load.fixture.objects.setAvailable(true);
  await runPhase('After the outage', seconds / 30);
  await load.startBroker();
  await runPhase('After a failover', seconds / 30);
  const body = page(
    `Simulated: ${rate} MB/s in batches of ${batch} KB, ${number(partitions, 0)} partitions, skew ${skew}, ${memory} MB for merges.`,
    table(HEADER, rows),
    `The steady load left ${number(rowsPerTb, 0)} rows per TB, and rewrote no byte more than ${maxRewrites} times.`,
  );
  const run = { name: 'merge', args, machine: machine(dataDir) };
  return writeReport(out, run, { title: 'Merging', body });
}
