// Runs `moldau serve` as a child process and captures its output.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { CLI } from './cli-file.ts';

/** The brokers that each test has started. */
const started = new WeakMap<TestContext, readonly ServeProcess[]>();

export class ServeProcess extends ProgramProcess {
  readonly #output: string[];

  constructor(t: TestContext, data: string, ...args: readonly string[]) {
    const output: string[] = [];
    const command = [process.execPath, CLI, 'serve', '--data', data, ...args];
    super({ name: 'moldau serve', command, readyPattern: READY_LINE, onOutput: (text) => output.push(text) });
    this.#output = output;
    started.set(t, [...(started.get(t) ?? []), this]);
    t.after(() => this.terminate());
  }

  /** Everything written to stdout and stderr so far. */
  get output(): string {
    return this.#output.join('');
  }
}

export function createTempDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-serving-'));
  t.after(async () => {
    // This hook runs before those of the brokers, which would write to the directory again when they stop.
    for (const broker of started.get(t) ?? []) await broker.terminate();
    rmSync(directory, { recursive: true, force: true });
  });
  return directory;
}
