// Checks that timers, connections, files and the heap do not grow while the same work is repeated.
//
// A round sends records, breaks every connection, and lets the retention time pass. The applications and
// brokers keep running, because a restart would hide a leak. A resource leaks if it grows in three
// consecutive periods. Fewer are not enough, because caches fill, segments roll, and transaction indexes
// appear and disappear at different times.
import { DAY, SECOND } from '../world.ts';
import { measureHeap } from './heap-usage.ts';
import type { System } from './system.ts';

const GROWING_PERIODS = 3;
const ROUNDS_PER_PERIOD = 4;
const RECORDS_PER_ROUND = 50;
/** Longer than `file.delete.delay.ms`, for which the files of a deleted segment remain. */
const DELETION_MS = 70 * SECOND;

/** The growth per period from which a resource counts as leaking. */
const LIMITS = {
  timers: ROUNDS_PER_PERIOD,
  connections: ROUNDS_PER_PERIOD,
  files: ROUNDS_PER_PERIOD,
  'heap objects': RECORDS_PER_ROUND * ROUNDS_PER_PERIOD,
  // The compiler also allocates on the heap.
  'heap bytes': 500_000 * ROUNDS_PER_PERIOD,
};
type Usage = Record<keyof typeof LIMITS, number>;

export async function checkLeaks(system: System): Promise<void> {
  const usages: Usage[] = [];
  let growing = Object.keys(LIMITS) as (keyof Usage)[];
  while (usages.length <= GROWING_PERIODS && growing.length > 0) {
    for (let round = 0; round < ROUNDS_PER_PERIOD; round++) await runRound(system);
    await system.world.sleep(DELETION_MS);
    const [previous, usage] = [usages.at(-1), await measure(system)];
    usages.push(usage);
    system.journal.note(`usage: ${JSON.stringify(usage)}`);
    if (previous !== undefined)
      growing = growing.filter((name) => usage[name] - previous[name] >= LIMITS[name]);
  }
  const [name] = growing;
  if (name !== undefined)
    throw new Error(`leak: ${name} grow from ${usages.map((usage) => usage[name]).join(' to ')}`);
}

async function runRound(system: System): Promise<void> {
  const { network, brokers } = system.world;
  await system.fault(async () => {
    for (const { instances } of system.deployments)
      for (const { process } of instances)
        for (const host of brokers.hosts) network.resetConnections(process.host, host);
  });
  system.send(RECORDS_PER_ROUND);
  await system.pass(Math.max(8 * DAY, system.plan.compacted ? 0 : system.plan.retentionMs / 3));
  await system.settle();
  system.ledger.entries.clear();
}

async function measure({ plan, world: { clock, network, brokers } }: System): Promise<Usage> {
  const heap = plan.checksHeap ? measureHeap() : { objects: 0, bytes: 0 };
  return {
    timers: clock.pending,
    connections: brokers.hosts.reduce((sum, host) => sum + network.countConnections(host), 0),
    files: await brokers.countFiles(),
    'heap objects': heap.objects,
    'heap bytes': heap.bytes,
  };
}
