// Runs the mirrors of one broker process, and handles their operations. The broker loads this module when
// the cluster first has a mirror. See docs/internals/mirroring.md.
//
// Invariants:
// - A mirror runs in this process exactly while the metadata has it, it has not ended, and it awaits no
//   takeover.
// - Only the coordinator runs operations.
// - A node stops being a full copy only by a switch, which fences the source, or by becoming a drill.
import { type ConnectOptions, KafkaError, type Status } from '@moldau/client';
import { BaseService, mostSevereStatus } from '@moldau/client/service';
import type { MetricFamily } from '@moldau/metrics';
import { invariant, KeyedMutex } from '@moldau/primitives';
import { ErrorCode, MIRROR_CLIENT_ID } from '@moldau/protocol';
import {
  type AlterMirrorRequest,
  type AlterMirrorResponse,
  newAlterMirrorResponse,
  newMirrorDefinition,
} from '@moldau/protocol/messages/alter-mirror';
import type { DescribedMirror } from '@moldau/protocol/messages/describe-mirrors';
import {
  type HostedMirrors,
  type JoinedSource,
  type Mirror,
  MirrorError,
  MOVE_MIRROR,
} from '@moldau/protocol/mirror';
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import { FileServer } from './files/file-server.ts';
import {
  describeError,
  finding,
  type Finding,
  invalidRequest,
  isBlocked,
  limitFindings,
  toDiscarded,
} from './finding.ts';
import { toUserClaim } from './follow/entries.ts';
import { listMirroredTopics, type TargetContext } from './follow/follow-context.ts';
import { compilePatterns } from './follow/selection.ts';
import { mirrorMetrics } from './mirror-metrics.ts';
import { type CutOverResult, DRILL_NOTE } from './operations/cut-over.ts';
import { defineMirror, type MirrorPlan } from './operations/define-mirror.ts';
import { failover } from './operations/failover.ts';
import { promote } from './operations/promote.ts';
import { abandonReversal, fence, resume } from './operations/reverse.ts';
import { switchRoles } from './operations/switch.ts';
import { canceledError, type MirrorEnvironment, RunningMirror } from './running-mirror.ts';
import { Site } from './site/site.ts';
import { describeSecurity, toSourceConfig } from './site/source-options.ts';

const MAX_TIMEOUT_MS = 3_600_000;
/** The mirror fetches an idle partition twice per second, and a promotion needs one such fetch. */
const MIN_QUIET_MS = 1000;
const DRILL_MESSAGE = 'The broker is a drill, so the mirror waits for "moldau takeover".';
const CUT_OVERS = { promote, failover, switch: switchRoles };

export interface MirrorServiceOptions extends Omit<MirrorEnvironment, 'targetSite'> {
  /** Connects to the target with the brokers' identity. */
  readonly connection: ConnectOptions;
  /** Closes the service when it is aborted. */
  readonly signal?: AbortSignal | undefined;
}

export class MirrorService extends BaseService implements HostedMirrors {
  readonly #environment: MirrorEnvironment;
  readonly #files: FileServer | undefined;
  readonly #running = new Map<string, RunningMirror>();
  readonly #stopping = new Set<Promise<void>>();
  readonly #operations = new KeyedMutex<string>();
  /** The names of the mirrors, by the controller of each operation that a failover cancels. */
  readonly #cancelable = new Map<AbortController, string>();

  constructor({ connection, signal, ...environment }: MirrorServiceOptions) {
    super();
    this.#environment = {
      ...environment,
      targetSite: new Site({ ...connection, clientId: MIRROR_CLIENT_ID, logger: environment.logger }),
    };
    const directory = environment.files?.directory;
    this.#files = directory && new FileServer(directory, environment);
    this.update();
    this.closeWith(signal);
  }

  update(): void {
    const { mirrors } = this.#environment.target.image;
    const isActive = (name: string): boolean => {
      const mirror = mirrors.get(name);
      return (
        !this.closing.aborted && mirror !== undefined && !hasEnded(mirror) && !this.#awaitsTakeover(mirror)
      );
    };
    for (const [name, running] of this.#running) {
      if (isActive(name)) running.copier.reconcile();
      else this.#stop(running);
    }
    for (const name of mirrors.keys())
      if (isActive(name) && !this.#running.has(name))
        this.#running.set(name, new RunningMirror(name, this.#environment, resume));
  }

  async alter(request: AlterMirrorRequest, signal: AbortSignal): Promise<AlterMirrorResponse> {
    const { target, logger } = this.#environment;
    const { name: mirror, operation } = request;
    if (!target.isCoordinator || this.closing.aborted)
      return newAlterMirrorResponse({ errorCode: ErrorCode.NOT_CONTROLLER });
    try {
      if (operation === 'read-files')
        return newAlterMirrorResponse(
          await this.#files?.serve(request, target.image.clusterId, target.exposureLockReason),
        );
      const { isApplied, topics, findings } = await this.#runInTurn(request, signal);
      if (isApplied) logger.info({ event: 'mirror.altered', mirror, operation }, 'mirror operation applied');
      return newAlterMirrorResponse({
        isApplied,
        topics: [...topics],
        findings: limitFindings(findings),
      });
    } catch (err) {
      if (this.closing.aborted) {
        const errorMessage = 'The broker is shutting down. Run the command again after its restart.';
        return newAlterMirrorResponse({ errorCode: ErrorCode.BROKER_NOT_AVAILABLE, errorMessage });
      }
      if (!(err instanceof MirrorError || err instanceof KafkaError || operation === 'read-files'))
        logger.error({ event: 'mirror.operation_failed', mirror, operation, err }, 'mirror operation failed');
      // The code of a KafkaError can be the source's, and the client would take it for the target's.
      const errorCode = err instanceof MirrorError ? err.errorCode : ErrorCode.INVALID_REQUEST;
      return newAlterMirrorResponse({ errorCode, errorMessage: describeError(err) });
    }
  }

  async join({ clusterId, source, sharedUsers }: JoinedSource): Promise<void> {
    const { target } = this.#environment;
    const config = toSourceConfig(source, target.ca);
    const mirror: Mirror = {
      name: MOVE_MIRROR,
      state: 'following',
      definition: newMirrorDefinition({ topics: ['.*'], groups: ['.*'], full: true }),
      brokers: config.brokers,
      security: describeSecurity(config),
      encryptedSource: await target.encrypt(MOVE_MIRROR, JSON.stringify(config)),
      sourceClusterId: clusterId,
      completeAsOfMs: 0,
      releasedTopics: [],
    };
    await target.apply(mirror.name, { kind: 'create', mirror, claims: sharedUsers.map(toUserClaim) });
  }

  describe(brokerId: number | undefined): DescribedMirror[] {
    const { target } = this.#environment;
    return Array.from(target.image.mirrors.values(), (mirror) => {
      const { name, state, brokers, security, sourceClusterId, definition } = mirror;
      const running = target.isCoordinator ? this.#running.get(name) : undefined;
      const notices = limitFindings(
        this.#awaitsTakeover(mirror) ? [finding('not-copied', DRILL_MESSAGE)] : (running?.findings ?? []),
      );
      const topics = this.#describeTopics(mirror, brokerId === undefined ? [] : [brokerId]);
      const switchId = mirror.switchId ?? this.#running.get(name)?.switchId ?? '';
      return {
        name,
        state,
        switchId,
        brokers: [...brokers],
        security,
        sourceClusterId,
        tookOverAtMs: mirror.tookOverAtMs ?? -1,
        definition,
        notices,
        topics,
      };
    });
  }

  collectMetrics(): MetricFamily[] {
    const { image, brokerIds } = this.#environment.target;
    return mirrorMetrics(
      [...this.#running.values()].flatMap(({ name, copier, findings }) => {
        const mirror = image.mirrors.get(name);
        if (mirror === undefined) return [];
        const topics = this.#describeTopics(mirror, brokerIds).filter(
          ({ partitions }) => partitions.length > 0,
        );
        const problems = findings.filter(({ isBlocking }) => isBlocking).length;
        return [{ name, fetchedBytes: copier.fetchedBytes, problems, topics }];
      }),
    );
  }

  protected currentStatus(): Status {
    return mostSevereStatus(Array.from(this.#running.values(), ({ status }) => status));
  }

  protected async release(): Promise<void> {
    this.update();
    invariant(this.#running.size === 0, 'a mirror runs after its service was closed');
    await this.#environment.targetSite.close();
    await Promise.all(this.#stopping);
  }

  /** A drill leaves the source of the original's mirror alone. A full copy is never a drill. */
  #awaitsTakeover(mirror: Mirror): boolean {
    return this.#environment.target.image.drill !== null && !mirror.definition.full && !hasEnded(mirror);
  }

  #stop(running: RunningMirror): void {
    this.#running.delete(running.name);
    const stopping = running.close().finally(() => this.#stopping.delete(stopping));
    this.#stopping.add(stopping);
  }

  #describeTopics(mirror: Mirror, leaders: readonly number[]): DescribedMirror['topics'] {
    const { target } = this.#environment;
    const copier = this.#running.get(mirror.name)?.copier;
    return listMirroredTopics({ target, mirror }).map((name) => {
      const { partitions: all } = target.image.topics.get(name)!;
      const partitions = all.flatMap(({ leader }, index) =>
        leaders.includes(leader) ? (copier?.describe(name, index) ?? []) : [],
      );
      return { name, partitionCount: all.length, partitions };
    });
  }

  /** A failover does not wait for another operation, which can hang on a lost source. */
  async #runInTurn(request: AlterMirrorRequest, disconnected: AbortSignal): Promise<CutOverResult> {
    const { name, operation, dryRun } = request;
    const replaced = new AbortController();
    const run = (): Promise<CutOverResult> =>
      this.#alter(request, AbortSignal.any([disconnected, replaced.signal]));
    if (operation === 'failover') {
      if (dryRun) return await run();
      for (const [controller, mirror] of this.#cancelable) if (mirror === name) controller.abort();
    }
    if (!['create', 'failover', 'delete'].includes(operation)) this.#cancelable.set(replaced, name);
    try {
      return await this.#operations.run(name, run);
    } finally {
      this.#cancelable.delete(replaced);
    }
  }

  async #alter(request: AlterMirrorRequest, signal: AbortSignal): Promise<CutOverResult> {
    if (signal.aborted) throw canceledError();
    const { target } = this.#environment;
    // The coordinator can have moved while the operation waited for its turn.
    if (!target.isCoordinator)
      throw new MirrorError(ErrorCode.NOT_CONTROLLER, 'This broker is no longer the mirror coordinator.');
    const { name, operation, dryRun, timeoutMs } = request;
    if (timeoutMs <= 0 || timeoutMs > MAX_TIMEOUT_MS)
      throw invalidRequest(`The timeout must be between 1 and ${MAX_TIMEOUT_MS} ms.`);
    const mirror = target.image.mirrors.get(name);
    if (operation === 'create') {
      if (mirror !== undefined && !hasEnded(mirror)) throw duplicateError(mirror);
      return await this.#define(request, undefined, signal);
    }
    if (operation === 'fence') return await fence(this.#environment, request, signal);
    if (mirror === undefined)
      throw new MirrorError(ErrorCode.RESOURCE_NOT_FOUND, `There is no mirror ${name}.`);
    if (abandonsFullCopy(request, mirror))
      throw invalidRequest(
        `The mirror ${name} is a full one, and its source can still run the same connectors. End it with ` +
          `"moldau move switch", or with "moldau mirror failover ${name}", which leaves a drill.`,
      );
    if (operation === 'delete') {
      if (!dryRun) await target.apply(name, { kind: 'delete' });
      return { isApplied: !dryRun, topics: [], findings: [] };
    }
    if (operation === 'delete-copy') return await this.#deleteCopies(request, mirror);
    if (operation === 'failover' && (mirror.state === 'fenced' || mirror.state === 'reversing'))
      return await this.#failOverFenced(request, mirror, signal);
    if (mirror.state !== 'following') throw invalidRequest(`The mirror ${name} is already ${mirror.state}.`);
    if (this.#awaitsTakeover(mirror)) throw invalidRequest(DRILL_MESSAGE);
    if (operation === 'update') return await this.#define(request, mirror, signal);
    if (operation === 'promote' || operation === 'failover' || operation === 'switch')
      return await this.#cutOver(request, mirror, signal);
    throw invalidRequest('The operation is unknown.');
  }

  async #cutOver(request: AlterMirrorRequest, mirror: Mirror, signal: AbortSignal): Promise<CutOverResult> {
    const { target, logger } = this.#environment;
    const { name, operation, dryRun, timeoutMs, quietMs, selectedTopics } = request;
    if (operation === 'promote' && (quietMs < MIN_QUIET_MS || quietMs >= timeoutMs))
      throw invalidRequest(
        `The quiet period must be at least ${MIN_QUIET_MS} ms, and shorter than the timeout of ${timeoutMs} ms.`,
      );
    const matches = selectedTopics === null ? () => true : compilePatterns(selectedTopics, target);
    const isSelected = (topic: string): boolean => matches(scheduleTargetOf(topic) ?? topic);
    if (selectedTopics !== null && !listMirroredTopics({ target, mirror }).some(isSelected))
      throw invalidRequest(`No read-only topic of the mirror ${name} matches.`);
    const running = this.#require(name);
    const run = CUT_OVERS[operation as keyof typeof CUT_OVERS];
    const cutOver = (context: () => TargetContext): Promise<CutOverResult> =>
      run({ request, running, context, logger, isSelected });
    if (operation === 'failover' && dryRun) return await cutOver(() => running.context(signal));
    return await running.exclusively(timeoutMs, cutOver, signal);
  }

  /** The periodic work copies a topic again if the source has it. */
  async #deleteCopies(
    { selectedTopics: topics, dryRun }: AlterMirrorRequest,
    { name, state }: Mirror,
  ): Promise<CutOverResult> {
    if (topics === null || dryRun)
      throw invalidRequest('The deletion of copies needs topics, and has no dry run.');
    if (state === 'switching') throw invalidRequest(`The mirror ${name} is already ${state}.`);
    await this.#environment.target.apply(name, { kind: 'delete-copies', topics });
    return { isApplied: true, topics, findings: [] };
  }

  async #failOverFenced(
    request: AlterMirrorRequest,
    mirror: Mirror,
    signal: AbortSignal,
  ): Promise<CutOverResult> {
    if (request.selectedTopics !== null)
      throw invalidRequest('A fenced node fails over with all its topics.');
    const message =
      'A failover ends the fence of the switch. If the other node has taken over, this one lacks what it has ' +
      'received since.';
    const { topics } = await this.#environment.targetSite.metadata('all', {
      signal,
      timeout: request.timeoutMs,
    });
    const result = {
      isApplied: !request.dryRun,
      topics: [...topics.values()].flatMap(({ name, isInternal }) => (isInternal ? [] : name)),
      findings: [finding('missing-records', message), ...(mirror.state === 'reversing' ? [DRILL_NOTE] : [])],
    };
    if (request.dryRun) return result;
    const running = this.#require(mirror.name);
    const isWritable = await running.exclusively(request.timeoutMs, (context) => abandonReversal(context()));
    return isWritable ? result : await this.#cutOver(request, mirror, signal);
  }

  async #define(
    request: AlterMirrorRequest,
    before: Mirror | undefined,
    signal: AbortSignal,
  ): Promise<CutOverResult> {
    const { target, logger } = this.#environment;
    const plan = await defineMirror(this.#environment, request, before, signal);
    const { mirror, topics, claims } = plan;
    const findings = request.discardDivergent ? plan.findings.map(toDiscarded) : plan.findings;
    if (request.dryRun || isBlocked(findings)) return { isApplied: false, topics, findings };
    const discarded = findings.filter(
      ({ kind }) => kind === 'discarded-records' || kind === 'discarded-entry',
    );
    invariant(
      discarded.length > 0 || plan.existing.values().every((topic) => topic?.action !== 'replace'),
      'a topic is replaced without the consent of the operator',
    );
    if (discarded.length > 0)
      logger.warn(
        { event: 'mirror.records_discarded', mirror: mirror.name, findings: limitFindings(discarded) },
        'mirror discards what its source lacks',
      );
    await target.apply(mirror.name, { kind: before === undefined ? 'create' : 'update', mirror, claims });
    const followed = await this.#followNow(plan, request.timeoutMs);
    return { isApplied: true, topics, findings: [...findings, ...followed] };
  }

  /** Runs the first round of a stored definition. The periodic work retries what fails here. */
  async #followNow({ mirror, existing }: MirrorPlan, timeoutMs: number): Promise<readonly Finding[]> {
    const running = this.#require(mirror.name);
    const follow = async (targetContext: () => TargetContext): Promise<Finding[]> => {
      const context = { ...targetContext(), source: await running.openSource() };
      const view = await running.follower.followTopics(context, { readsConfigs: true, existing });
      const state = await running.follower.followState(context, view, { requireStable: false });
      return [...view.findings, ...state.findings];
    };
    const findings = await running
      .exclusively(timeoutMs, follow)
      .catch((error: unknown) => [finding('source-error', describeError(error))]);
    running.findings = findings.filter(({ kind }) => kind !== 'offsets-clamped');
    return running.findings;
  }

  #require(name: string): RunningMirror {
    this.update();
    const running = this.#running.get(name);
    if (running === undefined)
      throw new MirrorError(ErrorCode.BROKER_NOT_AVAILABLE, 'The broker is shutting down.');
    return running;
  }
}

const hasEnded = ({ state }: Mirror): boolean => state === 'promoted' || state === 'failed-over';

function abandonsFullCopy({ operation, definition }: AlterMirrorRequest, mirror: Mirror): boolean {
  if (!mirror.definition.full || mirror.state !== 'following') return false;
  return operation === 'delete' || (operation === 'update' && definition?.full === false);
}

function duplicateError({ name }: Mirror): MirrorError {
  return new MirrorError(
    ErrorCode.DUPLICATE_RESOURCE,
    `The mirror ${name} already exists. Change it with "moldau mirror update", or choose another name.`,
  );
}
