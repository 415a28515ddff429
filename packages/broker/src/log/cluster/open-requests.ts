// Batches concurrent requests to open partitions into one statement. After a broker fails, this process may
// take over thousands of partitions.
import type { Clock } from '@moldau/runtime';

import { DatabaseError } from '../../database/database.ts';
import { LogError } from '../partition-log.ts';
import type { Outage } from './outage.ts';
import type { OpenedPartition, PartitionToOpen, Sequencer } from './sequencer.ts';

interface Request {
  readonly asked: PartitionToOpen;
  readonly resolve: (opened: OpenedPartition | undefined) => void;
  readonly reject: (reason: unknown) => void;
}

export interface OpenRequestParts {
  readonly clock: Clock;
  readonly sequencer: Sequencer;
  readonly database: Outage;
}

const MAX_AT_ONCE = 1000;

export class OpenRequests {
  readonly #parts: OpenRequestParts;
  #requests: Request[] = [];
  #running = false;
  #stopped = false;

  constructor(parts: OpenRequestParts) {
    this.#parts = parts;
  }

  /**
   * Retries for as long as PostgreSQL is unavailable.
   * @throws LogError `CLOSED`
   */
  ask(asked: PartitionToOpen): Promise<OpenedPartition | undefined> {
    return new Promise((resolve, reject) => {
      this.#requests.push({ asked, resolve, reject });
      if (this.#running) return;
      this.#running = true;
      this.#parts.clock.defer(() => void this.#run());
    });
  }

  stop(): void {
    this.#stopped = true;
  }

  async #run(): Promise<void> {
    while (this.#requests.length > 0) {
      const requests = this.#requests.splice(0, MAX_AT_ONCE);
      try {
        const opened = await this.#open(requests.map(({ asked }) => asked));
        for (const [i, { resolve }] of requests.entries()) resolve(opened[i]);
      } catch (error) {
        for (const { reject } of requests) reject(error);
      }
    }
    this.#running = false;
  }

  async #open(asked: readonly PartitionToOpen[]): Promise<readonly (OpenedPartition | undefined)[]> {
    const { sequencer, database } = this.#parts;
    for (let attempt = 1; !this.#stopped; attempt++) {
      try {
        const opened = await sequencer.open(asked);
        database.worked();
        return opened;
      } catch (error) {
        if (!(error instanceof DatabaseError)) throw error;
        await database.pause(attempt, error);
      }
    }
    throw new LogError('CLOSED', 'The log store is closed.');
  }
}
