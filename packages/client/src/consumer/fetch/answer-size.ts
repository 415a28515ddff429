// Measures a Fetch response from its batch headers, without decoding records.

import type { FetchResponse } from '@moldau/protocol/generated/fetch.ts';
import { concatRecords } from '@moldau/protocol/records/record-pieces.ts';

import { countRecords } from './record-count.ts';

export interface FetchResponseSize {
  /** Size of the batches on the wire, before decompression. */
  readonly bytes: number;
  readonly records: number;
}

export function measureFetchResponse(message: FetchResponse): FetchResponseSize {
  let bytes = 0;
  let records = 0;
  for (const { partitions } of message.responses) {
    for (const part of partitions) {
      const batches = concatRecords(part.records);
      bytes += batches.length;
      records += countRecords(batches);
    }
  }
  return { bytes, records };
}
