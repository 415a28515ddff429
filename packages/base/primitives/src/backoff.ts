// Exponential backoff with jitter, so that callers that failed together do not retry together (KIP-144,
// KIP-580).
//
// Invariants: all randomness comes from the injected source, so simulations are deterministic.

export interface BackoffPolicy {
  /** Delay after the first failure, in ms. */
  readonly initial: number;
  /** Maximum delay before jitter, in ms. Default: no limit. */
  readonly max?: number;
  /** Multiplier applied to the delay after each failure. Default: 2. */
  readonly factor?: number;
  /** Random variation in both directions, as a fraction of the delay. Default: 0.2. */
  readonly jitter?: number;
}

/** The part of the runtime's `Random` that jitter needs. */
export interface JitterSource {
  /** Returns an integer from 0 to `bound - 1`. */
  integer(bound: number): number;
}

const JITTER_STEPS = 1 << 16;

/**
 * Returns the delay in ms.
 *
 * @param failures the number of consecutive failures, at least 1
 */
export function backoff(policy: BackoffPolicy, failures: number, random: JitterSource): number {
  const { initial, max = Infinity, factor = 2, jitter = 0.2 } = policy;
  // The exponentiation overflows to Infinity after many failures. Cap it, because 0 * Infinity is NaN.
  const growth = Math.min(factor ** Math.max(failures - 1, 0), Number.MAX_SAFE_INTEGER);
  const spread = (2 * random.integer(JITTER_STEPS)) / JITTER_STEPS - 1;
  return Math.max(0, Math.min(max, initial * growth) * (1 + jitter * spread));
}

/**
 * Returns a jitter source that always repeats its first random value. Use it for items that should be retried
 * in one request, such as the partitions of one consumer. Each call returns an independent source, so
 * different consumers still get different delays.
 */
export function fixedJitter(random: JitterSource): JitterSource {
  let value: number | undefined;
  return { integer: (bound) => (value ??= random.integer(bound)) };
}
