// The harness in which attacks run. It owns the broker, its fixture and the normal clients, and checks how
// each attack affected them.
import { randomBelow, type RandomBelow } from '../../packages/protocol/gen/random-message.ts';
import type { ApiCodecs } from '../fuzz/random-request.ts';
import type { BrokerUnderAttack } from './broker-under-attack.ts';
import { Bystander } from './bystander.ts';
import type { Waits } from './bystander-process.ts';
import type { Finding, Findings } from './findings.ts';
import { NormalLoad, type Request } from './normal-load.ts';
import { forgetPeak, memoryOf } from './process-figures.ts';
import { makeWorld, type World } from './world.ts';

/** Identifies an attack case in findings. */
export interface Deed {
  readonly api: string;
  readonly version?: number;
  readonly where: string;
  readonly amount?: string;
}

/**
 * Maximum event loop CPU time while a normal request is waiting, as a multiple of one request to an idle
 * broker. A time slice is 2 ms, and a Produce request waits for several. Between slices there is also work
 * that cannot yield, such as garbage collection or reading from sixty connections.
 */
const MOST_ROUND_TRIPS = 300;
/**
 * Maximum wall-clock latency when the event loop is not busy, as when an attacker holds the shared request
 * memory. An allowance for the idle broker's latency is added.
 */
const SILENCE_MS = 1500;
/** Maximum number of times a case is repeated to confirm a measured finding. */
const REPETITIONS = 2;

export interface ArenaOptions {
  readonly broker: BrokerUnderAttack;
  /** A second broker that is not attacked. Its latency shows the effect of machine load alone. */
  readonly idle: BrokerUnderAttack;
  readonly findings: Findings;
  /** The APIs to attack. */
  readonly apis: readonly ApiCodecs[];
  /** The broker's documented memory limit, in bytes. */
  readonly statedMemory: number;
}

/** The fixture and the normal clients of one data directory. */
interface Neighbours {
  readonly world: World;
  readonly bystander: Bystander;
  readonly load: NormalLoad;
}

export class Arena {
  readonly broker: BrokerUnderAttack;
  readonly findings: Findings;
  readonly apis: readonly ApiCodecs[];
  readonly #statedMemory: number;
  readonly #control: Bystander;
  #neighbours: Neighbours;
  #calls = 0;
  #seed = 0;
  #attempts = 0;
  #mayGoOn: (attempts: number) => boolean = () => false;
  /** The case that left the broker unusable, if any. The next attempt then gets a new broker. */
  #spoilt: Deed | undefined;
  /** Random source of the current attempt. A repeated attempt gets the same numbers. */
  random: RandomBelow = () => 0;

  private constructor(options: ArenaOptions, control: Bystander, neighbours: Neighbours) {
    this.broker = options.broker;
    this.findings = options.findings;
    this.apis = options.apis;
    this.#statedMemory = options.statedMemory;
    this.#control = control;
    this.#neighbours = neighbours;
  }

  static async open(options: ArenaOptions): Promise<Arena> {
    const control = await Bystander.start(options.idle.port, options.idle.pid);
    return new Arena(options, control, await move(options.broker));
  }

  close(): void {
    this.#neighbours.bystander.stop();
    this.#neighbours.load.stop();
    this.#control.stop();
  }

  get world(): World {
    return this.#neighbours.world;
  }

  /** Whether the current attack has used up its budget. */
  get over(): boolean {
    return !this.#mayGoOn(this.#attempts);
  }

  beginAttack(seed: number, mayGoOn: (attempts: number) => boolean): void {
    this.#seed = seed;
    this.random = randomBelow(seed);
    this.#attempts = 0;
    this.#mayGoOn = mayGoOn;
  }

  /**
   * Runs one case of an attack. A measured finding may be caused by machine load or by earlier cases, so it
   * is reported only if it recurs on a freshly started broker.
   */
  async attempt(one: () => Promise<void>): Promise<void> {
    this.#attempts++;
    const run = async (): Promise<readonly Finding[]> => {
      this.random = randomBelow(this.#seed + this.#attempts);
      const found = await this.findings.doubtful(() => this.#throughout(one));
      const deed = this.#spoilt ?? found[0];
      this.#spoilt = undefined;
      if (deed !== undefined) await this.#revive(deed);
      return found;
    };
    let doubtful = await run();
    for (let times = 0; times < REPETITIONS && doubtful.length > 0; times++) {
      const again = new Set((await run()).map(({ kind }) => kind));
      for (const finding of doubtful) if (again.has(finding.kind)) this.findings.add(finding);
      doubtful = doubtful.filter(({ kind }) => !again.has(kind));
    }
    for (const finding of doubtful) this.findings.addOnce(finding);
  }

  /** Runs a case. If the attack throws, records a finding and still checks the normal clients. */
  async #throughout(one: () => Promise<void>): Promise<void> {
    try {
      await one();
    } catch (error) {
      const deed: Deed = { api: 'all', where: 'the attack threw an error' };
      const figure = error instanceof Error ? error.message : String(error);
      this.findings.add({ ...deed, kind: 'no response', figure });
      await this.judge(deed);
    }
  }

  /** Returns a unique number for a request. */
  nextCall(): number {
    return ++this.#calls;
  }

  /**
   * Checks the broker and the normal clients after a case. If either was harmed, the broker is replaced
   * before the next attempt.
   * @param stuck the broker did not respond to the attacker either, and must be replaced
   */
  async judge(deed: Deed, stuck = false): Promise<void> {
    if (!this.broker.alive) {
      this.findings.add({ ...deed, kind: 'the broker died', figure: lastLine(this.broker.log) });
      this.#spoilt = deed;
      return;
    }
    const [waits, control, hurt] = await Promise.all([
      this.#neighbours.bystander.waits(),
      this.#control.waits(),
      this.#askLoad(deed, 'look'),
    ]);
    this.#judgeWaits(deed, waits, control);
    const tooMuch = this.#judgeMemory(deed);
    if (stuck || tooMuch || hurt || waits.trouble !== undefined) this.#spoilt = deed;
  }

  /** Kills and restarts the broker, then checks that every acknowledged record is still stored. */
  async judgeRestart(): Promise<void> {
    const deed: Deed = { api: 'all', where: 'final restart' };
    if (await this.#restart(deed)) await this.#askLoad(deed, 'check');
  }

  #judgeWaits(deed: Deed, waits: Waits, control: Waits): void {
    if (waits.trouble !== undefined) {
      this.findings.add({ ...deed, kind: 'a normal client failed', figure: waits.trouble });
    }
    const trips = waits.workedMs / Math.max(control.usualWorkedMs, 0.1);
    if (trips > MOST_ROUND_TRIPS) {
      const figure = `${waits.workedOf} waited ${waits.longestMs.toFixed(0)} ms, the CPU time of ${trips.toFixed(0)} ` + 'idle round trips';
      this.findings.add({ ...deed, kind: 'event loop stall', size: trips, figure });
    } else if (waits.longestMs > SILENCE_MS + 10 * control.longestMs) {
      const figure = `${waits.longestOf} waited ${waits.longestMs.toFixed(0)} ms, against ` + `${control.longestMs.toFixed(0)} ms on the idle broker`;
      this.findings.add({ ...deed, kind: 'control client stalled', size: waits.longestMs, figure });
    }
  }

  #judgeMemory(deed: Deed): boolean {
    const { peak } = memoryOf(this.broker.pid);
    if (peak <= this.#statedMemory) return false;
    const figure = `peak ${megabytes(peak)}, documented limit ${megabytes(this.#statedMemory)}`;
    this.findings.add({ ...deed, kind: 'memory', size: peak, figure });
    // V8 is slow to release memory, so the next case needs a fresh broker.
    return true;
  }

  async #askLoad(deed: Deed, request: Request): Promise<boolean> {
    const { acknowledged, lost, unread, trouble } = await this.#neighbours.load.ask(request);
    if (trouble !== undefined)
      this.findings.add({ ...deed, kind: 'a normal client failed', figure: trouble });
    if (request === 'look') return trouble !== undefined;
    process.stdout.write(`  normal load: ${acknowledged} records acknowledged\n`);
    if (lost > 0) {
      this.findings.add({ ...deed, kind: 'lost', figure: `${lost} of ${acknowledged} acknowledged records` });
    }
    if (unread > 0) {
      this.findings.add({ ...deed, kind: 'not consumed', figure: `${unread} of ${acknowledged} records` });
    }
    return trouble !== undefined || lost > 0 || unread > 0;
  }

  async #restart(deed: Deed): Promise<boolean> {
    try {
      await this.broker.restart();
      return true;
    } catch {
      const figure = lastLine(this.broker.log);
      this.findings.add({ ...deed, kind: 'the broker failed to restart', figure });
      return false;
    }
  }

  /**
   * Checks that the broker can restart on its data, then replaces it with an empty broker and a new fixture.
   */
  async #revive(deed: Deed): Promise<void> {
    this.#neighbours.bystander.stop();
    this.#neighbours.load.stop();
    await this.#restart(deed);
    await this.broker.startAnew();
    this.#neighbours = await move(this.broker);
  }
}

/** Creates the fixture and starts the normal clients on an empty broker. */
async function move(broker: BrokerUnderAttack): Promise<Neighbours> {
  const world = await makeWorld(broker.port);
  const [bystander, load] = await Promise.all([
    Bystander.start(broker.port, broker.pid),
    NormalLoad.start(broker.port),
  ]);
  await bystander.waits();
  forgetPeak(broker.pid);
  return { world, bystander, load };
}

export function megabytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(0)} MB`;
}

/** Returns the last error line of the log, or its last line if there is none. */
function lastLine(log: string): string {
  const lines = log
    .split('\n')
    .filter((line) => /heap out of memory|"level":(50|60)|moldau:|Error/.test(line));
  return (lines.at(-1) ?? log.trimEnd().split('\n').at(-1) ?? '').slice(0, 300);
}
