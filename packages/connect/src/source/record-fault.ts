// Classifies a failed send. If the record itself caused the failure, sending it again cannot succeed.

import { KafkaError } from '@moldau/client';
import { DataError } from '../data/data-error.ts';

const TOO_LARGE = new Set(['RECORD_TOO_LARGE', 'MESSAGE_TOO_LARGE', 'RECORD_LIST_TOO_LARGE']);
const INVALID = new Set([
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
  'INVALID_TOPIC_EXCEPTION',
  'INVALID_ARGUMENT',
]);

/** Returns undefined if the record did not cause the failure. */
export function classifyRecordError(error: unknown): 'too-large' | 'invalid' | undefined {
  if (error instanceof DataError) return 'invalid';
  if (!(error instanceof KafkaError)) return undefined;
  return TOO_LARGE.has(error.code) ? 'too-large' : INVALID.has(error.code) ? 'invalid' : undefined;
}
