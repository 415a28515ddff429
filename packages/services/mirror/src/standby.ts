// The operator's side of a switch and of a failback, for the CLI. The brokers store every step, so both
// functions can be called again after any failure.
//
// Invariant: a failback lets the broker truncate only after `save` has resolved.
import { type ConnectOptions, KafkaError } from '@moldau/client';
import type { CallOptions } from '@moldau/client/admin';
import type { RecordBytes } from '@moldau/client/record-lines';
import { partitionKey, sleep } from '@moldau/primitives';
import { ErrorCode, MIRROR_CLIENT_ID } from '@moldau/protocol';
import {
  type AlterMirrorRequest,
  type AlterMirrorResponse,
  type DivergentTail,
  newAlterMirrorResponse,
  newMirrorSource,
} from '@moldau/protocol/messages/alter-mirror';
import { MirrorError } from '@moldau/protocol/mirror';
import {
  batchBaseOffset,
  batchIsControl,
  batchIsTransactional,
  batchProducerId,
  readEndTransactionMarker,
  readRecords,
} from '@moldau/protocol/records';
import { formatAddress } from '@moldau/runtime';
import { alterMirror, describeMirrors, type MirrorStatus } from './admin.ts';
import { describeError, finding, type Finding, invalidRequest } from './finding.ts';
import { readBatches, Site } from './site/site.ts';

const POLL_MS = 100;
const UNREACHABLE: ReadonlySet<string> = new Set(['CONNECTION_FAILED', 'TIMED_OUT']);

type Call = CallOptions & { readonly timeout: number };

interface SwitchOptions {
  readonly name: string;
  readonly dryRun?: boolean | undefined;
  /** The advertised address at which the primary reaches the standby. Default: that of `connection`. */
  readonly address?: string | undefined;
}

interface FailbackOptions extends Pick<AlterMirrorRequest, 'name' | 'source' | 'definition' | 'dryRun'> {
  /** Stores all records durably. It is not called if an earlier failback has got past that step. */
  readonly save: (records: AsyncIterable<RecordBytes>) => Promise<void>;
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
  { name, dryRun = false, address }: SwitchOptions,
  call: Call,
): Promise<AlterMirrorResponse> {
  await using sites = new AsyncDisposableStack();
  const standby = openSite(sites, connection);
  const mirror = await findMirror(standby, name, call);
  if (mirror === undefined)
    throw new MirrorError(
      ErrorCode.RESOURCE_NOT_FOUND,
      `There is no mirror ${name}. Send the command to the standby. After a failover, run "moldau mirror ` +
        'failback" on the former primary first.',
    );
  if (mirror.state === 'fenced' && mirror.switchId === '')
    throw invalidRequest(`This node is fenced. Run "moldau mirror failback ${name}" on it first.`);
  const primary = openSite(sites, { ...connection, brokers: mirror.brokers });
  let response = newAlterMirrorResponse({ isApplied: true });
  const hasTakenOver = mirror.switchId !== '' && ['switching', 'promoted'].includes(mirror.state);
  if (!hasTakenOver) {
    if (mirror.state !== 'following')
      throw invalidRequest(`The mirror ${name} is ${mirror.state}. Send the command to a standby.`);
    const { permit } = await alterMirror(primary.cluster, { name, operation: 'permit', dryRun }, call).catch(
      (error: unknown) => {
        if (!(error instanceof KafkaError && UNREACHABLE.has(error.code))) throw error;
        throw invalidRequest(
          `A switch needs the primary. If it is lost, run "moldau mirror failover ${name}". ${error.message}`,
        );
      },
    );
    const { brokers } = await standby.admin.cluster.describe(call);
    const source = newMirrorSource({
      brokers: address === undefined ? brokers.map(formatAddress) : [address],
    });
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
 * Makes a former primary the standby of the node that has failed over.
 *
 * @param connection leads to the former primary
 * @throws KafkaError, MirrorError or the error of `save`
 */
export async function failBack(
  connection: ConnectOptions,
  { save, ...request }: FailbackOptions,
  call: Call,
): Promise<AlterMirrorResponse> {
  await using sites = new AsyncDisposableStack();
  const site = openSite(sites, connection);
  const { name } = request;
  const state = (await findMirror(site, name, call))?.state;
  if (state === 'reversing' || state === 'following')
    return newAlterMirrorResponse({ isApplied: true, findings: await awaitReversal(site, name, call) });
  const fenced = await alterMirror(site.cluster, { ...request, operation: 'failback' }, call);
  if (!fenced.isApplied) return fenced;
  await save(readTails(site, fenced.tails, call));
  await alterMirror(site.cluster, { name, operation: 'reverse' }, call);
  return { ...fenced, findings: [...fenced.findings, ...(await awaitReversal(site, name, call))] };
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
      throw invalidRequest(
        `The standby has failed over. Run "moldau mirror failback ${name}" on the former primary first.`,
      );
    await sleep(clock, POLL_MS, call.signal);
  }
  return [finding('fenced', `The former primary is not a standby yet. ${obstacle}`)];
}

async function* readTails(
  site: Site,
  tails: readonly DivergentTail[],
  call: Call,
): AsyncGenerator<RecordBytes> {
  for (const tail of tails) {
    const { topic, partition } = tail;
    const at = (await site.metadata([topic], call)).topics.get(topic)?.partitions[partition];
    const range = at && (await site.ranges([at], call)).get(partitionKey(at));
    if (at === undefined || range?.ok !== true)
      throw invalidRequest(`${topic}-${partition} cannot be read. The user needs READ on the topic.`);
    const first = Math.min(tail.from, ...tail.abortedTransactions.map(({ firstOffset }) => firstOffset));
    const read = () => readBatches(site.reader(at, call), Math.max(first, range.start), range.end);
    yield* selectLostRecords(tail, read);
  }
}

/**
 * Yields the committed records that the primary lacks or has aborted. It reads the log twice, because a
 * `read_committed` fetch would stop at the first open transaction.
 */
async function* selectLostRecords(
  { topic, partition, from, abortedTransactions }: DivergentTail,
  read: () => AsyncIterable<Uint8Array>,
): AsyncGenerator<RecordBytes> {
  const uncommitted = await findUncommitted(read());
  const abortedFrom = new Map(abortedTransactions.map((each) => [each.producerId, each.firstOffset]));
  const skippedProducers = new Set<number>();
  for await (const batch of read()) {
    const producerId = batchProducerId(batch, 0);
    const baseOffset = batchBaseOffset(batch, 0);
    if (batchIsControl(batch, 0)) {
      skippedProducers.delete(producerId);
      continue;
    }
    if (uncommitted.has(baseOffset)) skippedProducers.add(producerId);
    if (skippedProducers.has(producerId)) continue;
    const lostFrom = abortedFrom.get(producerId) ?? from;
    for (const { offset, timestamp, key, value, headers } of readRecords(batch))
      if (offset >= lostFrom)
        yield {
          topic,
          partition,
          offset,
          timestamp,
          key,
          value,
          headers: headers.map((each) => [each.key, each.value]),
        };
  }
}

/** Returns the first offsets of the transactions that are aborted or open. */
async function findUncommitted(batches: AsyncIterable<Uint8Array>): Promise<Set<number>> {
  const uncommitted = new Set<number>();
  const firstOffsets = new Map<number, number>();
  for await (const batch of batches) {
    const producerId = batchProducerId(batch, 0);
    const firstOffset = firstOffsets.get(producerId);
    if (batchIsControl(batch, 0)) {
      firstOffsets.delete(producerId);
      const [marker] = readRecords(batch);
      const isCommit = marker && readEndTransactionMarker(marker.key, marker.value)?.type === 'commit';
      if (isCommit === true && firstOffset !== undefined) uncommitted.delete(firstOffset);
    } else if (batchIsTransactional(batch, 0) && firstOffset === undefined) {
      firstOffsets.set(producerId, batchBaseOffset(batch, 0));
      uncommitted.add(batchBaseOffset(batch, 0));
    }
  }
  return uncommitted;
}
