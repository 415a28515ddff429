// Samples the broker's resident memory from /proc and checks that it stabilizes.
import { readFileSync } from 'node:fs';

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
    const bytes = residentBytes(this.#pid);
    if (bytes !== undefined) this.#samples.push(bytes);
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

function residentBytes(pid: number): number | undefined {
  try {
    const line = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'));
    return line?.[1] === undefined ? undefined : Number(line[1]) * 1024;
  } catch {
    return undefined; // /proc is unavailable, or the process has exited (which is detected elsewhere)
  }
}
