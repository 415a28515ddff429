// The client that reads and writes share partition state at the share coordinator, on whichever broker that
// runs.
//
// Invariant: a write with an unknown outcome is retried. This is safe because writes carry absolute state and
// are idempotent.
import {
  deleteShareGroupStateRequest,
  deleteShareGroupStateResponse,
} from '@moldau/protocol/generated/delete-share-group-state.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  initializeShareGroupStateRequest,
  initializeShareGroupStateResponse,
} from '@moldau/protocol/generated/initialize-share-group-state.ts';
import {
  readShareGroupStateSummaryRequest,
  readShareGroupStateSummaryResponse,
} from '@moldau/protocol/generated/read-share-group-state-summary.ts';
import {
  readShareGroupStateRequest,
  readShareGroupStateResponse,
} from '@moldau/protocol/generated/read-share-group-state.ts';
import {
  writeShareGroupStateRequest,
  writeShareGroupStateResponse,
} from '@moldau/protocol/generated/write-share-group-state.ts';
import { uuidFromString } from '@moldau/protocol/uuid.ts';
import type { Clock } from '@moldau/runtime';
import type { ShareBeginning, ShareStates, ShareSummary } from '../coordinator/group/share/share-states.ts';
import { shareKey, type SharePartitionId } from '../coordinator/share/share-records.ts';
import type { StoredBatch } from '../coordinator/share/stored-batches.ts';
import { PeerError, type PeerApi, type Peers } from '../peers/peers.ts';

export interface StateToStore {
  readonly leaderEpoch: number;
  readonly stateEpoch: number;
  readonly startOffset: number;
  readonly deliveryCompleteCount: number;
  readonly stateBatches: readonly StoredBatch[];
}

export interface StateRead {
  readonly errorCode: ErrorCode;
  readonly stateEpoch: number;
  /** -1 if not yet determined. */
  readonly startOffset: number;
  readonly stateBatches: readonly StoredBatch[];
}

/** The methods never reject. A timeout is returned as an error code. */
export interface ShareStateStore {
  read(id: SharePartitionId, leaderEpoch: number): Promise<StateRead>;
  write(id: SharePartitionId, state: StateToStore): Promise<ErrorCode>;
}

export interface PeerStateStoreOptions {
  readonly clock: Clock;
  /** Returns the ID of the broker that coordinates the key, or undefined if there currently is none. */
  coordinatorOf(key: string): Promise<number | undefined>;
  readonly peers: Pick<Peers, 'ask'>;
}

/** The shape that all five APIs share: per-partition requests and results. */
type StateApi<Asked, Answer> = PeerApi<
  { groupId: string; topics: { topicId: Uint8Array; partitions: ({ partition: number } & Asked)[] }[] },
  { results: { topicId: Uint8Array; partitions: ({ errorCode: number } & Answer)[] }[] }
>;

const INITIALIZE = { request: initializeShareGroupStateRequest, response: initializeShareGroupStateResponse };
const READ = { request: readShareGroupStateRequest, response: readShareGroupStateResponse };
const WRITE = { request: writeShareGroupStateRequest, response: writeShareGroupStateResponse };
const DELETE = { request: deleteShareGroupStateRequest, response: deleteShareGroupStateResponse };
const SUMMARIZE = {
  request: readShareGroupStateSummaryRequest,
  response: readShareGroupStateSummaryResponse,
};

/** Retry policy while the coordinator is moving or loading. The backoff doubles with each attempt. */
const ATTEMPTS = 7;
const FIRST_PAUSE_MS = 50;

const PASSING: ReadonlySet<number> = new Set([
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
]);

const UNKNOWN: StateRead & ShareSummary = {
  errorCode: ErrorCode.COORDINATOR_NOT_AVAILABLE,
  stateEpoch: 0,
  startOffset: -1,
  leaderEpoch: -1,
  deliveryCompleteCount: -1,
  stateBatches: [],
};

export class PeerStateStore implements ShareStateStore, Omit<ShareStates, 'getEndOffset'> {
  readonly #options: PeerStateStoreOptions;

  constructor(options: PeerStateStoreOptions) {
    this.#options = options;
  }

  async read(id: SharePartitionId, leaderEpoch: number): Promise<StateRead> {
    return (await this.#ask(READ, id, { leaderEpoch })) ?? UNKNOWN;
  }

  async write(id: SharePartitionId, { stateBatches, ...state }: StateToStore): Promise<ErrorCode> {
    return this.#outcome(WRITE, id, { ...state, stateBatches: [...stateBatches] });
  }

  begin({ stateEpoch, startOffset, ...id }: ShareBeginning): Promise<ErrorCode> {
    return this.#outcome(INITIALIZE, id, { stateEpoch, startOffset });
  }

  forget(id: SharePartitionId): Promise<ErrorCode> {
    return this.#outcome(DELETE, id, {});
  }

  async summarize(id: SharePartitionId): Promise<ShareSummary> {
    return (await this.#ask(SUMMARIZE, id, { leaderEpoch: -1 })) ?? UNKNOWN;
  }

  async #outcome<Asked>(
    api: StateApi<Asked, object>,
    id: SharePartitionId,
    asked: Asked,
  ): Promise<ErrorCode> {
    return (await this.#ask(api, id, asked))?.errorCode ?? UNKNOWN.errorCode;
  }

  /** Sends the request with retries. Returns undefined if no coordinator could be reached. */
  async #ask<Asked, Answer>(
    api: StateApi<Asked, Answer>,
    id: SharePartitionId,
    asked: Asked,
  ): Promise<(Answer & { readonly errorCode: ErrorCode }) | undefined> {
    const { groupId, topicId, partition } = id;
    const topics = [{ topicId: uuidFromString(topicId), partitions: [{ partition, ...asked }] }];
    let answer: (Answer & { readonly errorCode: ErrorCode }) | undefined;
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      if (attempt > 0) await this.#pause(FIRST_PAUSE_MS * 2 ** (attempt - 1));
      const brokerId = await this.#options.coordinatorOf(shareKey(id));
      if (brokerId === undefined) continue;
      try {
        const { results } = await this.#options.peers.ask(brokerId, api, { groupId, topics });
        answer = results[0]?.partitions[0] as typeof answer;
      } catch (error) {
        if (!(error instanceof PeerError)) throw error;
        answer = undefined;
        if (error.code === 'CLOSED') break;
      }
      if (answer !== undefined && !PASSING.has(answer.errorCode)) break;
    }
    return answer;
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#options.clock.setTimer(ms, resolve));
  }
}
