// One mirror in one process. Every process copies the records of the partitions that it leads. The
// coordinator also runs the periodic work: following the source, renewing offsets, recording the progress,
// and completing a cut-over that was interrupted.
//
// Invariants:
// - The periodic work and the operations of one mirror never run at the same time. The dry run of a failover
//   is an exception, because it only reads.
// - An operation never waits for a round of periodic work, which can hang on an unreachable source.
import type { ConnectOptions, Logger, Status } from '@moldau/client';
import { SupervisedLoop } from '@moldau/client/service';
import { invariant, Mutex, sleep } from '@moldau/primitives';
import { ErrorCode, MIRROR_CLIENT_ID, uuidToString } from '@moldau/protocol';
import { type Mirror, MirrorError, type MirrorTarget } from '@moldau/protocol/mirror';
import type { Clock, Random } from '@moldau/runtime';
import { describeMirroredTopics, hasContact, STOPPED_STATES } from './admin.ts';
import { Copier } from './copy/copier.ts';
import { FileCopier } from './files/file-copier.ts';
import type { ConnectDirectory } from './files/file-server.ts';
import { describeError, finding, type Finding, isBlocked } from './finding.ts';
import { listMirroredTopics, type TargetContext } from './follow/follow-context.ts';
import { Follower } from './follow/follower.ts';
import { renewGroupOffsets } from './follow/group-offsets.ts';
import { releaseClosingTopics } from './follow/release.ts';
import { Selection } from './follow/selection.ts';
import { Site } from './site/site.ts';
import { SourceConnection } from './site/source-connection.ts';
import { type SourceConfig, sourceOptions } from './site/source-options.ts';

const FOLLOW_INTERVAL_MS = 5000;
/** How long one round copies files. */
const FILES_ROUND_MS = 10_000;
/** How often copied offsets are renewed, and the progress is stored. */
const MAINTENANCE_INTERVAL_MS = 5 * 60_000;

/** What all mirrors of a process share. */
export interface MirrorEnvironment {
  readonly target: MirrorTarget;
  /** A client of the target, with the brokers' identity. */
  readonly targetSite: Site;
  /** The brokers' clock. In a cluster, it is the same in all processes. */
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** If set, full mirrors copy the connectors' files. A cluster can lack a directory for them. */
  readonly files?: { readonly directory: ConnectDirectory | undefined } | undefined;
  /** Replaces the runtime of the clients of sources, in a simulation. */
  readonly sourceRuntime?: ConnectOptions['runtime'];
}

/** Continues a switch. */
type Resume = (running: RunningMirror, context: () => TargetContext) => Promise<Finding[]>;

export class RunningMirror {
  readonly name: string;
  readonly copier: Copier;
  readonly follower = new Follower();
  readonly files: FileCopier | undefined;
  /** The findings of the latest round. Only the coordinator has any. */
  findings: readonly Finding[] = [];
  /** The groups that were ahead of the copy, and the time, when topics and offsets were last followed. */
  lastCopy: { readonly atMs: number; readonly clamped: readonly Finding[] } | undefined;
  readonly #environment: MirrorEnvironment;
  readonly #source: SourceConnection;
  readonly #resume: Resume | undefined;
  readonly #mutex = new Mutex();
  readonly #closed = new AbortController();
  readonly #loop: SupervisedLoop;
  readonly #running: Promise<void>;
  #round = new AbortController();
  #selection: { readonly definition: Mirror['definition']; readonly value: Selection } | undefined;
  #isOperationRunning = false;
  #maintainedAtMs = -Infinity;
  #switchId: string | undefined;

  constructor(name: string, environment: MirrorEnvironment, resume?: Resume) {
    this.#resume = resume;
    this.name = name;
    this.#environment = environment;
    const connect = (config: SourceConfig): Site => connectSource(name, config, environment);
    this.#source = new SourceConnection({ ...environment, name, connect });
    this.copier = new Copier({ ...environment, name, openSource: () => this.openSource() });
    this.files = environment.files && new FileCopier(environment.files.directory, environment);
    const { target, clock, random, logger } = environment;
    this.#loop = new SupervisedLoop({
      clock,
      random,
      signal: this.#closed.signal,
      backoff: { initial: FOLLOW_INTERVAL_MS, max: FOLLOW_INTERVAL_MS, jitter: 0 },
      onStalled: () => {
        const problem = this.findings.find(({ isBlocking }) => isBlocking);
        logger.warn(
          { event: 'mirror.incomplete', mirror: name, problem },
          'mirror cannot copy everything, will retry',
        );
      },
      onRecovered: () => {
        // A process that is no longer the coordinator does not know.
        if (target.isCoordinator)
          logger.info({ event: 'mirror.recovered', mirror: name }, 'mirror copies everything again');
      },
    });
    this.#running = this.#run();
  }

  /** The status of the periodic work. Each partition has its own. */
  get status(): Status {
    return this.#loop.status;
  }

  /** @throws MirrorError if the mirror no longer exists, or its connection config cannot be decrypted */
  async openSource(): Promise<Site> {
    const { encryptedSource: encrypted } = this.#mirror;
    if (this.#closed.signal.aborted)
      throw new MirrorError(ErrorCode.BROKER_NOT_AVAILABLE, 'The mirror has stopped.');
    return await this.#source.open(encrypted);
  }

  /** Runs an operation instead of the periodic work. Its requests are aborted after `timeoutMs`. */
  async exclusively<Result>(
    timeoutMs: number,
    work: (context: () => TargetContext) => Promise<Result>,
    canceled: AbortSignal = this.#closed.signal,
  ): Promise<Result> {
    const deadline = new AbortController();
    const timer = this.#environment.clock.setTimer(timeoutMs, () => deadline.abort());
    const signal = AbortSignal.any([deadline.signal, this.#closed.signal, canceled]);
    this.#round.abort();
    try {
      return await this.#mutex.run(async () => {
        this.#isOperationRunning = true;
        try {
          return await work(() => this.context(signal));
        } finally {
          this.#isOperationRunning = false;
        }
      });
    } catch (cause) {
      if (cause instanceof MirrorError) throw cause;
      if (deadline.signal.aborted) throw await this.#timeoutError(timeoutMs, cause);
      if (canceled.aborted && !this.#closed.signal.aborted) throw canceledError();
      throw cause;
    } finally {
      timer.cancel();
    }
  }

  /** The id of the switch that this node is running, or that is in doubt. A restart forgets it. */
  get switchId(): string | undefined {
    return this.#switchId;
  }

  async announceSwitch<Result>(work: (switchId: string) => Promise<Result>): Promise<Result> {
    await this.#settleSwitch();
    this.#switchId = uuidToString(this.#environment.random.bytes(16));
    let isInDoubt = false;
    try {
      return await work(this.#switchId);
    } catch (error) {
      // A decision that was not confirmed can still be stored, so the source must keep its fence.
      isInDoubt = error instanceof MirrorError && error.errorCode === ErrorCode.KAFKA_STORAGE_ERROR;
      throw error;
    } finally {
      if (!isInDoubt) this.#switchId = undefined;
    }
  }

  context(signal: AbortSignal): TargetContext {
    const { target, targetSite, clock } = this.#environment;
    const mirror = this.#mirror;
    const { definition } = mirror;
    if (this.#selection?.definition !== definition)
      this.#selection = { definition, value: new Selection(definition, target) };
    return {
      mirror,
      selection: this.#selection.value,
      target,
      targetSite,
      clock,
      call: { signal },
    };
  }

  async close(): Promise<void> {
    this.#closed.abort();
    this.#round.abort();
    this.copier.close();
    await this.#source.close();
    await this.#running;
  }

  get #mirror(): Mirror {
    const mirror = this.#environment.target.image.mirrors.get(this.name);
    if (mirror === undefined)
      throw new MirrorError(ErrorCode.RESOURCE_NOT_FOUND, `There is no mirror ${this.name}.`);
    return mirror;
  }

  /** Ends a switch that is in doubt. A later change succeeds only if the decision has failed for good. */
  async #settleSwitch(): Promise<void> {
    if (this.#switchId === undefined) return;
    const { completeAsOfMs } = this.#mirror;
    await this.#environment.target.apply(this.name, { kind: 'record-progress', completeAsOfMs });
    this.#switchId = undefined;
  }

  async #timeoutError(timeoutMs: number, cause: unknown): Promise<MirrorError> {
    const source = await this.#source.current();
    const reason = source?.cluster.unreachable;
    const hint =
      reason === undefined ? 'Raise --timeout.' : `The source is unreachable: ${describeError(reason)}`;
    const message = `The operation took more than ${timeoutMs} ms. ${hint}`;
    return new MirrorError(ErrorCode.REQUEST_TIMED_OUT, message, { cause });
  }

  async #run(): Promise<void> {
    // `create` follows the source first, because only it may take over existing topics.
    await sleep(this.#environment.clock, 1, this.#closed.signal);
    await this.#loop.repeat(async () => {
      if (this.status.state === 'running')
        await sleep(this.#environment.clock, FOLLOW_INTERVAL_MS, this.#closed.signal);
      if (this.#closed.signal.aborted) return;
      // An operation that arrives from now on interrupts the round, even before it has begun.
      this.#round = new AbortController();
      const { signal } = this.#round;
      await this.#mutex.run(() => this.#updateFindings(signal));
      const blocking = this.findings.find(({ isBlocking }) => isBlocking);
      if (blocking !== undefined) throw new Error(blocking.message);
    });
  }

  /** Runs one round. If an operation interrupts it, the previous findings stay. */
  async #updateFindings(signal: AbortSignal): Promise<void> {
    const { target } = this.#environment;
    if (!target.isCoordinator) this.findings = [];
    if (!target.isCoordinator || signal.aborted) return;
    const findings = await this.#runRound(signal).catch((error: unknown) => [
      finding('source-error', describeError(error)),
    ]);
    invariant(!this.#isOperationRunning, 'a round of periodic work overlaps an operation');
    if (!signal.aborted) this.findings = findings;
  }

  async #runRound(signal: AbortSignal): Promise<Finding[]> {
    const { clock, logger } = this.#environment;
    await releaseClosingTopics(this.context(signal), logger);
    if (this.#mirror.state !== 'following')
      return (await this.#resume?.(this, () => this.context(signal))) ?? [];
    await this.#settleSwitch();
    if (clock.monotonic() - this.#maintainedAtMs >= MAINTENANCE_INTERVAL_MS)
      await this.#maintain(this.context(signal));
    const context = { ...this.context(signal), source: await this.openSource() };
    const atMs = clock.now();
    const view = await this.follower.followTopics(context);
    const { findings } = await this.follower.followState(context, view, {
      requireStable: false,
      isPeriodic: true,
    });
    // A busy group is often slightly ahead of the copy. That matters only for a failover.
    const clamped = findings.filter(({ kind }) => kind === 'offsets-clamped');
    if (!view.isReplaced) this.lastCopy = { atMs, clamped };
    const unverified = await this.#source.verify(context.mirror.encryptedSource, { signal });
    const files = view.isReplaced
      ? []
      : await this.files?.follow(context, clock.monotonic() + FILES_ROUND_MS, false);
    return [
      ...view.findings,
      ...unverified,
      ...(files ?? []),
      ...findings.filter(({ kind }) => kind !== 'offsets-clamped'),
    ];
  }

  /** Stores the progress, and renews the copied offsets. */
  async #maintain(context: TargetContext): Promise<void> {
    const { target, targetSite, clock, mirror, call } = context;
    const nowMs = clock.now();
    const topics = listMirroredTopics(context);
    const status = await describeMirroredTopics(targetSite.cluster, this.name, call);
    const partitions = status
      .flatMap((topic) => topic.partitions)
      .filter(({ state }) => !STOPPED_STATES.has(state));
    const lagMs = partitions.reduce((max, each) => Math.max(max, each.lagMs, each.contactAgeMs), 0);
    const completeAsOfMs = Math.floor(nowMs - lagMs);
    const isKnown = partitions.length > 0 && partitions.every(hasContact);
    if (isKnown && completeAsOfMs > mirror.completeAsOfMs)
      await target.apply(this.name, { kind: 'record-progress', completeAsOfMs });
    const findings = await renewGroupOffsets(context, new Set(topics));
    if (!isBlocked(findings)) this.#maintainedAtMs = clock.monotonic();
  }
}

export const canceledError = (): MirrorError =>
  new MirrorError(
    ErrorCode.INVALID_REQUEST,
    'The operation was canceled by a failover, or because its client disconnected.',
  );

/** @throws KafkaError INVALID_ARGUMENT if an address or a certificate is invalid */
export function connectSource(
  name: string,
  config: SourceConfig,
  { clock, logger, sourceRuntime }: MirrorEnvironment,
): Site {
  const runtime = sourceRuntime ?? { clock };
  return new Site({
    ...sourceOptions(config, clock),
    clientId: `${MIRROR_CLIENT_ID}-${name}`,
    logger,
    runtime,
  });
}
