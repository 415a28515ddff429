// Manages the partitions that this process follows. They are opened without a claim and updated together by
// one query.
import type { FollowedLogs, LogObserver, PartitionId } from '../partition-log.ts';
import { FollowedPartitionLog, asLogErrors, type FollowedLogParts } from './followed-partition-log.ts';
import { replay } from './replay.ts';
import type { StoredBatches } from './stored-batches.ts';

export interface FollowersParts extends FollowedLogParts {
  readonly stored: StoredBatches;
}

export class Followers implements FollowedLogs<FollowedPartitionLog> {
  readonly #parts: FollowersParts;

  constructor(parts: FollowersParts) {
    this.#parts = parts;
  }

  async open(id: PartitionId, observer: LogObserver): Promise<FollowedPartitionLog | undefined> {
    const { sequencer, stored } = this.#parts;
    const [found] = await asLogErrors(() => sequencer.look([id]));
    if (found === undefined) return undefined;
    const log = new FollowedPartitionLog(this.#parts, id, found, observer);
    await replay(stored, log, { ...found, claim: 0 }, observer);
    return log;
  }

  async catchUp(logs: readonly FollowedPartitionLog[]): Promise<readonly FollowedPartitionLog[]> {
    const ends = await asLogErrors(() => this.#parts.sequencer.follow(logs.map(({ number }) => number)));
    const lost = logs.filter((log) => log.worn || !ends.has(log.number));
    const moved = logs.filter(({ number, startOffset, endOffset }) => {
      const end = ends.get(number);
      return end !== undefined && (end.nextOffset > endOffset || end.startOffset > startOffset);
    });
    const results = await Promise.allSettled(moved.map((log) => log.follow(ends.get(log.number)!)));
    return [...lost, ...moved.filter((_, i) => results[i]!.status === 'rejected')];
  }

  close(log: FollowedPartitionLog): void {
    this.#parts.cache.forget(log);
  }
}
