// Batches concurrent requests to open partitions into one statement. After a broker fails, this process may
// take over thousands of partitions.
import type { Clock } from '@moldau/runtime';

import { DatabaseError } from '../../database/database.ts';
import { LogError } from '../partition-log.ts';
import type { OutageTracker } from './outage.ts';
import type { OpenedPartition, PartitionToOpen, Sequencer } from './sequencer.ts';

interface OpenRequest {
  readonly requested: PartitionToOpen;
  readonly resolve: (opened: OpenedPartition | undefined) => void;
  readonly reject: (reason: unknown) => void;
}

export interface OpenBatcherDeps {
  readonly clock: Clock;
  readonly sequencer: Sequencer;
  readonly database: OutageTracker;
}

const MAX_PARTITIONS_PER_STATEMENT = 1000;

export class OpenBatcher {
  readonly #deps: OpenBatcherDeps;
  #requests: OpenRequest[] = [];
  #running = false;
  #stopped = false;

  constructor(deps: OpenBatcherDeps) {
    this.#deps = deps;
  }

  /**
   * Retries for as long as PostgreSQL is unavailable.
   * @throws LogError `CLOSED`
   */
  enqueue(requested: PartitionToOpen): Promise<OpenedPartition | undefined> {
    return new Promise((resolve, reject) => {
      this.#requests.push({ requested, resolve, reject });
      if (this.#running) return;
      this.#running = true;
      this.#deps.clock.defer(() => void this.#run());
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  async #run(): Promise<void> {
    while (this.#requests.length > 0) {
      const requests = this.#requests.splice(0, MAX_PARTITIONS_PER_STATEMENT);
      try {
        const opened = await this.#open(requests.map(({ requested }) => requested));
        for (const [i, { resolve }] of requests.entries()) resolve(opened[i]);
      } catch (error) {
        for (const { reject } of requests) reject(error);
      }
    }
    this.#running = false;
  }

  async #open(requested: readonly PartitionToOpen[]): Promise<readonly (OpenedPartition | undefined)[]> {
    const { sequencer, database } = this.#deps;
    for (let attempt = 1; !this.#stopped; attempt++) {
      try {
        const opened = await sequencer.open(requested);
        database.recordSuccess();
        return opened;
      } catch (error) {
        if (!(error instanceof DatabaseError)) throw error;
        await database.backOff(attempt, error);
      }
    }
    throw new LogError('CLOSED', 'The log store is closed.');
  }
}
