// Measures a Fetch response from its batch headers, without decoding records.

import type { FetchResponse } from '@moldau/protocol/generated/fetch.ts';
import { inOnePiece } from '@moldau/protocol/records/record-pieces.ts';

import { countRecords } from './record-count.ts';

export interface AnswerSize {
  /** Size of the batches on the wire, before decompression. */
  readonly bytes: number;
  readonly records: number;
}

export function answerSize(message: FetchResponse): AnswerSize {
  let bytes = 0;
  let records = 0;
  for (const { partitions } of message.responses) {
    for (const part of partitions) {
      const batches = inOnePiece(part.records);
      bytes += batches.length;
      records += countRecords(batches);
    }
  }
  return { bytes, records };
}
