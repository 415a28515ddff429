// The harness in which attacks run. It owns the broker, its fixture and the normal clients, and checks how
// each attack affected them.
import {
  alterMirrorRequest,
  alterMirrorResponse,
  newAlterMirrorRequest,
} from '@moldau/protocol/messages/alter-mirror';
import { randomBelow, type RandomBelow } from '@moldau/protocol/test-support';
import { isTimeout } from '@moldau/runtime/test-support';
import { WireClient } from '../../harness/wire-client.ts';
import { megabytes } from '../fuzz/memory-monitor.ts';
import type { ApiCodecs } from '../fuzz/random-request.ts';
import type { BrokerUnderAttack } from './broker-under-attack.ts';
import type { LatencyReport } from './control-client-process.ts';
import { ClientProcess } from './client-process.ts';
import type { Finding, Findings } from './findings.ts';
import { type BrokerFixture, createFixture } from './fixture.ts';
import type { Report, Request } from './normal-load-process.ts';
import { memory, resetPeak } from '../../harness/process-tree.ts';

/** Identifies an attack case in findings. */
export type CaseLabel = Pick<Finding, 'api' | 'version' | 'where' | 'amount'>;

/**
 * Maximum CPU time of one event loop turn. A time slice is 2 ms, but there is also work that cannot yield,
 * such as garbage collection or reading from sixty connections.
 */
const MAX_TURN_MS = 150;
/** Maximum wait of a normal request, as when an attacker holds the shared request memory. */
const MAX_WAIT_MS = 1500;
/** Maximum number of times a case is repeated to confirm a measured finding. */
const MAX_REPETITIONS = 2;

export interface AttackHarnessOptions {
  readonly broker: BrokerUnderAttack;
  readonly findings: Findings;
  /** The APIs to attack. */
  readonly apis: readonly ApiCodecs[];
  /** The broker's documented memory limit, in bytes. */
  readonly memoryLimit: number;
}

/** The fixture and the normal clients of one data directory. */
interface BrokerClients {
  readonly fixture: BrokerFixture;
  readonly controlClient: ClientProcess<'latencies', LatencyReport>;
  readonly load: ClientProcess<Request, Report>;
}

export class AttackHarness {
  readonly broker: BrokerUnderAttack;
  readonly findings: Findings;
  readonly apis: readonly ApiCodecs[];
  readonly #memoryLimit: number;
  #clients: BrokerClients;
  #requestCount = 0;
  #seed = 0;
  #attempts = 0;
  #hasBudget: (attempts: number) => boolean = () => false;
  /** The case that left the broker unusable, if any. The next attempt then gets a new broker. */
  #failedCase: CaseLabel | undefined;
  /** Random source of the current attempt. A repeated attempt gets the same numbers. */
  random: RandomBelow = () => 0;
  /** The maximums of the current attack. */
  longestTurnMs = 0;
  longestWaitMs = 0;

  private constructor(options: AttackHarnessOptions, clients: BrokerClients) {
    this.broker = options.broker;
    this.findings = options.findings;
    this.apis = options.apis;
    this.#memoryLimit = options.memoryLimit;
    this.#clients = clients;
  }

  static async open(options: AttackHarnessOptions): Promise<AttackHarness> {
    return new AttackHarness(options, await setUpClients(options.broker));
  }

  close(): void {
    this.#clients.controlClient.stop();
    this.#clients.load.stop();
  }

  get fixture(): BrokerFixture {
    return this.#clients.fixture;
  }

  /** Whether the current attack has used up its budget. */
  get exhausted(): boolean {
    return !this.#hasBudget(this.#attempts);
  }

  beginAttack(seed: number, hasBudget: (attempts: number) => boolean): void {
    this.#seed = seed;
    this.random = randomBelow(seed);
    this.#attempts = 0;
    this.#hasBudget = hasBudget;
    this.longestTurnMs = 0;
    this.longestWaitMs = 0;
  }

  /**
   * Runs one case of an attack. A measured finding may be caused by machine load or by earlier cases, so it
   * is reported only if it recurs on a freshly started broker.
   */
  async attempt(runCase: () => Promise<void>): Promise<void> {
    this.#attempts++;
    const run = async (): Promise<readonly Finding[]> => {
      this.random = randomBelow(this.#seed + this.#attempts);
      const found = await this.findings.suspected(() => this.#runGuarded(runCase));
      const label = this.#failedCase ?? found[0];
      this.#failedCase = undefined;
      if (label !== undefined) await this.#replaceBroker(label);
      return found;
    };
    let unconfirmed = await run();
    for (let times = 0; times < MAX_REPETITIONS && unconfirmed.length > 0; times++) {
      const recurring = new Set((await run()).map(({ kind }) => kind));
      for (const finding of unconfirmed) if (recurring.has(finding.kind)) this.findings.add(finding);
      unconfirmed = unconfirmed.filter(({ kind }) => !recurring.has(kind));
    }
    for (const finding of unconfirmed) this.findings.addUnconfirmed(finding);
  }

  /** Runs a case. If the attack throws, records a finding and still checks the normal clients. */
  async #runGuarded(runCase: () => Promise<void>): Promise<void> {
    try {
      await runCase();
    } catch (error) {
      const label: CaseLabel = { api: 'all', where: 'the attack threw an error' };
      const detail = error instanceof Error ? error.message : String(error);
      this.findings.add({ ...label, kind: isTimeout(error) ? 'no response' : 'the attack failed', detail });
      await this.checkHealth(label, true);
    }
  }

  /** Returns a unique number for a request. */
  nextRequestId(): number {
    return ++this.#requestCount;
  }

  /**
   * Checks the broker and the normal clients after a case. If either was harmed, the broker is replaced
   * before the next attempt.
   * @param stuck the broker did not respond to the attacker either, and must be replaced
   */
  async checkHealth(label: CaseLabel, stuck = false): Promise<void> {
    if (!this.broker.alive) {
      this.findings.add({ ...label, kind: 'the broker died', detail: lastErrorLine(this.broker.log) });
      this.#failedCase = label;
      return;
    }
    const [latencies, loadFailed] = await Promise.all([
      this.#clients.controlClient.query('latencies'),
      this.#checkLoad(label, 'poll'),
    ]);
    this.#checkLatency(label, latencies);
    const overMemoryLimit = this.#checkMemory(label);
    if (stuck || overMemoryLimit || loadFailed || latencies.firstError !== undefined)
      this.#failedCase = label;
  }

  /** Excludes the preparation of an attack from the next check of the latencies. */
  async discardLatencies(): Promise<void> {
    await this.#clients.controlClient.query('latencies');
    this.broker.takeLongestTurnMs();
  }

  /** Kills and restarts the broker, then checks that every acknowledged record is still stored. */
  async checkRestart(): Promise<void> {
    const label: CaseLabel = { api: 'all', where: 'final restart' };
    if (await this.#restart(label)) await this.#checkLoad(label, 'check');
  }

  #checkLatency(label: CaseLabel, latencies: LatencyReport): void {
    if (latencies.firstError !== undefined) {
      this.findings.add({ ...label, kind: 'a normal client failed', detail: latencies.firstError });
    }
    const turnMs = this.broker.takeLongestTurnMs();
    const { api, ms: waitMs } = latencies.longest;
    this.longestTurnMs = Math.max(this.longestTurnMs, turnMs);
    this.longestWaitMs = Math.max(this.longestWaitMs, waitMs);
    if (turnMs > MAX_TURN_MS) {
      const detail = `one turn took ${turnMs.toFixed(0)} ms of CPU time`;
      this.findings.add({ ...label, kind: 'event loop stall', size: turnMs, detail });
    } else if (waitMs > MAX_WAIT_MS) {
      const detail = `${api} waited ${waitMs.toFixed(0)} ms`;
      this.findings.add({ ...label, kind: 'control client stalled', size: waitMs, detail });
    }
  }

  #checkMemory(label: CaseLabel): boolean {
    const { peak } = memory([this.broker.pid]);
    if (peak <= this.#memoryLimit) return false;
    const detail = `peak ${megabytes(peak)}, documented limit ${megabytes(this.#memoryLimit)}`;
    this.findings.add({ ...label, kind: 'memory', size: peak, detail });
    // V8 is slow to release memory, so the next case needs a fresh broker.
    return true;
  }

  async #checkLoad(label: CaseLabel, request: Request): Promise<boolean> {
    const { acknowledged, lost, unread, firstError } = await this.#clients.load.query(request);
    if (firstError !== undefined)
      this.findings.add({ ...label, kind: 'a normal client failed', detail: firstError });
    if (request === 'poll') return firstError !== undefined;
    process.stdout.write(`  normal load: ${acknowledged} records acknowledged\n`);
    if (lost > 0) {
      this.findings.add({
        ...label,
        kind: 'lost',
        detail: `${lost} of ${acknowledged} acknowledged records`,
      });
    }
    if (unread > 0) {
      this.findings.add({ ...label, kind: 'not consumed', detail: `${unread} of ${acknowledged} records` });
    }
    return firstError !== undefined || lost > 0 || unread > 0;
  }

  async #restart(label: CaseLabel): Promise<boolean> {
    try {
      await this.broker.restart();
      return true;
    } catch {
      const detail = lastErrorLine(this.broker.log);
      this.findings.add({ ...label, kind: 'the broker failed to restart', detail });
      return false;
    }
  }

  /**
   * Checks that the broker can restart on its data, then replaces it with an empty broker and a new fixture.
   */
  async #replaceBroker(label: CaseLabel): Promise<void> {
    this.#clients.controlClient.stop();
    this.#clients.load.stop();
    await this.#restart(label);
    await this.broker.startEmpty();
    this.#clients = await setUpClients(this.broker);
  }
}

/** Creates the fixture and starts the normal clients on an empty broker. */
async function setUpClients(broker: BrokerUnderAttack): Promise<BrokerClients> {
  const fixture = await createFixture(broker.port);
  await loadMirrorService(broker);
  const [controlClient, load] = await Promise.all([
    ClientProcess.start<'latencies', LatencyReport>('control-client-process.ts', broker.port, broker.pid),
    ClientProcess.start<Request, Report>('normal-load-process.ts', broker.port),
  ]);
  await controlClient.query('latencies');
  broker.takeLongestTurnMs();
  resetPeak(broker.pid);
  return { fixture, controlClient, load };
}

/** Returns the last error line of the log, or its last line if there is none. */
function lastErrorLine(log: string): string {
  const lines = log
    .split('\n')
    .filter((line) => /heap out of memory|"level":(50|60)|moldau:|Error/.test(line));
  return (lines.at(-1) ?? log.trimEnd().split('\n').at(-1) ?? '').slice(0, 300);
}

/**
 * An attack, defined in attacks/. `run` calls `harness.attempt` for each case until it has no more cases or
 * `harness.exhausted` is true, and returns a summary.
 */
export interface Attack {
  readonly name: string;
  /** Share of the total time, relative to the other attacks. */
  readonly weight: number;
  /** Number of attempts in a `--short` run. Default: one per API. */
  readonly short?: number;
  run(harness: AttackHarness): Promise<string>;
}

/** The first AlterMirror request imports the mirror service. No client can repeat that pause. */
async function loadMirrorService(broker: BrokerUnderAttack): Promise<void> {
  using client = await WireClient.open(broker.port);
  const request = newAlterMirrorRequest({ name: 'missing', operation: 'delete', dryRun: true });
  await client.request(alterMirrorRequest, alterMirrorResponse, request);
}
