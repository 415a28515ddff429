// Recognizes the records that "moldau standby replay" has written again after a failover.

import { MAX_RECORD_HEADERS } from '@moldau/client/records';
import { REDRIVE_FOR_HEADER } from '@moldau/client/service';
import { findLostPositions, type LostPosition } from '@moldau/protocol/records/replay';
import type { SinkRecord } from '../api/writer-api.ts';

/** Returns the positions that the record has had in lost histories, oldest first. */
export function findReplayed({
  topic,
  originalTopic = topic,
  partition,
  headers,
}: SinkRecord): LostPosition[] {
  // Reading more headers than the limit throws.
  if (headers.size === 0 || headers.size > MAX_RECORD_HEADERS) return [];
  // A sink has rejected the original of a redriven record, so it does not have it.
  return headers.has(REDRIVE_FOR_HEADER)
    ? []
    : findLostPositions({ topic: originalTopic, partition }, headers);
}
