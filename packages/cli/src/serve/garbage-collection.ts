// Tunes V8's garbage collector for a broker. See docs/internals/performance.md for the measurements.
//
// Invariants: no timer of this module keeps the process alive.
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/**
 * How much the old generation may grow between two major collections. V8 itself allows as little as 10% under
 * light load, so that frequent collections determine the p99 latency. Under heavy load it allows 300%, so
 * that most of a large broker's memory is garbage.
 */
const GROWTH_BYTES = 40 * 2 ** 20;
/** The growth in percent is one of these values, so that the flag rarely changes. */
const GROWTH_PERCENTS = [200, 100, 50, 25, 15] as const;
/**
 * The young generation stops growing once it can hold this much. V8 would let it reach 64 MB, and a minor
 * collection takes several ms for each MB that survives.
 */
const MAX_YOUNG_BYTES = 3.5 * 2 ** 20;
const INTERVAL_MS = 250;
/** The delay before the first collection. An idle broker has then finished its background startup work. */
const STARTUP_GC_DELAY_MS = 10_000;
/** The broker is idle if its event loop utilization is below this fraction. */
const IDLE_UTILIZATION = 0.05;

/**
 * Starts the tuning. Call it after the broker's modules are loaded, because V8 rejects cached code that was
 * compiled with other flags.
 */
export function tuneGarbageCollection(engine: 'local' | 'cluster'): void {
  const flags = new Map([['semi-space-growth-factor', 2]]);
  const set = (name: string, value: number): void => {
    if (flags.get(name) !== value) setFlagsFromString(`--${name}=${value}`);
    flags.set(name, value);
  };
  const adjust = (): void => {
    const spaces = new Map(getHeapSpaceStatistics().map((space) => [space.space_name, space]));
    set('heap-growing-percent', chooseGrowthPercent(spaces.get('old_space')!.space_used_size));
    // A cluster's requests wait for remote services, and would outlive a small young generation.
    if (engine === 'cluster') return;
    // V8 reads `--max-semi-space-size` only at startup.
    const young = spaces.get('new_space')!;
    set(
      'semi-space-growth-factor',
      young.space_used_size + young.space_available_size >= MAX_YOUNG_BYTES ? 1 : 2,
    );
  };
  adjust();
  setInterval(adjust, INTERVAL_MS).unref();
}

function chooseGrowthPercent(oldBytes: number): number {
  return (
    GROWTH_PERCENTS.find((percent) => (oldBytes * percent) / 100 <= GROWTH_BYTES) ?? GROWTH_PERCENTS.at(-1)!
  );
}

/**
 * Runs one garbage collection if the broker is idle after startup. V8 releases memory only when it collects,
 * so an idle broker would otherwise keep the garbage that startup produced. A busy broker triggers
 * collections anyway.
 */
export function scheduleStartupGc(): void {
  const start = performance.eventLoopUtilization();
  setTimeout(() => {
    if (performance.eventLoopUtilization(start).utilization > IDLE_UTILIZATION) return;
    setFlagsFromString('--expose-gc');
    const collect = runInNewContext('gc') as (options: object) => Promise<void>;
    // V8 rejects cached code that was compiled with other flags.
    setFlagsFromString('--no-expose-gc');
    // A 'last-resort' collection, unlike a regular one, also shrinks V8's young generation and discards
    // compiled code that ran only once.
    void collect({ type: 'major', execution: 'async', flavor: 'last-resort' });
  }, STARTUP_GC_DELAY_MS).unref();
}
