// Keeps clients away from a node that is moving, or has moved, to another one.
//
//   client                       frozen (see `isFrozen`)    has moved
//   another broker, the mirror   served                     served
//   direct                       only reads are served      served, as on any copy
//   application                  refused                    sent to the other node
//
// A refused request is never started, and its connection closes. Every client retries after that, as it does
// after a restart. Only COORDINATOR_APIS get an error instead, and Produce and Fetch once the node has moved.
// The direct clients are the services of this process, and those of `isDirectClient`.
//
// Invariants:
// - While the node is frozen, it acknowledges no write, whatever the principal and the client id.
// - Once it has moved, it acknowledges no write of an application, even one that it admitted earlier.
// - A permit allows one fence, and only a request with ALTER on the cluster gets one.
import { sleep } from '@moldau/primitives';
import { ApiKey, ErrorCode, isDirectClient, MIRROR_CLIENT_ID } from '@moldau/protocol';
import { createErrorResponse, type RejectableApi } from '@moldau/protocol/error-responses';
import type { FetchRequest } from '@moldau/protocol/messages/fetch';
import type { Clock, Random } from '@moldau/runtime';
import type { Endpoint, MetadataImage } from '../metadata-image/image.ts';
import { isFrozen } from '../metadata-image/mirrored-topic.ts';
import { BROKER_PRINCIPAL } from './acls/access-control.ts';
import { SwitchPermit } from './switch-permit.ts';

/** How long share groups get to acknowledge the records that they hold. Producers continue meanwhile. */
const MAX_ACKNOWLEDGE_MS = 5000;
/** How long the running writes get to finish. A later response is dropped. */
const MAX_DRAIN_MS = 1500;
/** A refused request waits this long for the other node, so that its client does not use up its retries. */
const MAX_HOLD_MS = 3000;
const POLL_MS = 25;

const HANDSHAKES: ReadonlySet<number> = new Set([
  ApiKey.ApiVersions,
  ApiKey.SaslHandshake,
  ApiKey.SaslAuthenticate,
  // A client can send this beside its first Metadata request.
  ApiKey.GetTelemetrySubscriptions,
]);
const LOOKUPS: ReadonlySet<number> = new Set([ApiKey.Metadata, ApiKey.FindCoordinator]);
/**
 * The requests of a group's member and of a transaction, by API key. franz-go retries them only once after a
 * closed connection. Its consumer then gives up its partitions, and reads its uncommitted records again.
 */
const COORDINATOR_APIS: ReadonlyMap<number, RejectableApi> = new Map(
  (
    [
      'FindCoordinator',
      'JoinGroup',
      'SyncGroup',
      'Heartbeat',
      'ConsumerGroupHeartbeat',
      'LeaveGroup',
      'OffsetFetch',
      'OffsetCommit',
      'AddPartitionsToTxn',
      'AddOffsetsToTxn',
      'TxnOffsetCommit',
      'EndTxn',
    ] as const
  ).map((name) => [ApiKey[name], name]),
);
const READS: ReadonlySet<number> = new Set([
  ...LOOKUPS,
  // These two end the fence.
  ApiKey.Takeover,
  ApiKey.AlterMirror,
  ApiKey.Fetch,
  ApiKey.FetchTopicKeys,
  ApiKey.OffsetFetch,
  ApiKey.OffsetForLeaderEpoch,
  ...Object.entries(ApiKey).flatMap(([name, key]) => (/^List|^Read|Describe/.test(name) ? key : [])),
]);
/** These wait for the requests of other members, which the fence refuses. */
const REBALANCES: ReadonlySet<number> = new Set([ApiKey.JoinGroup, ApiKey.SyncGroup]);

interface Client {
  readonly principal: string;
  readonly clientId: string;
  readonly connection: { readonly listener: string };
}

/** What a permit is for: the switch of one mirror, or only its dry run. */
interface PermitScope {
  readonly name: string;
  readonly dryRun: boolean;
}

/** The broker to which a node that has moved sends its clients. */
export interface Redirect extends Endpoint {
  readonly id: number;
  readonly clusterId: string;
}

export class Fence {
  readonly #image: () => MetadataImage;
  readonly #clock: Clock;
  readonly #random: Random;
  /** A later request on such a connection must not overtake the refused one if the fence ends. */
  readonly #refused = new WeakSet<Client['connection']>();
  #runningWrites = 0;
  #closures = 0;
  #acquisitionPauses = 0;
  #permit: (PermitScope & { readonly secret: SwitchPermit; readonly expiresMs: number }) | undefined;

  constructor(image: () => MetadataImage, clock: Clock, random: Random) {
    this.#image = image;
    this.#clock = clock;
    this.#random = random;
  }

  /** Whether this node sends applications to another one. */
  get hasMoved(): boolean {
    return this.#reverseMirror !== undefined;
  }

  /** Whether a Metadata request may create a topic. The fence otherwise treats that request as a read. */
  get allowsAutoCreation(): boolean {
    return !this.#isClosed && !this.hasMoved;
  }

  /** Decides on a request that has not started. */
  admit(apiKey: number, client: Client): 'serve' | 'redirect' | 'refuse' {
    const admission = this.#decide(apiKey, client, this.#isClosed);
    if (admission === 'serve' && this.#refused.has(client.connection)) return 'refuse';
    if (admission === 'refuse' && !COORDINATOR_APIS.has(apiKey)) this.#refused.add(client.connection);
    return admission;
  }

  /** Returns false if the response to an admitted request must be dropped. */
  mayRespond(apiKey: number, client: Client): boolean {
    return this.#decide(apiKey, client, isFrozen(this.#image())) !== 'refuse';
  }

  /** Counts an admitted request until it has a result. */
  track(apiKey: number, result: Promise<unknown>): void {
    if (READS.has(apiKey) || REBALANCES.has(apiKey)) return;
    this.#runningWrites++;
    result.then(this.#onWriteEnded, this.#onWriteEnded);
  }

  /** Returns the broker that the client must use instead of this node, if any. */
  findRedirect(client: Client): Redirect | undefined {
    const mirror = this.#reverseMirror;
    if (mirror === undefined || isDirect(client)) return undefined;
    const endpoint = mirror.movedTo!.find(({ listener }) => listener === client.connection.listener);
    return endpoint && { ...endpoint, id: endpoint.nodeId, clusterId: mirror.sourceClusterId };
  }

  /** True while share groups get no new records. */
  get pausesAcquisition(): boolean {
    return this.#acquisitionPauses > 0;
  }

  /**
   * Waits until the client has somewhere to go, or has waited long enough. Returns the response that makes it
   * look for its coordinator or leader again.
   *
   * @throws FencedError if the request gets no response
   */
  async refuse(apiKey: number, request: unknown): Promise<unknown> {
    await this.#waitWhile(() => this.#isClosed && this.#reverseMirror === undefined, MAX_HOLD_MS);
    const response = this.hasMoved ? toNotLeaderResponse(apiKey, request) : undefined;
    if (response !== undefined) return response;
    const api = COORDINATOR_APIS.get(apiKey);
    if (api === undefined) throw new FencedError();
    const error = api === 'FindCoordinator' ? ErrorCode.COORDINATOR_NOT_AVAILABLE : ErrorCode.NOT_COORDINATOR;
    return createErrorResponse(api, error, request);
  }

  /** Refuses requests as a frozen node does, until the returned function is called. */
  close(): () => void {
    this.#closures++;
    return () => void this.#closures--;
  }

  /**
   * Calls `freeze` once no client would have to repeat work. Record locks are not stored, so share groups
   * first finish their records. The running writes then get their responses, without which a producer that is
   * not idempotent would send a stored batch again.
   */
  async drain<Result>(
    hasAcquiredRecords: () => Promise<boolean>,
    freeze: () => Promise<Result>,
  ): Promise<Result> {
    using cleanup = new DisposableStack();
    this.#acquisitionPauses++;
    cleanup.defer(() => this.#acquisitionPauses--);
    await this.#waitWhile(hasAcquiredRecords, MAX_ACKNOWLEDGE_MS);
    cleanup.defer(this.close());
    await this.#waitWhile(() => this.#runningWrites > 0, MAX_DRAIN_MS);
    return await freeze();
  }

  /** Returns a secret with which the target of a move may fence this node. It replaces the previous one. */
  issuePermit({ name, dryRun }: PermitScope, validMs: number): string {
    const secret = new SwitchPermit(this.#random);
    this.#permit = { name, dryRun, secret, expiresMs: this.#clock.monotonic() + validMs };
    return secret.text;
  }

  /** Returns the permit if it is valid. Any attempt ends it, so that it cannot be guessed. */
  usePermit({ name, dryRun }: PermitScope, text: string): SwitchPermit | undefined {
    const permit = this.#permit;
    this.#permit = undefined;
    if (permit?.name !== name || permit.dryRun !== dryRun) return undefined;
    const isValid = permit.secret.text === text && this.#clock.monotonic() < permit.expiresMs;
    return isValid ? permit.secret : undefined;
  }

  readonly #onWriteEnded = (): void => {
    this.#runningWrites--;
  };

  async #waitWhile(condition: () => boolean | Promise<boolean>, maxMs: number): Promise<void> {
    const deadlineMs = this.#clock.monotonic() + maxMs;
    while ((await condition()) && this.#clock.monotonic() < deadlineMs) await sleep(this.#clock, POLL_MS);
  }

  get #isClosed(): boolean {
    return this.#closures > 0 || isFrozen(this.#image());
  }

  /** The mirror that names the node to which this one has moved. */
  get #reverseMirror() {
    const { mirrors } = this.#image();
    if (mirrors.size === 0) return undefined;
    return mirrors.values().find(({ movedTo }) => movedTo !== undefined);
  }

  #decide(apiKey: number, client: Client, isClosed: boolean): 'serve' | 'redirect' | 'refuse' {
    if ((!isClosed && this.#reverseMirror === undefined) || HANDSHAKES.has(apiKey)) return 'serve';
    if (isDirect(client))
      return !isClosed || READS.has(apiKey) || isBrokerOrMirror(client) ? 'serve' : 'refuse';
    return LOOKUPS.has(apiKey) && this.findRedirect(client) !== undefined ? 'redirect' : 'refuse';
  }
}

/** The fence has refused a request. The connection must be closed. */
export class FencedError extends Error {
  override readonly name = 'FencedError';
}

/**
 * librdkafka 2.0 repeats a Produce or a Fetch on each new connection, and asks for metadata only while one
 * stays open. Returns undefined for acks=0, and for a fetch session, whose request can omit its partitions.
 */
function toNotLeaderResponse(apiKey: number, request: unknown): unknown {
  const error = ErrorCode.NOT_LEADER_OR_FOLLOWER;
  if (apiKey === ApiKey.Produce) return createErrorResponse('Produce', error, request);
  const isFullFetch = apiKey === ApiKey.Fetch && (request as FetchRequest).sessionId === 0;
  return isFullFetch ? createErrorResponse('Fetch', error, request) : undefined;
}

const isDirect = ({ principal, clientId }: Client): boolean =>
  principal === BROKER_PRINCIPAL || isDirectClient(clientId);

const isBrokerOrMirror = ({ principal, clientId }: Client): boolean =>
  principal === BROKER_PRINCIPAL && (clientId === MIRROR_CLIENT_ID || clientId.startsWith('broker-'));
