// Swarm testing: each seed enables its own subset of faults and operations, and chooses its own limits. One
// kind of fault then cannot hide the effects of another, and rare states become common.
//
// Every choice and step has a name. To shrink a failure, `npm run simulate` repeats the seed without some of
// those names.
//
// Invariants:
// - A choice depends only on the seed and its name, so adding or removing one does not change the others.
// - A seed below FIRST_SWARM_SEED enables everything and uses the usual limits. Unit tests rely on that.
import { createHash } from 'node:crypto';
import { overrideLimits } from '@moldau/primitives';
import type { SeededRandom } from '@moldau/runtime/simulated';

export class Swarm {
  readonly seed: number;
  /** The enabled features and the unusual limits, by name. */
  readonly choices = new Map<string, unknown>();
  /** The names of the steps that have run. */
  readonly steps: string[] = [];
  /** What happened, oldest first. */
  readonly history: string[] = [];
  /** The names in `without` that the run has not used, for example because they are misspelled. */
  readonly unused: Set<string>;
  readonly #without: ReadonlySet<string>;
  readonly #drawn = new Map<string, number>();

  /** @param without the names of the features to disable, the limits to reset and the steps to skip */
  constructor(seed: number, without: readonly string[] = []) {
    this.seed = seed;
    this.#without = new Set(without);
    this.unused = new Set(without);
  }

  /** Returns whether this run uses a fault or an operation. */
  enables(name: string, probability = 0.5): boolean {
    return this.#choose(name, this.seed < FIRST_SWARM_SEED || this.#draw(name) < probability, false);
  }

  /** Returns a random one of the items that this run enables, or undefined if it enables none. */
  pick<T>(random: SeededRandom, items: readonly T[], nameOf: (item: T) => string = String): T | undefined {
    const enabled = items.filter((item) => this.enables(nameOf(item)));
    return enabled[random.integer(Math.max(1, enabled.length))];
  }

  /** Returns this run's value of a limit: the usual value in half of the seeds, or else one of the others. */
  limit<T>(name: string, usual: T, ...others: T[]): T {
    if (this.seed < FIRST_SWARM_SEED) return usual;
    return this.#choose(name, others[Math.floor(this.#draw(name) * 2 * others.length)] ?? usual, usual);
  }

  /** Lets this run choose every InternalLimit of the process, until the result is disposed. */
  shrinkLimits(): Disposable {
    const shrinks = this.enables('small-limits', 0.75);
    return overrideLimits(({ name, usual, small }) => (shrinks ? this.limit(name, usual, ...small) : usual));
  }

  /** Returns whether to run a step. Its name must be unique, and the same in each replay. */
  runs(name: string): boolean {
    this.unused.delete(name);
    if (this.#without.has(name)) return false;
    this.steps.push(name);
    return true;
  }

  /** Adds a line to the history. */
  note(timeMs: number, text: string): void {
    this.history.push(`${timeMs.toFixed(2).padStart(9)} ms  ${text}`);
  }

  #choose<T>(name: string, chosen: T, usual: T): T {
    this.unused.delete(name);
    if (chosen === usual || this.#without.has(name)) return usual;
    this.choices.set(name, chosen);
    return chosen;
  }

  /** Returns a number from 0 up to 1. */
  #draw(name: string): number {
    let drawn = this.#drawn.get(name);
    if (drawn === undefined) {
      drawn = createHash('sha256').update(`${this.seed} ${name}`).digest().readUInt32BE() / 2 ** 32;
      this.#drawn.set(name, drawn);
    }
    return drawn;
  }
}

export const FIRST_SWARM_SEED = 1_000_000;
