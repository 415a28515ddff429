// Takes a consistent point once the partitions are available. A creation or an undeletion of a topic delays
// the point, and is not a failure of the backup.
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import type { MetadataStore } from '../metadata/metadata-store.ts';
import { type ConsistentPoint, takeConsistentPoint } from '../partition/consistent-point.ts';
import type { PartitionManager } from '../partition/partition-manager.ts';
import { BackupError } from './manifest.ts';

const POLL_MS = 250;
/** A longer undeletion is reported, because no topic is backed up meanwhile. */
const MAX_UNDELETION_MS = 60_000;

interface PointSources {
  readonly metadata: MetadataStore;
  readonly partitions: PartitionManager;
  readonly clock: Clock;
}

/** @throws BackupError NO_POINT */
export async function waitForPoint(
  { metadata, partitions, clock }: PointSources,
  signal: AbortSignal,
): Promise<ConsistentPoint> {
  const take = () => takeConsistentPoint(metadata.image, partitions, Math.floor(clock.now()));
  const deadlineMs = clock.monotonic() + MAX_UNDELETION_MS;
  for (;;) {
    let attempt = take();
    if (attempt.state === 'unavailable') {
      await partitions.whenIdle();
      attempt = take();
    }
    if (attempt.state === 'taken') return attempt.point;
    const [topic] = metadata.image.undeletions.entries().find(([, { step }]) => step !== 'done') ?? [];
    if (topic === undefined)
      throw new BackupError('NO_POINT', `The partition ${attempt.partition} is not open.`);
    if (signal.aborted || clock.monotonic() >= deadlineMs)
      throw new BackupError('NO_POINT', `The backup waits until the topic ${topic} is undeleted.`);
    await sleep(clock, POLL_MS, signal);
  }
}
