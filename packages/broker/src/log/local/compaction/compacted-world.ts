// A compacted log with small segments on the simulated disk, for tests.
import { COMPACTED, KeyedWriter } from '../../compaction/compaction-fixture.ts';
import type { LogConfig, PartitionLog } from '../../partition-log.ts';
import { LogWorld } from '../log-fixture.ts';

/** Flushes and evicts every batch immediately, so that reads come from files. */
export const FILES_ONLY = { flushBytes: 0, tailMaxBytes: 0 };

export async function compactedWorld(
  config: LogConfig = COMPACTED,
  seed = 1,
  settings: Parameters<typeof LogWorld.start>[0] = FILES_ONLY,
): Promise<{ world: LogWorld; log: PartitionLog; writer: KeyedWriter }> {
  // Disable background compaction.
  const world = await LogWorld.start(settings, seed, { backoffMs: 1e12 });
  const log = await world.open(0, config);
  return { world, log, writer: new KeyedWriter(log, world.witnesses[0]!) };
}
