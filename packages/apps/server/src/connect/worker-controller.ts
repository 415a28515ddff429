// Decides when the process of the built-in Connect worker runs. It compares the broker's state with the
// process once per CHECK_INTERVAL_MS, and around each request.
//
//   no process ──a request, or connectors exist──> running ──idle, or suspended──> no process
//                                                     └──crash──> backoff ──> running
//
// Invariants:
// - At most one process exists, and none starts while connectors are suspended.
// - During a backoff, a request starts a process that runs no task. A connector that causes the crashes can
//   therefore be changed or deleted.
import type { ConnectState } from '@moldau/broker/connect-access';
import { HttpError } from '@moldau/http';
import { backoff, type JitterSource } from '@moldau/primitives';
import type { Timer } from '@moldau/runtime';
import type { HostDeps } from '../brokers/broker-host.ts';
import type { WorkerEvents, WorkerProcess, WorkerReport } from './worker-process.ts';

const CHECK_INTERVAL_MS = 1000;
/** A worker without connectors exits this long after its last request. */
const IDLE_TIMEOUT_MS = 60_000;
const MAX_MISSED_PROBES = 120;
const RESTART_BACKOFF = { initial: 1000, max: 60_000 };
/** Crashes are forgotten once the tasks have run for this long. */
const STABLE_AFTER_MS = 120_000;

type Process = Pick<WorkerProcess, 'load' | 'send' | 'kill' | 'stop'>;

interface SupervisorOptions<P> extends HostDeps {
  readonly describeState: () => Promise<ConnectState>;
  /** Imports the code that starts a process. */
  readonly loadLauncher: () => Promise<(events: WorkerEvents) => P>;
  /** True if other brokers can create connectors. A worker without connectors must then keep watching. */
  readonly isCluster: boolean;
  /** A process that uses more memory is killed. */
  readonly memoryBytes: number;
  readonly random: JitterSource;
}

interface Child<P> {
  readonly process: P;
  stage: 'started' | 'loading' | 'loaded' | 'joined';
  missedProbes: number;
  report?: WorkerReport;
  stopped?: Promise<void>;
}

export class WorkerSupervisor<P extends Process> {
  /** How often a process has exited unexpectedly. */
  restarts = 0;
  readonly #options: SupervisorOptions<P>;
  #child: Child<P> | undefined;
  #state: ConnectState | undefined;
  #crash: { reason: string; count: number; atMs: number; resumeAtMs: number } | undefined;
  /** True if the last process found no connector. */
  #isEmpty = false;
  #requests = 0;
  #lastUsedMs = 0;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(options: SupervisorOptions<P>) {
    this.#options = options;
    void this.#checkRegularly();
  }

  /** The latest report of the running process. */
  get report(): WorkerReport | undefined {
    return this.#child?.report;
  }

  /** Why connectors that should run do not, or have just been interrupted. */
  get problem(): string | undefined {
    if (!this.#mayHaveConnectors || this.#state?.suspension !== undefined) return undefined;
    const crash = this.#crash;
    const hasRecovered = crash === undefined || (crash.count === 1 && this.#child?.stage === 'joined');
    return hasRecovered ? this.report?.stallReason : this.#describeCrash();
  }

  /** Resolves to false if there is certainly no connector. It starts no process in that case. */
  async hasConnectors(): Promise<boolean> {
    await this.#reconcile();
    return this.#mayHaveConnectors;
  }

  /**
   * Calls `request` with a process that has read the connectors.
   *
   * @param keepsAlive false for polling, which must not keep a worker without connectors running
   * @throws HttpError 503 if no process can run now
   */
  async use(keepsAlive: boolean, request: (process: P) => Promise<void>): Promise<void> {
    this.#requests += 1;
    try {
      await this.#child?.stopped;
      await this.#reconcile();
      const child = this.#child;
      const { suspension, hasConfigTopic } = this.#state!;
      if (suspension !== undefined) throw new HttpError(503, `Connectors do not run here. ${suspension}`);
      if (child === undefined || child.stopped !== undefined)
        throw new HttpError(503, this.#describeCrash() ?? 'The Connect worker is stopping.');
      if (hasConfigTopic) await child.process.load();
      await request(child.process);
    } finally {
      this.#requests -= 1;
      if (keepsAlive) this.#lastUsedMs = this.#options.clock.monotonic();
      this.#reconcile().catch(() => {});
    }
  }

  /** Resolves when the connectors have stopped. Later requests fail. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#stop();
    await this.#child?.stopped;
  }

  get #mayHaveConnectors(): boolean {
    return this.#state?.hasConfigTopic === true && !this.#isEmpty;
  }

  async #checkRegularly(): Promise<void> {
    const child = this.#child;
    child?.process.send({ type: 'probe' });
    if (child !== undefined && ++child.missedProbes > MAX_MISSED_PROBES)
      child.process.kill('it stopped responding');
    // The state is unavailable only while no broker process runs, which the health report shows.
    await this.#reconcile().catch(() => {});
    if (!this.#isClosed)
      this.#timer = this.#options.clock.setTimer(CHECK_INTERVAL_MS, () => void this.#checkRegularly());
  }

  async #reconcile(): Promise<void> {
    const { describeState, loadLauncher, clock, logger } = this.#options;
    const state = await describeState();
    const { suspension: reason, hasConfigTopic } = state;
    if (hasConfigTopic && reason !== undefined && reason !== this.#state?.suspension)
      logger.info({ event: 'connect.suspended', reason }, 'connectors do not run on this broker');
    this.#state = state;
    if (reason !== undefined) {
      // A mirror can add connectors.
      this.#isEmpty = false;
      return this.#stop();
    }
    if (this.#needsProcess) {
      const launch = await loadLauncher();
      if (this.#needsProcess) this.#start(launch);
    }
    if (clock.monotonic() > (this.#crash?.resumeAtMs ?? 0) + STABLE_AFTER_MS) this.#crash = undefined;
    if (this.#child !== undefined) this.#advance(this.#child);
  }

  get #needsProcess(): boolean {
    if (this.#isClosed || this.#child !== undefined || this.#state?.suspension !== undefined) return false;
    const nowMs = this.#options.clock.monotonic();
    const { atMs = -Infinity, resumeAtMs = -Infinity } = this.#crash ?? {};
    if (this.#requests > 0 && nowMs >= atMs + RESTART_BACKOFF.initial) return true;
    return this.#mayHaveConnectors && nowMs >= resumeAtMs;
  }

  #advance(child: Child<P>): void {
    if (child.stopped !== undefined) return;
    const { clock, isCluster } = this.#options;
    const { hasConfigTopic } = this.#state!;
    if (child.stage === 'started' && hasConfigTopic) {
      child.stage = 'loading';
      const onLoaded = (): void => {
        child.stage = 'loaded';
        // An earlier report has counted no connectors.
        delete child.report;
        this.#advance(child);
      };
      child.process.load().then(onLoaded, () => {});
    } else if (child.stage === 'loaded') {
      if (clock.monotonic() < (this.#crash?.resumeAtMs ?? -Infinity))
        return child.process.send({ type: 'hold', reason: this.#describeCrash()! });
      child.stage = 'joined';
      child.process.send({ type: 'join' });
    }
    const isEmpty = child.stage === 'joined' && !isCluster && child.report?.connectors === 0;
    const isIdle = this.#requests === 0 && clock.monotonic() >= this.#lastUsedMs + IDLE_TIMEOUT_MS;
    if (!isIdle || child.missedProbes > 1 || (hasConfigTopic && !isEmpty)) return;
    this.#isEmpty = isEmpty;
    this.#stop();
  }

  #start(launch: (events: WorkerEvents) => P): void {
    const { memoryBytes, clock } = this.#options;
    const onReport = (report: WorkerReport): void => {
      child.report = report;
      child.missedProbes = 0;
      if (report.residentBytes > memoryBytes)
        child.process.kill(`it used more than ${Math.round(memoryBytes / 2 ** 20)} MiB (--connect-memory)`);
    };
    const onExit = (reason: string, output: string): void => {
      this.#child = undefined;
      if (child.stopped === undefined) this.#onCrash(reason, output);
    };
    const child: Child<P> = { process: launch({ onReport, onExit }), stage: 'started', missedProbes: 0 };
    this.#child = child;
    this.#isEmpty = false;
    this.#lastUsedMs = clock.monotonic();
  }

  #stop(): void {
    if (this.#child !== undefined) this.#child.stopped ??= this.#child.process.stop();
  }

  #onCrash(reason: string, output: string): void {
    const { clock, random, logger } = this.#options;
    const count = (this.#crash?.count ?? 0) + 1;
    const atMs = clock.monotonic();
    const delayMs = Math.round(backoff(RESTART_BACKOFF, count, random));
    this.#crash = { reason, count, atMs, resumeAtMs: atMs + delayMs };
    this.restarts += 1;
    logger.error({ event: 'connect.exited', reason, output, delayMs }, 'connect worker exited, will restart');
  }

  #describeCrash(): string | undefined {
    if (this.#crash === undefined) return undefined;
    const { count, reason } = this.#crash;
    return `The Connect worker has exited${count > 1 ? ` ${count} times` : ''} and restarts. Reason: ${reason}`;
  }
}
