// Helpers for share group requests.
import { ErrorCode, uuidFromString, uuidToString } from '@moldau/protocol';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newFindCoordinatorRequest,
} from '@moldau/protocol/messages/find-coordinator';
import {
  initializeShareGroupStateRequest,
  initializeShareGroupStateResponse,
} from '@moldau/protocol/messages/initialize-share-group-state';
import {
  newShareAcknowledgeRequest,
  shareAcknowledgeRequest,
  shareAcknowledgeResponse,
  type ShareAcknowledgeResponse,
} from '@moldau/protocol/messages/share-acknowledge';
import {
  newShareFetchRequest,
  shareFetchRequest,
  shareFetchResponse,
  type AcknowledgementBatch,
  type ShareFetchRequest,
  type ShareFetchResponse,
} from '@moldau/protocol/messages/share-fetch';
import { batchBaseOffset, batchIsControl, batchPositions } from '@moldau/protocol/records';
import { recordsIn } from '../batches.ts';
import { describeTopic } from './topics.ts';
import type { SimulatedClient } from '../simulation/simulated-client.ts';

/** Parses acknowledgement batches of the form `firstOffset lastOffset type type ...`. */
export function parseAcks(...batches: readonly string[]): AcknowledgementBatch[] {
  return batches.map((batch) => {
    const [firstOffset = 0, lastOffset = 0, ...acknowledgeTypes] = batch.split(' ').map(Number);
    return { firstOffset, lastOffset, acknowledgeTypes };
  });
}

/** A share group member that reads partition 0 of one topic through `client`. */
export class ShareMember {
  readonly client: SimulatedClient;
  readonly groupId: string;
  readonly memberId: string;
  readonly topicId: Uint8Array;
  epoch = 0;

  private constructor(client: SimulatedClient, groupId: string, memberId: string, topicId: Uint8Array) {
    this.client = client;
    this.groupId = groupId;
    this.memberId = memberId;
    this.topicId = topicId;
  }

  /** @param number determines the member ID */
  static async create(
    client: SimulatedClient,
    topic: string,
    number = 1,
    groupId = 'group',
  ): Promise<ShareMember> {
    const { topicId } = await describeTopic(client, topic);
    const memberId = uuidToString(uuidFromString(`${'A'.repeat(20)}${'ABCDEFGH'[number] ?? 'A'}A`));
    return new ShareMember(client, groupId, memberId, topicId);
  }

  /** Initializes the share partition's state, as the group coordinator does when the group subscribes. */
  async initializeState(startOffset = 0, stateEpoch = 1): Promise<number> {
    const partitions = [{ partition: 0, stateEpoch, startOffset }];
    const message = { groupId: this.groupId, topics: [{ topicId: this.topicId, partitions }] };
    const key = `${this.groupId}:${uuidToString(this.topicId)}:0`;
    const find = newFindCoordinatorRequest({ keyType: 2, coordinatorKeys: [key] });
    for (;;) {
      await this.client.request(findCoordinatorRequest, findCoordinatorResponse, find);
      const { results } = await this.client.request(
        initializeShareGroupStateRequest,
        initializeShareGroupStateResponse,
        message,
      );
      const errorCode = results[0]?.partitions[0]?.errorCode ?? -1;
      // NOT_COORDINATOR means that the share state topic is still being created.
      if (errorCode !== ErrorCode.NOT_COORDINATOR) return errorCode;
    }
  }

  async fetch(
    acknowledgementBatches: AcknowledgementBatch[] = [],
    overrides: Partial<ShareFetchRequest> = {},
  ): Promise<ShareFetchResponse> {
    const { groupId, memberId, topicId } = this;
    const includesPartition = this.epoch === 0 || acknowledgementBatches.length > 0;
    const topics = includesPartition
      ? [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches, claims: [] }] }]
      : [];
    const shareSessionEpoch = this.epoch++;
    const defaults = { maxWaitMs: 0, minBytes: 1, maxRecords: 500, batchSize: 500 };
    const message = newShareFetchRequest({
      ...defaults,
      groupId,
      memberId,
      shareSessionEpoch,
      topics,
      ...overrides,
    });
    return this.client.request(shareFetchRequest, shareFetchResponse, message);
  }

  /** Fetches, and returns the acquired records as `value xDELIVERY_COUNT`, or the error. */
  async fetchSummary(
    acknowledgementBatches: AcknowledgementBatch[] = [],
    overrides: Partial<ShareFetchRequest> = {},
  ): Promise<string> {
    return summarizeShareFetch(await this.fetch(acknowledgementBatches, overrides));
  }

  async acknowledge(
    acknowledgementBatches: AcknowledgementBatch[],
    close = false,
  ): Promise<ShareAcknowledgeResponse> {
    const { groupId, memberId, topicId } = this;
    const partitions = [{ partitionIndex: 0, acknowledgementBatches }];
    const topics = acknowledgementBatches.length === 0 ? [] : [{ topicId, partitions }];
    const shareSessionEpoch = close ? -1 : this.epoch++;
    const isRenewAck = acknowledgementBatches.some(({ acknowledgeTypes }) => acknowledgeTypes.includes(4));
    const message = newShareAcknowledgeRequest({ groupId, memberId, shareSessionEpoch, isRenewAck, topics });
    return this.client.request(shareAcknowledgeRequest, shareAcknowledgeResponse, message);
  }
}

export function summarizeShareFetch({ errorCode, responses }: ShareFetchResponse): string {
  if (errorCode !== 0) return `error ${errorCode}`;
  const [data] = responses[0]?.partitions ?? [];
  if (data === undefined) return '';
  if (data.errorCode !== 0) return `error ${data.errorCode}`;
  const deliveryCountAt = (offset: number): number | undefined =>
    data.acquiredRecords.find(({ firstOffset, lastOffset }) => firstOffset <= offset && offset <= lastOffset)
      ?.deliveryCount;
  const bytes = Buffer.concat(data.records === null ? [] : [data.records].flat());
  const markers = new Set(
    [...batchPositions(bytes)]
      .filter((at) => batchIsControl(bytes, at))
      .map((at) => batchBaseOffset(bytes, at)),
  );
  return recordsIn(bytes)
    .filter(({ offset }) => !markers.has(offset))
    .flatMap(({ offset, value }) =>
      deliveryCountAt(offset) === undefined ? [] : [`${value} x${deliveryCountAt(offset)}`],
    )
    .join(', ');
}
