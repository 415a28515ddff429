// Adapts the maximum response size to the average record size of the last response.
//
// Decoding a large response of small records triggers several young-generation collections. V8 then promotes
// the response buffer to the old generation, and frees it only in a full collection. Responses of small
// records are therefore limited to about RECORDS_PER_RESPONSE records:
//
//     record size      response limit
//     100 B            1.7 MiB (16,384 records)
//     256 B or more    `fetch.maxBytes`, 4 MiB by default
//
// A response is also limited to twice the allowance, which is the number of bytes that one partition can
// request. One partition's records then fill about half of the response, so they need not be copied out of it
// (see MAX_RETENTION_RATIO). With many partitions, twice the allowance is below MIN_RESPONSE_BYTES. The limit
// is then MIN_RESPONSE_BYTES, and each partition's records are copied out of a full response.
//
// Invariant: the limit never exceeds `fetch.maxBytes`. It is at least MIN_RESPONSE_BYTES if `fetch.maxBytes`
// allows, so that request overhead stays small.

import type { FetchResponse } from '@moldau/protocol/messages/fetch';
import { concatRecords } from '@moldau/protocol/records';
import { countRecords } from './batch-scan.ts';

export interface FetchResponseSize {
  /** Size of the batches on the wire, before decompression. */
  readonly bytes: number;
  readonly records: number;
}

/** Target number of records per response. */
export const RECORDS_PER_RESPONSE = 16_384;
export const MIN_RESPONSE_BYTES = 1024 * 1024;

export class FetchSizer {
  readonly #max: number;
  #bytes: number;

  /** @param max the configured `fetch.maxBytes` */
  constructor(max: number) {
    this.#max = max;
    this.#bytes = max;
  }

  /** The size limit for the next fetch. */
  get bytes(): number {
    return this.#bytes;
  }

  update({ bytes, records }: FetchResponseSize): void {
    if (records === 0) return;
    const target = Math.ceil((bytes / records) * RECORDS_PER_RESPONSE);
    this.#bytes = Math.min(this.#max, Math.max(MIN_RESPONSE_BYTES, target));
  }
}

/** Measures a Fetch response from its batch headers, without decoding records. */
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

/** Returns the response size limit for a per-partition allowance, in bytes. */
export function responseLimitFor(allowance: number): number {
  return Math.max(MIN_RESPONSE_BYTES, 2 * allowance);
}
