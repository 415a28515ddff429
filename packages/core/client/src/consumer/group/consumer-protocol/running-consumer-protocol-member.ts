// Runs the KIP-848 state machine against a cluster: sends its heartbeats, resolves topic ids and calls the
// consumer.

import { backoff } from '@moldau/primitives';
import { uuidToString } from '@moldau/protocol';
import {
  consumerGroupHeartbeatRequest,
  type ConsumerGroupHeartbeatRequest,
  consumerGroupHeartbeatResponse,
} from '@moldau/protocol/messages/consumer-group-heartbeat';
import type { Cluster } from '../../../cluster/cluster.ts';
import type { KafkaError } from '../../../errors/kafka-error.ts';
import type { GroupMetadata, GroupOptions, MembershipHandler, MembershipState } from '../../membership.ts';
import { GroupRequests, heartbeatRequestOptions } from '../group-requests.ts';
import { applyOwnershipEffect, type Member, MemberRunner } from '../member.ts';
import type { Ownership } from '../ownership.ts';
import {
  type ConsumerMemberEffect,
  type ConsumerMemberInput,
  ConsumerProtocolMember,
} from './consumer-protocol-member.ts';

export const CONSUMER_GROUP_HEARTBEAT = {
  request: consumerGroupHeartbeatRequest,
  response: consumerGroupHeartbeatResponse,
};

export class RunningConsumerProtocolMember implements Member {
  readonly validatesOffsetFetch = true;
  readonly #cluster: Cluster;
  readonly #options: GroupOptions;
  readonly #handler: MembershipHandler;
  readonly #onUnsupported: (error: KafkaError) => void;
  readonly #requests: GroupRequests;
  readonly #machine: ConsumerProtocolMember;
  readonly #runner: MemberRunner<ConsumerMemberInput, ConsumerMemberEffect>;
  readonly #removeMetadataListener: () => void;
  #leaving: Promise<void> = Promise.resolve();

  /**
   * @param onUnsupported called if the brokers do not allow this protocol for the group. The member is
   *   already stopped when this is called.
   */
  constructor(
    cluster: Cluster,
    options: GroupOptions,
    handler: MembershipHandler,
    topics: readonly string[],
    onUnsupported: (error: KafkaError) => void,
  ) {
    this.#cluster = cluster;
    this.#options = options;
    this.#handler = handler;
    this.#onUnsupported = onUnsupported;
    this.#requests = new GroupRequests(cluster, options.groupId);
    this.#machine = new ConsumerProtocolMember(
      options,
      uuidToString(cluster.random.bytes(16)),
      {
        findName: (id) => cluster.topicName(id),
        findId: (name) => cluster.image.topics.get(name)?.id,
      },
      (failures) => backoff(cluster.retryBackoff, failures, cluster.random),
    );
    this.#runner = new MemberRunner(cluster.clock, this.#machine, (effect) => this.#perform(effect));
    this.#removeMetadataListener = cluster.onImage(() => this.#runner.dispatch({ type: 'metadata' }));
    this.#runner.dispatch({ type: 'start', topics });
    this.#loadTopics(topics);
  }

  get state(): MembershipState {
    return this.#machine.state;
  }

  get metadata(): GroupMetadata {
    return this.#machine.metadata;
  }

  get ownership(): Ownership {
    return this.#machine.ownership;
  }

  subscribe(topics: readonly string[]): void {
    this.#runner.dispatch({ type: 'subscribe', topics });
    this.#loadTopics(topics);
  }

  onCommitRejected(errorCode: number, { memberId, generationId }: GroupMetadata): void {
    this.#runner.dispatch({ type: 'commit rejected', errorCode, memberId, generation: generationId });
  }

  async leave(notify: boolean): Promise<void> {
    this.#runner.dispatch({ type: 'leave', notify });
    this.#runner.stop();
    this.#removeMetadataListener();
    await this.#leaving;
  }

  #perform(effect: ConsumerMemberEffect): void {
    switch (effect.type) {
      case 'heartbeat':
        this.#heartbeat(effect);
        break;
      case 'leave':
        this.#leaving = this.#requests.sendLeave(CONSUMER_GROUP_HEARTBEAT, effect.request);
        break;
      case 'refresh metadata':
        this.#cluster.refreshMetadata().catch(() => {});
        break;
      case 'coordinator moved':
        this.#cluster.invalidateCoordinator('group', this.#options.groupId);
        break;
      case 'unsupported':
        this.#removeMetadataListener();
        this.#runner.stop();
        this.#onUnsupported(effect.error);
        break;
      case 'state':
        this.#handler.changed(effect.state);
        break;
      default:
        applyOwnershipEffect(effect, this.#handler, (revocation) =>
          this.#runner.dispatch({ type: 'revoked', revocation }),
        );
    }
  }

  #heartbeat({ attempt, request }: Extract<ConsumerMemberEffect, { type: 'heartbeat' }>): void {
    const sentAt = this.#cluster.clock.monotonic();
    void this.#requests.send(
      CONSUMER_GROUP_HEARTBEAT,
      (version) => adaptMemberId(request, version),
      heartbeatRequestOptions(this.#options),
      (response) => this.#runner.dispatch({ type: 'response', attempt, sentAt, response }),
      (error) => this.#runner.dispatch({ type: 'failed', attempt, error }),
    );
  }

  /** Loads the topics into the metadata cache, so that their ids can be resolved. */
  #loadTopics(topics: readonly string[]): void {
    if (topics.length === 0) return;
    this.#cluster.topics(topics, { allowMissing: true }).then(
      () => this.#runner.dispatch({ type: 'metadata' }),
      () => {
        // Ignore the failure. The metadata is requested again when an assignment has an unknown topic id.
      },
    );
  }
}

/** In version 0 (before KIP-1082) the coordinator generates the member id, so a joining member sends none. */
const adaptMemberId = (
  request: ConsumerGroupHeartbeatRequest,
  version: number,
): ConsumerGroupHeartbeatRequest =>
  version === 0 && request.memberEpoch === 0 ? { ...request, memberId: '' } : request;
