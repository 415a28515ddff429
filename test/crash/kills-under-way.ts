// Kills a broker several times while clients are working. Kills are triggered by client progress, so their
// position in the workload does not depend on the machine's speed.
import { setTimeout as delay } from 'node:timers/promises';
import type { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import { Changing, until } from '../interop/deadline.ts';
import type { Mortal } from './tested-broker.ts';

/** The last kill happens before this fraction of the work is done. */
const LAST_KILL = 0.9;
/**
 * Progress is reported after a commit. A random delay up to this length moves the kill into the next
 * transaction.
 */
const MOMENT_MS = 60;
const MAX_DOWN_MS = 500;

/** The progress that the clients have reported. */
export class Progress extends Changing {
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
    this.changed();
  }

  /** Resolves once more than `count` items are done. Rejects after `timeoutMs`. */
  async exceeds(count: number, patienceMs: number): Promise<void> {
    await until(
      [this],
      `progress to ${count} of ${this.total}`,
      () => this.#done > count,
      () => `${this.#done} are done`,
      patienceMs,
    );
  }
}

export interface KillOptions {
  readonly broker: Mortal;
  readonly kills: number;
  readonly progress: Progress;
  readonly random: SeededRandom;
  readonly say: (line: string) => void;
  /** Timeout for reaching the next kill threshold. */
  readonly patienceMs: number;
}

/** Resolves after the last restart. Returns the slowest startup time in ms. */
export async function killUnderWay(options: KillOptions): Promise<number> {
  const { broker, kills, progress, random, say } = options;
  let slowestMs = 0;
  for (let kill = 0; kill < kills; kill++) {
    // Divide the work evenly among the kills, and pick a random point in each part.
    const at = Math.floor((progress.total * LAST_KILL * (kill + random.integer(1000) / 1000)) / kills);
    await progress.exceeds(at, options.patienceMs);
    await delay(random.integer(MOMENT_MS));
    const done = progress.done;
    await broker.kill();
    await delay(random.integer(MAX_DOWN_MS));
    const begun = performance.now();
    await broker.start();
    const tookMs = performance.now() - begun;
    slowestMs = Math.max(slowestMs, tookMs);
    say(`  kill ${kill + 1} at ${done} of ${progress.total}, serving again after ${tookMs.toFixed(0)} ms`);
  }
  return slowestMs;
}
