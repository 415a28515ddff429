// The operator's side of a standby's takeover, for the CLI. The brokers store every step, so each function
// can be called again after any failure.
//
// Invariant: a takeover is a failover only if neither the operator nor the standby reaches the primary.
import { type ConnectOptions, KafkaError } from '@moldau/client';
import type { CallOptions } from '@moldau/client/admin';
import { sleep } from '@moldau/primitives';
import { ErrorCode, MIRROR_CLIENT_ID } from '@moldau/protocol';
import {
  type AlterMirrorRequest,
  type AlterMirrorResponse,
  type MirrorSource,
  newAlterMirrorResponse,
  newMirrorSource,
} from '@moldau/protocol/messages/alter-mirror';
import { MirrorError } from '@moldau/protocol/mirror';
import { formatAddress } from '@moldau/runtime';
import { alterMirror, describeMirrors, hasContact, type MirrorStatus } from './admin.ts';
import { describeError, finding, type Finding, invalidRequest } from './finding.ts';
import { Site } from './site/site.ts';

/** A primary that does not respond for this long counts as lost. */
const PROBE_MS = 3000;
/** For a primary that the standby reaches. A login to a busy one can take longer than PROBE_MS. */
const SLOW_PROBE_MS = 15_000;
const POLL_MS = 100;

type Call = CallOptions & { readonly timeout: number };

interface TakeoverPlan {
  /** The name of the mirror. */
  readonly name: string;
  readonly method: 'switch' | 'failover';
}

/**
 * Resolves to undefined if the node is not a standby.
 *
 * @throws KafkaError or MirrorError
 */
export async function chooseTakeover(
  connection: ConnectOptions,
  call: Call,
): Promise<TakeoverPlan | undefined> {
  await using sites = new AsyncDisposableStack();
  const standby = openSite(sites, connection);
  const mirror = (await describeMirrors(standby.cluster, call)).find(
    ({ definition, state }) => definition.standby && state !== 'promoted' && state !== 'failed-over',
  );
  if (mirror === undefined) return undefined;
  const { name, state, brokers } = mirror;
  if (state === 'switching') return { name, method: 'switch' };
  if (brokers.length === 0) return { name, method: 'failover' };
  const primary = openSite(sites, { ...connection, brokers });
  const own = await standby.describeMoldau({ includeUsers: false }, call);
  const probe = async (timeout: number): Promise<TakeoverPlan | KafkaError> => {
    try {
      const { clusterId } = await primary.metadata([], { ...call, timeout });
      const other = await primary.describeMoldau({ includeUsers: false }, { ...call, timeout });
      // The primary can have returned with an empty disk, and its name can already lead to the standby.
      const isPrimary = clusterId === mirror.sourceClusterId && other?.processId !== own?.processId;
      return { name, method: isPrimary ? 'switch' : 'failover' };
    } catch (error) {
      if (!(error instanceof KafkaError) || call.signal?.aborted) throw error;
      return error;
    }
  };
  const { clock } = standby.cluster;
  const startMs = clock.monotonic();
  const first = await probe(PROBE_MS);
  if (!(first instanceof KafkaError)) return first;
  await sleep(clock, Math.max(0, startMs + PROBE_MS - clock.monotonic()), call.signal);
  const partitions = (await findMirror(standby, name, call))?.topics.flatMap((topic) => topic.partitions);
  const isCopying = partitions?.some((each) => hasContact(each) && each.contactAgeMs < PROBE_MS / 2);
  if (isCopying !== true) return { name, method: 'failover' };
  const second = await probe(SLOW_PROBE_MS);
  if (!(second instanceof KafkaError)) return second;
  throw invalidRequest(
    `The standby reaches its primary ${brokers.join(',')}, but this command does not. Run it on the standby's ` +
      `machine, as an administrator of both nodes. ${second.message}`,
  );
}

/**
 * Makes the standby the primary. The response has a blocking finding if that was not possible, or if the
 * former primary does not follow yet.
 *
 * @param connection leads to the standby. Its user must be an administrator of both nodes.
 * @throws KafkaError or MirrorError
 */
export async function switchToStandby(
  connection: ConnectOptions,
  { name, dryRun }: Pick<AlterMirrorRequest, 'name' | 'dryRun'>,
  call: Call,
): Promise<AlterMirrorResponse> {
  await using sites = new AsyncDisposableStack();
  const standby = openSite(sites, connection);
  const mirror = await findMirror(standby, name, call);
  if (mirror === undefined)
    throw new MirrorError(
      ErrorCode.RESOURCE_NOT_FOUND,
      `There is no mirror ${name}. Send the command to the standby.`,
    );
  const primary = openSite(sites, { ...connection, brokers: mirror.brokers });
  let response = newAlterMirrorResponse({ isApplied: true });
  const hasTakenOver = mirror.switchId !== '' && ['switching', 'promoted'].includes(mirror.state);
  if (!hasTakenOver) {
    if (mirror.state !== 'following')
      throw invalidRequest(
        `The mirror ${name} is ${mirror.state}, so this node is not ready. See "moldau mirror status".`,
      );
    const { permit } = await alterMirror(primary.cluster, { name, operation: 'permit', dryRun }, call);
    const source = await findOwnAddress(standby, mirror, call);
    response = await alterMirror(
      standby.cluster,
      { name, operation: 'switch', source, permit, dryRun },
      call,
    );
  }
  if (!response.isApplied) return response;
  return { ...response, findings: [...(await awaitReversal(primary, name, call)), ...response.findings] };
}

/**
 * Makes the standby the primary without the former one, which becomes the standby when it returns.
 *
 * @throws KafkaError
 */
export async function failOverToStandby(
  connection: ConnectOptions,
  request: Pick<AlterMirrorRequest, 'name' | 'dryRun' | 'keepNewer'>,
  call: Call,
): Promise<AlterMirrorResponse> {
  await using sites = new AsyncDisposableStack();
  const standby = openSite(sites, connection);
  const source = await findOwnAddress(standby, await findMirror(standby, request.name, call), call);
  return await alterMirror(standby.cluster, { ...request, operation: 'failover', source }, call);
}

/** Prefers the listener with the port that the mirror uses, because the operator's can be a local one. */
async function findOwnAddress(
  standby: Site,
  mirror: MirrorStatus | undefined,
  call: Call,
): Promise<MirrorSource> {
  const described = await standby.describeMoldau({ includeUsers: false }, call);
  const same = described?.endpoints.find(({ port }) => mirror?.brokers[0]?.endsWith(`:${port}`));
  const brokers = same === undefined ? (await standby.admin.cluster.describe(call)).brokers : [same];
  return newMirrorSource({ brokers: brokers.map(formatAddress) });
}

const openSite = (sites: AsyncDisposableStack, connection: ConnectOptions): Site =>
  sites.adopt(new Site({ ...connection, clientId: MIRROR_CLIENT_ID }), (site) => site.close());

async function findMirror(site: Site, name: string, call: Call): Promise<MirrorStatus | undefined> {
  return (await describeMirrors(site.cluster, call)).find((mirror) => mirror.name === name);
}

/** Waits until the former primary follows. Resolves to a finding if it does not in time. */
async function awaitReversal(site: Site, name: string, call: Call): Promise<Finding[]> {
  const { clock } = site.cluster;
  const deadlineMs = clock.monotonic() + call.timeout;
  let obstacle = '';
  while (clock.monotonic() < deadlineMs) {
    call.signal?.throwIfAborted();
    let mirror: MirrorStatus | undefined;
    try {
      mirror = await findMirror(site, name, call);
      if (mirror?.state === 'following') return [];
      const notice = mirror?.notices.find(({ isBlocking }) => isBlocking);
      obstacle = notice?.message ?? `Its mirror is ${mirror?.state ?? 'missing'}.`;
    } catch (error) {
      obstacle = describeError(error);
    }
    if (mirror?.state === 'failed-over')
      throw invalidRequest('The other node has failed over. Wait until this node is its standby.');
    await sleep(clock, POLL_MS, call.signal);
  }
  return [finding('fenced', `The former primary is not a standby yet. ${obstacle}`)];
}
