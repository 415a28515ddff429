// Publishes `moldau.process` spans for share records. A span lasts from delivery until the record is
// acknowledged or the consumer closes.

import { processChannel, type ProcessContext } from '../diagnostics/channels.ts';
import type { AcquiredRecord } from './share-record.ts';

export class RecordTracer {
  readonly #identity: { readonly clientId: string; readonly group: string };
  readonly #open = new Set<ProcessContext>();

  constructor(identity: { readonly clientId: string; readonly group: string }) {
    this.#identity = identity;
  }

  /** Starts a record's span. Returns a function that ends it. */
  begin({ topic, partition, offset, key, value, headers }: AcquiredRecord): () => void {
    const context = { ...this.#identity, topic, partition, offset, key, tombstone: value === null, headers };
    this.#open.add(context);
    processChannel.start.publish(context);
    processChannel.end.publish(context);
    return () => this.#end(context);
  }

  endAll(): void {
    for (const context of this.#open) this.#end(context);
  }

  #end(context: ProcessContext): void {
    if (!this.#open.delete(context)) return;
    processChannel.asyncStart.publish(context);
    processChannel.asyncEnd.publish(context);
  }
}
