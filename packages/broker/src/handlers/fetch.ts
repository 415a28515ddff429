// Fetch: reads records from many partitions, with or without a fetch session (KIP-227). The request waits
// until `minBytes` are available, a partition has an error or other urgent update, or `maxWaitMs` expires.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  fetchRequest,
  fetchResponse,
  newFetchResponse,
  type FetchRequest,
  type FetchResponse,
} from '@moldau/protocol/generated/fetch.ts';
import { AclOperation, ResourceType } from '../image/acl-binding.ts';
import type { Partition } from '../partition/partition.ts';
import { fetchAnswer, noteAnswered } from './fetch/fetch-answer.ts';
import { exceedsQuota, fetchableBytes } from './fetch/fetch-quota.ts';
import { FINAL_EPOCH, INITIAL_EPOCH, type FetchSession } from './fetch/fetch-session.ts';
import { FetchTargets, TOPIC_IDS_VERSION, type Pause } from './fetch/fetch-targets.ts';
import {
  NOTHING_READ,
  readTargets,
  releasePass,
  type FetchLimits,
  type FetchPass,
  type TargetRead,
} from './fetch/read-targets.ts';
import { defineApi, type RequestContext, type Services } from './services.ts';

/** A value of `isolationLevel`. */
const READ_COMMITTED = 1;

/** The partitions to fetch and the fetch session, if any. */
interface Plan {
  readonly targets: FetchTargets;
  readonly session: FetchSession | undefined;
  /** If true, the response includes only partitions that have changed. */
  readonly incremental: boolean;
}

export const fetch = defineApi<FetchRequest, FetchResponse>({
  request: fetchRequest,
  response: fetchResponse,
  async handle(services, context, request) {
    const pause = (): Promise<void> | undefined => services.turns.pause(context.connection);
    const plan = await planOf(services, context, request, pause);
    if (typeof plan === 'number') return newFetchResponse({ errorCode: plan });
    const limits: FetchLimits = {
      maxBytes: Math.min(
        request.maxBytes,
        services.settings.fetchMaxBytes,
        fetchableBytes(services, context),
      ),
      readCommitted: request.isolationLevel === READ_COMMITTED,
      rack: request.rackId,
      mayRead: (topic) => mayRead(services, context, topic),
      pause,
    };
    const pass = await readUntilEnough(services, context, request, plan.targets, limits);
    context.onSent(() => releasePass(pass));
    const { session, incremental } = plan;
    const response = await fetchAnswer(services, context, pass, limits, session, incremental);
    if (exceedsQuota(services, context, response)) return nothingNow(services, plan);
    if (session !== undefined) noteAnswered(pass, session, incremental);
    return response;
  },
});

function mayRead({ access, audit }: Services, context: RequestContext, topic: string): boolean {
  if (access.may(context, AclOperation.READ, ResourceType.TOPIC, topic)) return true;
  audit.refused(context, 'read', `topic ${topic}`);
  return false;
}

/** Returns an empty response for a throttled client. Discards the session if this request created it. */
function nothingNow({ fetchSessions }: Services, { session, incremental }: Plan): FetchResponse {
  if (session === undefined) return newFetchResponse();
  if (incremental) return newFetchResponse({ sessionId: session.id });
  fetchSessions.remove(session.id);
  return newFetchResponse();
}

/** Finds or creates the fetch session. An error code means that the client must start a new session. */
async function planOf(
  services: Services,
  context: RequestContext,
  request: FetchRequest,
  pause: Pause,
): Promise<Plan | ErrorCode> {
  const version = context.apiVersion;
  const nowMs = services.clock.now();
  const sessions = services.fetchSessions;
  if (request.sessionEpoch === FINAL_EPOCH || request.sessionEpoch === INITIAL_EPOCH) {
    if (request.sessionId !== 0) sessions.remove(request.sessionId);
    const targets = new FetchTargets();
    await targets.take(request, version, pause);
    const wanted = request.sessionEpoch === INITIAL_EPOCH && targets.size > 0;
    const session = wanted
      ? sessions.create(version >= TOPIC_IDS_VERSION, targets, nowMs, context)
      : undefined;
    return { targets, session, incremental: false };
  }
  const session = sessions.get(request.sessionId);
  if (session === undefined) return ErrorCode.FETCH_SESSION_ID_NOT_FOUND;
  const error = session.accept(request, version, nowMs);
  if (error !== ErrorCode.NONE) return error;
  await session.targets.take(request, version, pause);
  await session.targets.forget(request, version, pause);
  sessions.used(session, context);
  return { targets: session.targets, session, incremental: true };
}

async function readUntilEnough(
  services: Services,
  context: RequestContext,
  { minBytes, maxWaitMs }: FetchRequest,
  targets: FetchTargets,
  limits: FetchLimits,
): Promise<FetchPass> {
  const read = (): Promise<FetchPass> => {
    const room = context.answerRoom(Math.max(1, limits.maxBytes));
    const within = (maxBytes: number) => readTargets(services, targets, { ...limits, maxBytes });
    return typeof room === 'number' ? within(room) : room.then(within);
  };
  const isEnough = (pass: FetchPass): boolean =>
    pass.urgent ||
    pass.full ||
    pass.reads.length === 0 ||
    pass.byteLength >= Math.min(minBytes, limits.maxBytes);
  const { image } = services.metadata;
  let pass = await read();
  if (maxWaitMs <= 0 || isEnough(pass)) return pass;
  const wait = services.waitingFetches.open(partitionsOf(pass), maxWaitMs);
  if (wait === undefined) return pass;
  const forget = context.onClosed(() => wait.end('closed'));
  // Records or a leader change may have arrived between the read and the start of the wait.
  if (services.metadata.image !== image || pass.reads.some(isOutdated)) wait.wake();
  try {
    for (;;) {
      // Hold no records while waiting, because ten thousand fetches may wait at the same time.
      releasePass(pass);
      pass = NOTHING_READ;
      void context.answerRoom(0);
      const isOver = (await wait.next()) !== 'records';
      pass = await read();
      if (isOver || isEnough(pass)) return pass;
    }
  } finally {
    forget();
    wait.end('closed');
  }
}

function isOutdated({ led: { partition }, highWatermark, lastStableOffset }: TargetRead): boolean {
  if (partition === undefined) return false;
  return (
    partition.closed ||
    partition.highWatermark !== highWatermark ||
    partition.lastStableOffset !== lastStableOffset
  );
}

function partitionsOf(pass: FetchPass): Set<Partition> {
  const partitions = new Set<Partition>();
  for (const read of pass.reads) if (read.led.partition !== undefined) partitions.add(read.led.partition);
  return partitions;
}
