// The entry point of the share coordinator (KIP-932). It persists the delivery state of share partitions for
// their leaders.
//
//   Initialize-, Read-, Write-, DeleteShareGroupState, ReadShareGroupStateSummary
//       --> ShareShards            routes each partition of the request to a `__share_group_state` partition
//       --> CoordinatorRuntime     decides, appends, applies and responds once durable
//       --> decision functions     pure functions over ShareCoordinatorShard
import type {
  DeleteShareGroupStateRequest,
  DeleteShareGroupStateResponse,
} from '@moldau/protocol/generated/delete-share-group-state.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type {
  InitializeShareGroupStateRequest,
  InitializeShareGroupStateResponse,
} from '@moldau/protocol/generated/initialize-share-group-state.ts';
import type {
  ReadShareGroupStateSummaryRequest,
  ReadShareGroupStateSummaryResponse,
} from '@moldau/protocol/generated/read-share-group-state-summary.ts';
import type {
  ReadShareGroupStateRequest,
  ReadShareGroupStateResponse,
} from '@moldau/protocol/generated/read-share-group-state.ts';
import type {
  WriteShareGroupStateRequest,
  WriteShareGroupStateResponse,
} from '@moldau/protocol/generated/write-share-group-state.ts';
import { uuidToString } from '@moldau/protocol/uuid.ts';
import type { CoordinatorLog } from '../coordinator-log.ts';
import { unanswered } from '../unanswered.ts';
import {
  forget,
  initialize,
  read,
  summarize,
  write,
  type ReadAnswer,
  type ShareRefusal,
} from './share-decisions.ts';
import type { SharePartitionId } from './share-records.ts';
import { ShareShards, type DecideShare, type ShareShardsOptions } from './share-shards.ts';
import type { ShareEntry } from './share-state.ts';

/** The shape that all five requests share. */
interface Asked<Partition> {
  readonly groupId: string;
  readonly topics: readonly { readonly topicId: Uint8Array; readonly partitions: readonly Partition[] }[];
}

/**
 * Serves the partitions of `__share_group_state` that this broker leads. Kafka errors are returned in the
 * response.
 */
export class ShareCoordinator {
  readonly #shards: ShareShards;

  constructor(options: ShareShardsOptions) {
    this.#shards = new ShareShards(options);
  }

  /** Returns the partition of `__share_group_state` for a FindCoordinator key. */
  partitionFor(key: string): number {
    return this.#shards.partitionFor(key);
  }

  /** Loads a partition of `__share_group_state` after this broker becomes its leader. */
  onLeader(partition: number, epoch: number, log: CoordinatorLog): Promise<void> {
    return this.#shards.lead(partition, epoch, log);
  }

  onResigned(partition: number): void {
    this.#shards.resign(partition);
  }

  async initialize(request: InitializeShareGroupStateRequest): Promise<InitializeShareGroupStateResponse> {
    const results = await this.#each(request, ({ stateEpoch, startOffset }, id) =>
      this.#decide<ShareRefusal>(id, (state, context) =>
        initialize(state, context, { ...id, stateEpoch, startOffset }, this.#shards.hasRoom),
      ),
    );
    return { results };
  }

  async write(request: WriteShareGroupStateRequest): Promise<WriteShareGroupStateResponse> {
    const results = await this.#each(request, ({ stateBatches, ...written }, id) =>
      this.#decide<ShareRefusal>(id, (state, context) =>
        write(state, context, { ...written, ...id, batches: stateBatches }, this.#shards.hasRoom),
      ),
    );
    return { results };
  }

  async read(request: ReadShareGroupStateRequest): Promise<ReadShareGroupStateResponse> {
    const results = await this.#each(request, async ({ leaderEpoch }, id) => {
      const answer = await this.#decide<ReadAnswer>(id, (state, context) =>
        read(state, context, { ...id, leaderEpoch }),
      );
      if (!('entry' in answer)) return { ...answer, stateEpoch: 0, startOffset: 0, stateBatches: [] };
      const { stateEpoch, startOffset, batches } = answer.entry;
      return { ...NO_ERROR, stateEpoch, startOffset, stateBatches: [...batches] };
    });
    return { results };
  }

  async readSummary(request: ReadShareGroupStateSummaryRequest): Promise<ReadShareGroupStateSummaryResponse> {
    const results = await this.#each(request, async (_, id) => {
      const answer = await this.#decide<{ readonly entry: ShareEntry | undefined }>(id, (state, context) =>
        summarize(state, context, id),
      );
      const nothing = { stateEpoch: 0, leaderEpoch: 0, startOffset: 0, deliveryCompleteCount: -1 };
      if (!('entry' in answer)) return { ...answer, ...nothing };
      const unbegun = { ...nothing, startOffset: -1 };
      const { stateEpoch, leaderEpoch, startOffset, deliveryCompleteCount } = answer.entry ?? unbegun;
      return { ...NO_ERROR, stateEpoch, leaderEpoch, startOffset, deliveryCompleteCount };
    });
    return { results };
  }

  async delete(request: DeleteShareGroupStateRequest): Promise<DeleteShareGroupStateResponse> {
    const results = await this.#each(request, (_, id) =>
      this.#decide<ShareRefusal>(id, (state, context) => forget(state, context, id)),
    );
    return { results };
  }

  close(): void {
    this.#shards.close();
  }

  /** Runs `handle` for every requested partition and groups the results by topic. */
  #each<Partition extends { readonly partition: number }, Answer>(
    { groupId, topics }: Asked<Partition>,
    answer: (asked: Partition, id: SharePartitionId) => Promise<Answer>,
  ): Promise<{ topicId: Uint8Array; partitions: ({ partition: number } & Answer)[] }[]> {
    const ofTopic = async ({ topicId, partitions }: Asked<Partition>['topics'][number]) => ({
      topicId,
      partitions: await Promise.all(
        partitions.map(async (asked) => {
          const { partition } = asked;
          return {
            partition,
            ...(await answer(asked, { groupId, topicId: uuidToString(topicId), partition })),
          };
        }),
      ),
    });
    return Promise.all(topics.map(ofTopic));
  }

  async #decide<Answer>(id: SharePartitionId, decide: DecideShare): Promise<Answer | ShareRefusal> {
    if (id.partition < 0)
      return {
        errorCode: ErrorCode.INVALID_REQUEST,
        errorMessage: 'The partition id cannot be a negative number.',
      };
    try {
      return (await this.#shards.decide<Answer>(id, decide)) ?? ELSEWHERE;
    } catch (error) {
      return { errorCode: ErrorCode[unanswered(error)], errorMessage: (error as Error).message };
    }
  }
}

const ELSEWHERE: ShareRefusal = {
  errorCode: ErrorCode.NOT_COORDINATOR,
  errorMessage: 'This broker is not the share coordinator for the partition.',
};
const NO_ERROR = { errorCode: ErrorCode.NONE, errorMessage: null };
