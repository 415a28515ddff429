// Handlers that block until a test releases them.

import assert from 'node:assert/strict';

import type { Consumer } from '../../src/consumer/consumer-api.ts';
import type { ProcessingContext } from '../../src/consumer/run/run-options.ts';
import type { Simulation } from '../scripted/scripted-broker.ts';

/** Starts a run whose handler calls are released by record value. */
export class BlockingHandlers {
  /** The values passed to the handler, in order. */
  readonly called: string[] = [];
  readonly running = new Map<
    string,
    { readonly end: () => void; readonly fail: (error: unknown) => void; readonly context: ProcessingContext }
  >();
  readonly result: Promise<void>;
  readonly #simulation: Simulation;

  constructor(
    simulation: Simulation,
    consumer: Consumer,
    options: { readonly concurrency?: number; readonly maxRecordsPerPartition?: number } = {},
  ) {
    this.#simulation = simulation;
    this.result = consumer.run({
      ...options,
      retry: { attempts: 1 },
      handler: ({ value }, context) => {
        const name = text(value);
        this.called.push(name);
        assert.ok(!this.running.has(name), `${name} is running twice concurrently`);
        return new Promise<void>((end, fail) => this.running.set(name, { end, fail, context }));
      },
    });
  }

  context(name: string): ProcessingContext {
    return this.running.get(name)!.context;
  }

  /** Lets these handler calls return, in order. */
  async end(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      const call = this.running.get(name);
      assert.ok(call !== undefined, `${name} is not running; running: ${[...this.running.keys()].join()}`);
      this.running.delete(name);
      call.end();
      await this.#simulation.sleep(50);
    }
  }

  async fail(name: string, error: Error): Promise<void> {
    const call = this.running.get(name)!;
    this.running.delete(name);
    call.fail(error);
    await this.#simulation.sleep(50);
  }
}

/** Decodes a record value as UTF-8. */
export function text(value: unknown): string {
  return Buffer.from(value as Uint8Array).toString();
}
