// A compacted log with small segments on the simulated disk, for tests.
import { COMPACTED, KeyedWriter } from '../../compaction/compaction-fixture.ts';
import type { LogConfig, PartitionLog } from '../../partition-log.ts';
import { LocalLogFixture } from '../log-fixture.ts';

/** Flushes and evicts every batch immediately, so that reads come from files. */
export const FILES_ONLY = { flushBytes: 0, tailMaxBytes: 0 };

export async function createCompactedLog(
  config: LogConfig = COMPACTED,
  seed = 1,
  configs: Parameters<typeof LocalLogFixture.start>[0] = FILES_ONLY,
): Promise<{ fixture: LocalLogFixture; log: PartitionLog; writer: KeyedWriter }> {
  // Disable background compaction.
  const fixture = await LocalLogFixture.start(configs, seed, { backoffMs: 1e12 });
  const log = await fixture.open(0, config);
  return { fixture, log, writer: new KeyedWriter(log, fixture.observers[0]!) };
}
