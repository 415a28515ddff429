// Opens many partitions with one SQL statement, by combining concurrent requests. After a broker failure,
// this process can become the leader or the follower of thousands of partitions.
//
// Invariants: one batch is in progress at a time.
import { InternalLimit } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';

const MAX_PARTITIONS_PER_STATEMENT = new InternalLimit('cluster.opened-partitions', 1000);

/** Returns one result for each request, in the same order. */
type OpenBatch<Request, Result> = (requests: readonly Request[]) => Promise<readonly Result[]>;

interface PendingOpen<Request, Result> {
  readonly request: Request;
  readonly resolve: (result: Result) => void;
  readonly reject: (reason: unknown) => void;
}

export class OpenBatcher<Request, Result> {
  readonly #clock: Clock;
  readonly #open: OpenBatch<Request, Result>;
  readonly #pending: PendingOpen<Request, Result>[] = [];
  #running = false;

  constructor(clock: Clock, open: OpenBatch<Request, Result>) {
    this.#clock = clock;
    this.#open = open;
  }

  /** Adds the request to the next batch. Rejects if that batch fails. */
  enqueue(request: Request): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#pending.push({ request, resolve, reject });
      if (this.#running) return;
      this.#running = true;
      this.#clock.defer(() => void this.#run());
    });
  }

  async #run(): Promise<void> {
    while (this.#pending.length > 0) {
      const batch = this.#pending.splice(0, MAX_PARTITIONS_PER_STATEMENT.value);
      try {
        const results = await this.#open(batch.map(({ request }) => request));
        for (const [i, { resolve }] of batch.entries()) resolve(results[i]!);
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
    }
    this.#running = false;
  }
}
