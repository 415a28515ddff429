// Runs `moldau serve` as a child process and captures its output.
import assert from 'node:assert/strict';
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';

const MAIN = fileURLToPath(new URL('../src/main.ts', import.meta.url));

export class ServeProcess {
  readonly #child: ChildProcessWithoutNullStreams;
  /** Resolves with the exit code. */
  readonly exited: Promise<number | null>;
  /** Everything written to stdout and stderr so far. */
  output = '';

  constructor(t: TestContext, data: string, ...args: readonly string[]) {
    this.#child = spawn(process.execPath, [MAIN, 'serve', '--data', data, ...args]);
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream.on('data', (bytes: Buffer) => (this.output += bytes.toString()));
    this.exited = new Promise((resolve) => this.#child.once('close', resolve));
    t.after(() => this.stop());
  }

  /** Waits for the READY line and returns its addresses. */
  async ready(): Promise<string> {
    for (;;) {
      const address = /^READY (\S+)$/m.exec(this.output)?.[1];
      if (address !== undefined) return address;
      const nextOutput = new Promise((resolve) => this.#child.stdout.once('data', resolve));
      assert.notEqual(
        await Promise.race([nextOutput, this.exited.then(() => 'ended')]),
        'ended',
        this.output,
      );
    }
  }

  signal(name: NodeJS.Signals): void {
    this.#child.kill(name);
  }

  async stop(): Promise<void> {
    this.#child.kill();
    await this.exited;
  }
}

export function createTempDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-serving-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}
