import type { StartPoint } from '../assigned-partition.ts';

/**
 * Chooses where to resume after OFFSET_OUT_OF_RANGE. Kafka's consumers apply the reset policy, so `latest`
 * skips all remaining records. This client never skips records that still exist:
 *
 *   position            │ earliest     latest, time     error
 *   below the log start │ log start    log start        the consumer fails
 *   above the log end   │ log start    log end          the consumer fails
 *
 * A position above the log end means that the broker lost data. `earliest` then rereads everything.
 */
export function chooseOutOfRangeReset(position: number, logStart: number, from: StartPoint): 'earliest' | 'latest' {
  return from === 'earliest' || position < logStart ? 'earliest' : 'latest';
}
