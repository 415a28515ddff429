// Samples the broker's resident memory from /proc and checks that it stabilizes.
import { memory } from '../../harness/process-tree.ts';

/** Allowed growth from the second to the last quarter of the run, for uncollected garbage and caches. */
const SLACK_FACTOR = 1.25;
const SLACK_BYTES = 64 * 1024 * 1024;

export class MemoryMonitor {
  readonly #pid: number;
  readonly #samples: number[] = [];

  constructor(pid: number) {
    this.#pid = pid;
  }

  sample(): void {
    // It is 0 if /proc is unavailable, or if the process has exited, which is detected elsewhere.
    const bytes = memory([this.#pid]).resident;
    if (bytes > 0) this.#samples.push(bytes);
  }

  get peak(): number {
    return Math.max(0, ...this.#samples);
  }

  get last(): number {
    return this.#samples.at(-1) ?? 0;
  }

  /** Describes excessive growth. Returns undefined if memory was stable or could not be measured. */
  growth(): string | undefined {
    const quarter = Math.floor(this.#samples.length / 4);
    if (quarter < 2) return undefined;
    const second = Math.max(...this.#samples.slice(quarter, 2 * quarter));
    const last = Math.max(...this.#samples.slice(3 * quarter));
    if (last <= second * SLACK_FACTOR + SLACK_BYTES) return undefined;
    return `from ${megabytes(second)} in the second quarter of the run to ${megabytes(last)} in the last`;
  }
}

export function megabytes(bytes: number): string {
  return `${(bytes / 1024 / 1024).toFixed(0)} MB`;
}
