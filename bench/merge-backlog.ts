// Reads a cluster's merge backlog, and decides whether it is steady. A write rate counts only if it is:
// the write path can accept more than merging sustains, and a short run does not show that.

const BACKLOG_METRIC = /^moldau_storage_merge_backlog_bytes(?:\{.*\})? (\S+)$/m;
const MIN_SAMPLES = 6;
/** A steady backlog grows by at most this fraction of the bytes written. */
const MAX_BACKLOG_GROWTH = 0.05;

export interface BacklogSample {
  /** The total so far. */
  readonly writtenBytes: number;
  readonly backlogBytes: number;
}

/**
 * Returns the bytes that wait for a merge. Returns undefined for a checkout that lacks the metric.
 * @param httpPorts one for each process
 */
export async function mergeBacklog(httpPorts: readonly number[]): Promise<number | undefined> {
  let bytes = 0;
  for (const port of httpPorts) {
    const response = await fetch(`http://127.0.0.1:${port}/metrics`);
    const match = BACKLOG_METRIC.exec(await response.text());
    if (match === null) return undefined;
    bytes += Number(match[1]);
  }
  return bytes;
}

/**
 * Returns the growth of the backlog per byte written, or undefined for too few samples. The backlog is a
 * sawtooth that starts at zero, so this compares its averages in the second and the last third of the run.
 */
export function backlogGrowth(samples: readonly BacklogSample[]): number | undefined {
  if (samples.length < MIN_SAMPLES) return undefined;
  const third = Math.floor(samples.length / 3);
  const increase = (field: keyof BacklogSample): number =>
    samples.slice(-2 * third).reduce((sum, sample, i) => sum + (i < third ? -1 : 1) * sample[field], 0);
  return increase('backlogBytes') / increase('writtenBytes');
}

export function isBacklogSteady(samples: readonly BacklogSample[]): boolean {
  return Math.abs(backlogGrowth(samples) ?? Infinity) <= MAX_BACKLOG_GROWTH;
}
