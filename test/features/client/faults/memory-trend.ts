// Detects memory leaks by comparing early and late heap samples, each taken after a full garbage collection.
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { median } from '../../../../bench/measurement.ts';

/** The tolerated growth from the second quarter of a run to the last, in bytes and as a fraction. */
const TOLERATED_BYTES = 12 * 1024 * 1024;
const TOLERATED_FRACTION = 0.25;

export interface Sample {
  readonly atMs: number;
  readonly bytes: number;
}

let collect: (() => void) | undefined;

export interface Trend {
  readonly earlyBytes: number;
  readonly lateBytes: number;
  readonly flat: boolean;
}

/**
 * Compares the medians of the second and last quarters. The first quarter is warm-up. Returns undefined for
 * fewer than eight samples.
 */
export function memoryTrend(samples: readonly Sample[]): Trend | undefined {
  if (samples.length < 8) return undefined;
  const quarter = Math.floor(samples.length / 4);
  const sizes = samples.map(({ bytes }) => bytes);
  const earlyBytes = median(sizes.slice(quarter, 2 * quarter));
  const lateBytes = median(sizes.slice(-quarter));
  const grown = lateBytes - earlyBytes;
  return { earlyBytes, lateBytes, flat: grown <= Math.max(TOLERATED_BYTES, earlyBytes * TOLERATED_FRACTION) };
}

/** Returns the heap and buffer memory in use after a full garbage collection. */
export function memoryInUse(): number {
  if (collect === undefined) {
    setFlagsFromString('--expose-gc');
    collect = runInNewContext('gc') as () => void;
  }
  // Buffers are freed only by the collection after the one that found them unreachable.
  collect();
  collect();
  const { heapUsed, external } = process.memoryUsage();
  return heapUsed + external;
}

export const mib = (bytes: number): string => `${(bytes / 1024 / 1024).toFixed(1)} MiB`;
