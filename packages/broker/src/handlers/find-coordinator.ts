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
import { AclOperation } from '../image/acl-binding.ts';
import { split, type Guard } from './access/guard.ts';
import { CLUSTER_REFUSED, GROUP_REFUSED, TRANSACTIONAL_ID_REFUSED } from './access/refusal-text.ts';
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

const GROUP = 0;
const TRANSACTION = 1;
/** Indexed by key type. */
const COORDINATOR_DENIED = [
  { errorCode: ErrorCode.GROUP_AUTHORIZATION_FAILED, errorMessage: GROUP_REFUSED },
  { errorCode: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, errorMessage: TRANSACTIONAL_ID_REFUSED },
  { errorCode: ErrorCode.CLUSTER_AUTHORIZATION_FAILED, errorMessage: CLUSTER_REFUSED },
] as const;

const findCoordinatorGuard: Guard<FindCoordinatorRequest, FindCoordinatorResponse> = (asking, request) => {
  const { keyType } = request;
  const may = (key: string): boolean => {
    if (keyType === GROUP) return asking.group(AclOperation.DESCRIBE, key);
    if (keyType === TRANSACTION) return asking.transactionalId(AclOperation.DESCRIBE, key);
// Only brokers use the share coordinator, and looking it up creates __share_group_state.
return keyType !== SHARE || asking.cluster(AclOperation.CLUSTER_ACTION);
  };
  const refusal = COORDINATOR_DENIED[keyType];
  if (asking.context.apiVersion < BATCHED_VERSION) {
    if (may(request.key)) return { allowed: request };
    return { refused: newFindCoordinatorResponse({ ...refusal, nodeId: -1, host: '', port: -1 }) };
  }
  const { kept, refused } = split(request.coordinatorKeys, may);
  return {
    allowed: { ...request, coordinatorKeys: kept },
    finish: ({ coordinators }) =>
      void coordinators.push(
        ...refused.map((key) => newCoordinator({ ...refusal, key, nodeId: -1, host: '', port: -1 })),
      ),
  };
};

export const findCoordinator = defineApi<FindCoordinatorRequest, FindCoordinatorResponse>({
  request: findCoordinatorRequest,
  response: findCoordinatorResponse,
guard: findCoordinatorGuard,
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
    return failed(ErrorCode.INVALID_REQUEST, `Unknown coordinator key type ${keyType}.`);
  if (keyType === SHARE && !SHARE_KEY.test(key))
    return failed(ErrorCode.INVALID_REQUEST, `Invalid share coordinator key ${key}. Expected groupId:topicId:partition.`);
  const { topic, coordinatorOf } = kind;
  const error = await ensureInternalTopic(services, topic);
  if (error !== ErrorCode.NONE)
    return failed(ErrorCode.COORDINATOR_NOT_AVAILABLE, `The topic ${topic} could not be created.`);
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
