// The client that reads and writes share partition state. It sends each request to the broker that currently
// runs the partition's share coordinator.
//
// Invariant: a write with an unknown outcome is retried. This is safe because writes carry absolute state,
// not increments, and are therefore idempotent.
import { backoff, sleep } from '@moldau/primitives';
import {
  deleteShareGroupStateRequest,
  deleteShareGroupStateResponse,
} from '@moldau/protocol/messages/delete-share-group-state';
import { ErrorCode, uuidFromString } from '@moldau/protocol';
import {
  initializeShareGroupStateRequest,
  initializeShareGroupStateResponse,
} from '@moldau/protocol/messages/initialize-share-group-state';
import {
  readShareGroupStateSummaryRequest,
  readShareGroupStateSummaryResponse,
} from '@moldau/protocol/messages/read-share-group-state-summary';
import {
  readShareGroupStateRequest,
  readShareGroupStateResponse,
} from '@moldau/protocol/messages/read-share-group-state';
import {
  writeShareGroupStateRequest,
  writeShareGroupStateResponse,
} from '@moldau/protocol/messages/write-share-group-state';
import type { Clock, Random } from '@moldau/runtime';
import type {
  InitializeStateRequest,
  Persister,
  ShareStateSummary,
} from '../coordinator/group/share/persister.ts';
import { shareKey, type SharePartitionId } from '../coordinator/share/share-records.ts';
import type { StateBatch } from '../coordinator/share/state-batches.ts';
import { PeerError, type PeerApi, type Peers } from '../peers/peers.ts';

export interface StateToStore {
  readonly leaderEpoch: number;
  readonly stateEpoch: number;
  readonly startOffset: number;
  readonly deliveryCompleteCount: number;
  readonly stateBatches: readonly StateBatch[];
}

export interface StateRead {
  readonly errorCode: ErrorCode;
  readonly stateEpoch: number;
  /** The share partition's start offset, or -1 if it has not been determined yet. */
  readonly startOffset: number;
  readonly stateBatches: readonly StateBatch[];
}

/** Reads and writes share partition state. Failures, including timeouts, are returned as error codes. */
export interface ShareStateStore {
  read(id: SharePartitionId, leaderEpoch: number): Promise<StateRead>;
  write(id: SharePartitionId, state: StateToStore): Promise<ErrorCode>;
}

export interface RemoteShareStateStoreOptions {
  readonly clock: Clock;
  readonly random: Random;
  /** Returns the ID of the broker that coordinates the key, or undefined if no coordinator is available. */
  findCoordinator(key: string): Promise<number | undefined>;
  readonly peers: Pick<Peers, 'send'>;
}

/** The shape common to the five share group state APIs: a request and a result for each partition. */
type StateApi<Fields, Result> = PeerApi<
  { groupId: string; topics: { topicId: Uint8Array; partitions: ({ partition: number } & Fields)[] }[] },
  { results: { topicId: Uint8Array; partitions: ({ errorCode: number } & Result)[] }[] }
>;

const INITIALIZE = { request: initializeShareGroupStateRequest, response: initializeShareGroupStateResponse };
const READ = { request: readShareGroupStateRequest, response: readShareGroupStateResponse };
const WRITE = { request: writeShareGroupStateRequest, response: writeShareGroupStateResponse };
const DELETE = { request: deleteShareGroupStateRequest, response: deleteShareGroupStateResponse };
const READ_SUMMARY = {
  request: readShareGroupStateSummaryRequest,
  response: readShareGroupStateSummaryResponse,
};

/** Retry policy while the coordinator is moving or loading. The backoff doubles with each attempt. */
const MAX_ATTEMPTS = 7;
const BACKOFF = { initial: 50 };

const RETRIABLE_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
]);

const UNAVAILABLE_RESULT: StateRead & ShareStateSummary = {
  errorCode: ErrorCode.COORDINATOR_NOT_AVAILABLE,
  stateEpoch: 0,
  startOffset: -1,
  leaderEpoch: -1,
  deliveryCompleteCount: -1,
  stateBatches: [],
};

export class RemoteShareStateStore implements ShareStateStore, Omit<Persister, 'getEndOffset'> {
  readonly #options: RemoteShareStateStoreOptions;

  constructor(options: RemoteShareStateStoreOptions) {
    this.#options = options;
  }

  async read(id: SharePartitionId, leaderEpoch: number): Promise<StateRead> {
    return (await this.#send(READ, id, { leaderEpoch })) ?? UNAVAILABLE_RESULT;
  }

  async write(id: SharePartitionId, { stateBatches, ...state }: StateToStore): Promise<ErrorCode> {
    return this.#sendForErrorCode(WRITE, id, { ...state, stateBatches: [...stateBatches] });
  }

  initializeState({ stateEpoch, startOffset, ...id }: InitializeStateRequest): Promise<ErrorCode> {
    return this.#sendForErrorCode(INITIALIZE, id, { stateEpoch, startOffset });
  }

  deleteState(id: SharePartitionId): Promise<ErrorCode> {
    return this.#sendForErrorCode(DELETE, id, {});
  }

  async readSummary(id: SharePartitionId): Promise<ShareStateSummary> {
    return (await this.#send(READ_SUMMARY, id, { leaderEpoch: -1 })) ?? UNAVAILABLE_RESULT;
  }

  async #sendForErrorCode<Fields>(
    api: StateApi<Fields, object>,
    id: SharePartitionId,
    fields: Fields,
  ): Promise<ErrorCode> {
    return (await this.#send(api, id, fields))?.errorCode ?? UNAVAILABLE_RESULT.errorCode;
  }

  /** Sends the request with retries. Returns undefined if no coordinator could be reached. */
  async #send<Fields, Result>(
    api: StateApi<Fields, Result>,
    id: SharePartitionId,
    fields: Fields,
  ): Promise<(Result & { readonly errorCode: ErrorCode }) | undefined> {
    const { groupId, topicId, partition } = id;
    const topics = [{ topicId: uuidFromString(topicId), partitions: [{ partition, ...fields }] }];
    let result: (Result & { readonly errorCode: ErrorCode }) | undefined;
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      if (attempt > 0) await sleep(this.#options.clock, backoff(BACKOFF, attempt, this.#options.random));
      const brokerId = await this.#options.findCoordinator(shareKey(id));
      if (brokerId === undefined) continue;
      try {
        const { results } = await this.#options.peers.send(brokerId, api, { groupId, topics });
        result = results[0]?.partitions[0] as typeof result;
      } catch (error) {
        if (!(error instanceof PeerError)) throw error;
        result = undefined;
        if (error.code === 'CLOSED') break;
      }
      if (result !== undefined && !RETRIABLE_ERRORS.has(result.errorCode)) break;
    }
    return result;
  }
}
