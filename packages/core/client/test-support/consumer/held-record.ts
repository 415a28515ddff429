// Builds the acquired records of a share consumer, for tests that need no broker.

import type { HeldRecord } from '../../src/share/held-records.ts';

/** Returns a buffered record of partition 0. */
export function heldRecord(offset: number, deliveryCount = 1): HeldRecord {
  const partition = { topicId: new Uint8Array(16), partition: 0 };
  return { topic: 't', partition, raw: { offset, deliveryCount }, state: 'buffered' } as HeldRecord;
}
