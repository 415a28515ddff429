// Manages the partitions that this process follows. They are opened without a claim and updated together by
// one query.
import type { FollowedLogs, LogObserver, PartitionId } from '../partition-log.ts';
import { FollowedPartitionLog, wrapDatabaseErrors, type FollowedLogDeps } from './followed-partition-log.ts';
import { replay } from './replay.ts';
import type { StoredBatches } from './stored-batches.ts';

export interface FollowersDeps extends FollowedLogDeps {
  readonly stored: StoredBatches;
}

export class Followers implements FollowedLogs<FollowedPartitionLog> {
  readonly #deps: FollowersDeps;

  constructor(deps: FollowersDeps) {
    this.#deps = deps;
  }

  async open(id: PartitionId, observer: LogObserver): Promise<FollowedPartitionLog | undefined> {
    const { sequencer, stored } = this.#deps;
    const [found] = await wrapDatabaseErrors(() => sequencer.describe([id]));
    if (found === undefined) return undefined;
    const log = new FollowedPartitionLog(this.#deps, id, found, observer);
    await replay(stored, log, { ...found, claim: 0 }, observer);
    return log;
  }

  async catchUp(logs: readonly FollowedPartitionLog[]): Promise<readonly FollowedPartitionLog[]> {
    const ends = await wrapDatabaseErrors(() => this.#deps.sequencer.follow(logs.map(({ logId }) => logId)));
    const stale = logs.filter((log) => log.needsReopen || !ends.has(log.logId));
    const changed = logs.filter(({ logId, startOffset, endOffset }) => {
      const end = ends.get(logId);
      return end !== undefined && (end.nextOffset > endOffset || end.startOffset > startOffset);
    });
    const results = await Promise.allSettled(changed.map((log) => log.follow(ends.get(log.logId)!)));
    return [...stale, ...changed.filter((_, i) => results[i]!.status === 'rejected')];
  }

  close(log: FollowedPartitionLog): void {
    this.#deps.cache.invalidate(log);
  }
}
