// Checks the server once per second, and then confirms a committed position to the replication slot.
//
// It runs beside the stream, also while Kafka is unavailable. A server that shuts down ends this connection
// first, and then waits for its replication clients. The monitor ends the stream, so that wait is short.
//
// Invariant: a position is confirmed only after a check that the source is not a synchronous standby.

import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { ConnectorFailure } from '../../connector.ts';
import type { Connection } from './server/connection.ts';
import type { ReplicationStream } from './server/replication-stream.ts';
import { findStandbyProblem, readServerState, readSlot } from './server/server-state.ts';
import type { SlotUsage } from './wal-retention.ts';

const INTERVAL_MS = 1000;

export class SlotMonitor implements Disposable {
  readonly #connection: Connection;
  readonly #slot: string;
  readonly #status: { retainedBytes: number | undefined };
  readonly #findConfirmable: (usage: SlotUsage) => number;
  readonly #stopping = new AbortController();
  #stream: ReplicationStream | undefined;
  #maxRetainedBytes: number | null = null;
  #failure: Error | undefined;

  constructor(
    connection: Connection,
    clock: Clock,
    slot: string,
    status: { retainedBytes: number | undefined },
    findConfirmable: (usage: SlotUsage) => number,
  ) {
    this.#connection = connection;
    this.#slot = slot;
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
  watch(stream: ReplicationStream): void {
    this.#stream = stream;
    if (this.#failure !== undefined) stream.fail(this.#failure);
  }

  async check(): Promise<void> {
    const retainedBytes = this.#status.retainedBytes ?? 0;
    const lsn = this.#findConfirmable({ retainedBytes, maxRetainedBytes: this.#maxRetainedBytes });
    const server = await readServerState(this.#connection);
    this.#maxRetainedBytes = server.maxRetainedBytes;
    const problem = findStandbyProblem(server);
    if (problem !== undefined) throw new ConnectorFailure(problem);
    this.#stream?.confirm(lsn);
    this.#status.retainedBytes = (await readSlot(this.#connection, this.#slot))?.retainedBytes;
  }

  [Symbol.dispose](): void {
    this.#stopping.abort();
  }
}
