// Describes the records that the members of share groups hold. Lag cannot show the age of such a record once
// later records have overtaken it.
//
// Invariant: one call reads at most MAX_LOOKUPS records from the log.
import type { ActivityAcquired } from '@moldau/protocol/messages/describe-activity';
import type { BrokerContext } from '../api/context.ts';
import { findOffset, nextRecordTimestamp } from '../partition/find-offset.ts';
import { LogError } from '../storage/partition-log.ts';

const MAX_LOOKUPS = 200;

/** `oldestMs` is the age of the partition's first unfinished record, or -1 if it is unknown. */
export async function describeAcquired(
  brokers: readonly BrokerContext[],
  isVisible: (group: string, topic: string) => boolean,
): Promise<ActivityAcquired[]> {
  const entries: ActivityAcquired[] = [];
  for (const { shares, scheduler, decompression, clock } of brokers) {
    for (const { groupId: group, partition, state } of shares.partitions.all()) {
      const [topic, records] = [partition.id.topic, state.acquiredCount];
      if (state.inFlight === 0 || !isVisible(group, topic)) continue;
      const entry = { group, topic, records, oldestMs: -1 };
      if (entries.push(entry) > MAX_LOOKUPS) continue;
      try {
        const search = { scheduler, decompression, owner: shares };
        const found = await findOffset(partition, nextRecordTimestamp(state.startOffset), false, -1, search);
        if (found !== undefined && found.timestamp >= 0)
          entry.oldestMs = Math.max(0, Math.floor(clock.now() - found.timestamp));
      } catch (error) {
        if (!(error instanceof LogError)) throw error;
      }
    }
  }
  return entries;
}
