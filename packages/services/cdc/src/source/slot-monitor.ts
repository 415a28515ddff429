// Checks the server once per second, and then confirms a committed position to the replication slot.
//
// It runs beside the stream, also while Kafka is unavailable. A server that shuts down ends this connection
// first, and then waits for its replication clients. The monitor ends the stream, so that wait is short.
//
// Invariant: a position is confirmed only after a check that the source is not a synchronous standby,
// and still owns the slot.

import { ConnectorFailure } from '@moldau/connect/toolkit';
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import type { Catalog, ChangeStream } from './server/database.ts';
import { findMissingLimit, findStandbyProblem } from './server/server-state.ts';
import type { SlotOwner } from './slot-owner.ts';
import type { SlotUsage } from './wal-retention.ts';

const INTERVAL_MS = 1000;

interface SlotStatus {
  retainedBytes: number | undefined;
  /** The warning while the server lets the slot fill its disk. */
  missingLimit?: string | undefined;
}

export class SlotMonitor implements Disposable {
  readonly #catalog: Catalog;
  readonly #owner: SlotOwner;
  readonly #status: SlotStatus;
  readonly #findConfirmable: (usage: SlotUsage) => number;
  readonly #stopping = new AbortController();
  #stream: ChangeStream | undefined;
  #maxRetainedBytes: number | null = null;
  #failure: Error | undefined;

  constructor(
    { catalog, owner }: { readonly catalog: Catalog; readonly owner: SlotOwner },
    clock: Clock,
    status: SlotStatus,
    findConfirmable: (usage: SlotUsage) => number,
  ) {
    this.#catalog = catalog;
    this.#owner = owner;
    this.#status = status;
    this.#findConfirmable = findConfirmable;
    const run = async (): Promise<void> => {
      const { signal } = this.#stopping;
      while (!signal.aborted) {
        await this.check();
        await sleep(clock, INTERVAL_MS, signal);
      }
    };
    run().catch((error: Error) => {
      this.#failure = error;
      this.#stream?.fail(error);
    });
  }

  /** Starts to confirm positions. The stream fails when a check does. */
  watch(stream: ChangeStream): void {
    this.#stream = stream;
    if (this.#failure !== undefined) stream.fail(this.#failure);
  }

  async check(): Promise<void> {
    const retainedBytes = this.#status.retainedBytes ?? 0;
    const lsn = this.#findConfirmable({ retainedBytes, maxRetainedBytes: this.#maxRetainedBytes });
    const server = await this.#catalog.readServerState();
    this.#maxRetainedBytes = server.maxRetainedBytes;
    this.#status.missingLimit = findMissingLimit(server);
    const problem = findStandbyProblem(server);
    if (problem !== undefined) throw new ConnectorFailure(problem);
    const stream = this.#stream;
    await this.#owner.checkClaim(this.#catalog);
    stream?.confirm(lsn);
    this.#status.retainedBytes = (await this.#catalog.readSlot())?.retainedBytes;
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
  }
}
