// Kills a broker several times while clients are working. Kills are triggered by client progress, so their
// position in the workload does not depend on the machine's speed.
import type { SeededRandom } from '@moldau/runtime/simulated';
import { ChangeNotifier, until } from '../../harness/wait.ts';
import type { KillableBroker } from '../../harness/broker-under-test.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';

/** The last kill happens before this fraction of the work is done. */
const LAST_KILL_FRACTION = 0.9;
/**
 * Progress is reported after a commit. A random delay up to this length moves the kill into the next
 * transaction.
 */
const MAX_KILL_DELAY_MS = 60;
const MAX_DOWN_MS = 500;

export interface KillOptions {
  readonly broker: KillableBroker;
  readonly kills: number;
  readonly progress: Progress;
  readonly random: SeededRandom;
  readonly print: (line: string) => void;
  /** The longest time without progress. */
  readonly timeoutMs: number;
}

/** Resolves after the last restart. Returns the slowest startup time in ms. */
export async function killDuringWork(options: KillOptions): Promise<number> {
  const { broker, kills, progress, random, print } = options;
  let slowestMs = 0;
  for (let kill = 0; kill < kills; kill++) {
    // Divide the work evenly among the kills, and pick a random point in each part.
    const threshold = Math.floor(
      (progress.total * LAST_KILL_FRACTION * (kill + random.integer(1000) / 1000)) / kills,
    );
    await progress.waitUntilAbove(threshold, options.timeoutMs);
    await stimulusDelay(random.integer(MAX_KILL_DELAY_MS));
    const done = progress.done;
    await broker.kill();
    await stimulusDelay(random.integer(MAX_DOWN_MS));
    const startedAt = performance.now();
    await broker.start();
    const startupMs = performance.now() - startedAt;
    slowestMs = Math.max(slowestMs, startupMs);
    print(
      `  kill ${kill + 1} at ${done} of ${progress.total}, serving again after ${startupMs.toFixed(0)} ms`,
    );
  }
  return slowestMs;
}

/** The progress that the clients have reported. */
export class Progress extends ChangeNotifier {
  readonly total: number;
  #done = 0;

  constructor(total: number) {
    super();
    this.total = total;
  }

  get done(): number {
    return this.#done;
  }

  add(count: number): void {
    this.#done += count;
    this.notify();
  }

  /** Resolves once more than `count` items are done. Rejects after `timeoutMs` without progress. */
  async waitUntilAbove(count: number, timeoutMs: number): Promise<void> {
    await until(
      [this],
      `progress to ${count} of ${this.total}`,
      () => this.#done > count,
      () => `${this.#done} are done`,
      timeoutMs,
    );
  }
}
