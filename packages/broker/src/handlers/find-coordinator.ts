// FindCoordinator: finds the coordinator of a group, transactional ID or share partition. Creates the
// coordinator's internal topic on first use.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  findCoordinatorRequest,
  findCoordinatorResponse,
  newCoordinator,
  newFindCoordinatorResponse,
  type Coordinator,
  type FindCoordinatorRequest,
  type FindCoordinatorResponse,
} from '@moldau/protocol/generated/find-coordinator.ts';
import { reachedBroker } from '../image/broker-endpoint.ts';
import {
  GROUP_METADATA_TOPIC,
  SHARE_STATE_TOPIC,
  TRANSACTION_STATE_TOPIC,
} from '../settings/internal-topics.ts';
import { findCoordinator as guard } from './access/transaction-guards.ts';
import { ensureInternalTopic } from './auto-create-topic.ts';
import { defineApi, type RequestContext, type Services } from './services.ts';

interface Kind {
  readonly topic: string;
  readonly coordinatorOf: (services: Services) => { partitionFor(key: string): number };
}

/** Indexed by `keyType`. */
const KINDS: readonly (Kind | undefined)[] = [
  { topic: GROUP_METADATA_TOPIC, coordinatorOf: ({ groups }) => groups },
  { topic: TRANSACTION_STATE_TOPIC, coordinatorOf: ({ transactions }) => transactions },
  { topic: SHARE_STATE_TOPIC, coordinatorOf: ({ shares }) => shares.coordinator },
];
const SHARE = 2;
/** `groupId:topicId:partition` */
const SHARE_KEY = /^.+:[\w-]{22}:\d+$/s;
/** From this version, a request can contain several keys. */
const BATCHED_VERSION = 4;

export const findCoordinator = defineApi<FindCoordinatorRequest, FindCoordinatorResponse>({
  request: findCoordinatorRequest,
  response: findCoordinatorResponse,
  guard,
  pieces: { levels: [{ asked: 'coordinatorKeys', answered: 'coordinators', by: [] }], size: 500 },
  async handle(services, context, request) {
    const batched = context.apiVersion >= BATCHED_VERSION;
    const keys = batched ? request.coordinatorKeys : [request.key];
    const coordinators: Coordinator[] = [];
    for (const key of keys) coordinators.push(await find(services, context, key, request.keyType));
    if (batched) return newFindCoordinatorResponse({ coordinators });
    const [only] = coordinators;
    return newFindCoordinatorResponse({
      errorCode: only?.errorCode ?? ErrorCode.NONE,
      errorMessage: only?.errorMessage ?? null,
      nodeId: only?.nodeId ?? -1,
      host: only?.host ?? '',
      port: only?.port ?? -1,
    });
  },
});

async function find(
  services: Services,
  { connection }: RequestContext,
  key: string,
  keyType: number,
): Promise<Coordinator> {
  const failed = (errorCode: ErrorCode, errorMessage: string | null) =>
    newCoordinator({ key, nodeId: -1, port: -1, errorCode, errorMessage });
  const kind = KINDS[keyType];
  if (kind === undefined)
    return failed(ErrorCode.INVALID_REQUEST, `There is no kind of coordinator ${keyType}.`);
  if (keyType === SHARE && !SHARE_KEY.test(key))
    return failed(ErrorCode.INVALID_REQUEST, `${key} does not name a group, a topic id and a partition.`);
  const { topic, coordinatorOf } = kind;
  const error = await ensureInternalTopic(services, topic);
  if (error !== ErrorCode.NONE)
    return failed(ErrorCode.COORDINATOR_NOT_AVAILABLE, `The topic ${topic} could not be made.`);
  const image = services.metadata.image;
  const partition = image.topics.get(topic)?.partitions[coordinatorOf(services).partitionFor(key)];
  const broker = partition && reachedBroker(image.brokers, partition.leader, connection.listener);
  if (broker === undefined) return failed(ErrorCode.COORDINATOR_NOT_AVAILABLE, null);
  return newCoordinator({
    key,
    nodeId: broker.id,
    host: broker.host,
    port: broker.port,
    errorMessage: null,
  });
}
