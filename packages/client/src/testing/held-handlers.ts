// Handlers that block until a test releases them.

import assert from 'node:assert/strict';

import type { Consumer } from '../consumer/consumer-api.ts';
import type { ProcessingContext } from '../consumer/run/run-options.ts';
import type { World } from './scripted-broker.ts';

/** Decodes a record value as UTF-8. */
export function text(value: unknown): string {
  return Buffer.from(value as Uint8Array).toString();
}

/** Starts a run whose handler calls are released by record value. */
export class Handlers {
  /** The values passed to the handler, in order. */
  readonly called: string[] = [];
  readonly inWork = new Map<
    string,
    { readonly end: () => void; readonly fail: (error: unknown) => void; readonly context: ProcessingContext }
  >();
  readonly result: Promise<void>;
  readonly #world: World;

  constructor(
    world: World,
    consumer: Consumer,
    options: { readonly concurrency?: number; readonly maxRecordsOfPartition?: number } = {},
  ) {
    this.#world = world;
    this.result = consumer.run({
      ...options,
      retry: { attempts: 1 },
      handler: ({ value }, context) => {
        const name = text(value);
        this.called.push(name);
        assert.ok(!this.inWork.has(name), `${name} is running twice concurrently`);
        return new Promise<void>((end, fail) => this.inWork.set(name, { end, fail, context }));
      },
    });
  }

  context(name: string): ProcessingContext {
    return this.inWork.get(name)!.context;
  }

  /** Lets these handler calls return, in order. */
  async end(...names: readonly string[]): Promise<void> {
    for (const name of names) {
      const work = this.inWork.get(name);
      assert.ok(work !== undefined, `${name} is not running; running: ${[...this.inWork.keys()].join()}`);
      this.inWork.delete(name);
      work.end();
      await this.#world.sleep(50);
    }
  }

  async fail(name: string, error: Error): Promise<void> {
    const work = this.inWork.get(name)!;
    this.inWork.delete(name);
    work.fail(error);
    await this.#world.sleep(50);
  }
}
