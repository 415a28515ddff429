// Logs the stalls of a consumer or a share consumer. Their status is computed on demand, so it is sampled.
//
// Invariants:
// - A stall is logged once, when two consecutive samples have seen it. A failover is shorter than that.
// - No timer remains once the watch is stopped or the consumer has failed.

import type { Cluster } from '../cluster/cluster.ts';
import type { Status } from '../diagnostics/status.ts';

const SAMPLE_INTERVAL_MS = 5000;
const SAMPLES_TO_REPORT = 2;

/** Returns a function that stops the watch. */
export function watchStalls(
  { clock, logger }: Pick<Cluster, 'clock' | 'logger'>,
  group: string | undefined,
  getStatus: () => Status,
): () => void {
  let stalledSamples = 0;
  const sample = (): void => {
    const { state, reason } = getStatus();
    if (state === 'failed') return;
    // The logger can close the consumer, which must find the new timer.
    timer = clock.setTimer(SAMPLE_INTERVAL_MS, sample);
    if (state !== 'stalled' && stalledSamples >= SAMPLES_TO_REPORT)
      logger.info({ event: 'consumer.recovered', group }, 'consumer has recovered');
    stalledSamples = state === 'stalled' ? stalledSamples + 1 : 0;
    if (stalledSamples === SAMPLES_TO_REPORT)
      logger.warn({ event: 'consumer.stalled', group, reason }, 'consumer makes no progress');
  };
  let timer = clock.setTimer(SAMPLE_INTERVAL_MS, sample);
  return () => timer.cancel();
}
