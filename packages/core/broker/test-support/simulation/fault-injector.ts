// Injects seeded power, process, network and disk faults into a single-process simulation. Also restarts the
// broker whenever it is down. The next fault may hit during that startup.
import { LogError } from '../../src/storage/partition-log.ts';
import { MetadataError } from '../../src/metadata/metadata-store.ts';
import type { SeededRandom } from '@moldau/runtime/simulated';
import { apiVersionsRequest, newApiVersionsRequest } from '@moldau/protocol/messages/api-versions';
import type { NetworkContext } from '../../src/network/client-session.ts';
import { aimFaults } from './aimed-faults.ts';
import { encodeRequest } from './simulated-client.ts';
import { BROKER_HOST, type SimulatedCluster } from './simulated-cluster.ts';
import { recordViolation, type SimulatedRun } from './run-state.ts';

const SUPERVISION_MS = 5;
const SHUTDOWN_TIMEOUT_MS = 5000;
/** A quota can mute a connection and its queued requests for minutes. Idle ones close after ten. */
const IDLE_TIMEOUT_MS = 300_000;
const UNLIMITED_CAPACITY = 2 ** 40;
/**
 * The probability that an in-flight operation triggers a fault, the range of its delay, and the maximum disk
 * slowdown until then.
 */
const PROVOKE_PROBABILITY = 0.12;
const MIN_PROVOKE_WINDOW_MS = 20;
const DOUBLINGS = 5;
const MAX_SLOWDOWN = 60;

/** A fault that is repeated is more likely. */
const FAULTS = [
  'power-cut',
  'power-cut',
  'power-cut',
  'kill',
  'kill',
  'shutdown',
  'dropped-connections',
  'network-partition',
  'slow-network',
  'slow-disk',
  'disk-error',
  'full-disk',
] as const;

/** Parts of the paths of the coordinators' partitions, and of the first partition of every topic. */
const DENIED_PATHS = ['/__consumer_offsets-', '/__transaction_state-', '/__share_group_state-', '-0/'];

/** Is notified when the broker crashes or starts. */
export interface FaultObserver {
  /** Called just before a crash. */
  beforeCrash(): void;
  started(): void;
}

export class FaultInjector {
  readonly #state: SimulatedRun;
  readonly #cluster: SimulatedCluster;
  readonly #hosts: readonly string[];
  readonly #random: SeededRandom;
  readonly #observer: FaultObserver | undefined;
  /** True once faults have ended. A failed startup is then a violation. */
  #healed = false;
  #stopping = false;
  /** True while faults are being injected. */
  #active = false;
  #linesRead = 0;
  readonly counts: Record<string, number> = {};

  constructor(
    state: SimulatedRun,
    cluster: SimulatedCluster,
    hosts: readonly string[],
    observer?: FaultObserver,
  ) {
    this.#observer = observer;
    this.#state = state;
    this.#cluster = cluster;
    this.#hosts = hosts;
    this.#random = cluster.random.fork();
  }

  /** Restarts the broker whenever it is down, until the run ends. Then checks for leaked memory. */
  async supervise(): Promise<void> {
    const cluster = this.#cluster;
    while (!this.#state.finished) {
      if (cluster.fatal !== undefined && !cluster.down) {
        this.#count('fatal-error');
        if (this.#healed)
          recordViolation(
            this.#state,
            `the broker had a fatal error without a fault: ${cluster.fatal.message}`,
          );
        cluster.processCrash();
      }
      if (!this.#active && cluster.alive && this.#needsRestart()) {
        this.#count('restart-after-device-error');
        cluster.processCrash();
      }
      if (cluster.down && !this.#stopping) void this.#start();
      if (this.#state.swarm.limit('corrupt-requests', false, true) && this.#random.chance(0.05))
        this.#sendCorruptRequests();
      await cluster.sleep(SUPERVISION_MS);
    }
    if (cluster.alive) await this.#checkMemory();
  }

  /** Reads the new log lines, as an operator does. A device error of a partition requires a restart. */
  #needsRestart(): boolean {
    const lines = this.#cluster.logged.slice(this.#linesRead);
    this.#linesRead += lines.length;
    return lines.some((line) => line.includes('"willRetry":false'));
  }

  /** Once the clients have stopped, every request must end and free its memory. */
  async #checkMemory(): Promise<void> {
    const { requestPools, responses } = (this.#cluster.running.peerNetwork as NetworkContext).memoryPools;
    for (const [name, pool] of Object.entries({ ...requestPools, responses })) {
      for (let ms = 0; pool.used > 0 && ms < IDLE_TIMEOUT_MS; ms += 100) await this.#cluster.sleep(100);
      if (pool.used > 0) recordViolation(this.#state, `the pool "${name}" has leaked ${pool.used} bytes`);
    }
  }

  async #start(): Promise<void> {
    const cluster = this.#cluster;
    this.#count('start');
    this.#linesRead = cluster.logged.length;
    if (this.#active && this.#state.swarm.limit('recovery-faults', false, true) && this.#random.chance(0.5))
      this.#aim(true);
    if (this.#active) this.#maybeDenyAccess(0.5);
    try {
      await cluster.start();
      this.#observer?.started();
    } catch (error) {
      const corrupt =
        (error instanceof LogError || error instanceof MetadataError) && error.code === 'CORRUPT';
      if (corrupt || this.#healed) {
        recordViolation(this.#state, `the broker failed to start: ${(error as Error).message}`);
        this.#state.abandon();
      }
      await cluster.sleep(50);
    }
  }

  /** Injects faults for about `durationMs`, then heals everything. */
  async run(durationMs: number): Promise<void> {
    const cluster = this.#cluster;
    this.#active = true;
    const end = cluster.scheduler.clock.monotonic() + durationMs;
    const { swarm } = this.#state;
    for (let step = 0; cluster.scheduler.clock.monotonic() < end; step++) {
      await cluster.sleep(10 + this.#random.integer(swarm.limit('faultIntervalMs', 600, 150)));
      if (!swarm.runs(`${step}`)) continue;
      if (swarm.limit('aimed-faults', false, true)) this.#aim(false);
      this.#maybeDenyAccess(0.1);
      await this.#injectFault();
    }
    this.#active = false;
    this.#heal();
    // An earlier disk fault may still stop the broker. After this, nothing may.
    await cluster.sleep(200);
    if (cluster.fatal !== undefined) cluster.processCrash();
    this.#heal();
    this.#healed = true;
  }

  /**
   * Called while an atomic operation is in flight. Sometimes slows the disk, and shortly afterwards causes a
   * power failure, a crash or a full disk.
   */
  provoke(): void {
    const cluster = this.#cluster;
    if (!this.#active || cluster.down || !this.#state.swarm.enables('provoked-faults')) return;
    if (!this.#random.chance(PROVOKE_PROBABILITY)) return;
    this.#count('provoked-fault');
    cluster.disk.faults.slowDown(1 + this.#random.integer(MAX_SLOWDOWN));
    const kind = this.#random.integer(4);
    // The process survives a full disk, and the failed appends are rolled back.
    if (kind === 0)
      cluster.disk.faults.fail({
        operation: 'write',
        code: 'NO_SPACE',
        after: this.#random.integer(4),
        times: 1 + this.#random.integer(3),
      });
    const withinMs = MIN_PROVOKE_WINDOW_MS * 2 ** this.#random.integer(DOUBLINGS);
    cluster.scheduler.clock.setTimer(this.#random.integer(withinMs), () => {
      cluster.disk.faults.slowDown(1);
      if (!this.#active) return;
      if (kind > 0) this.#observer?.beforeCrash();
      if (kind === 1 && !cluster.down) cluster.processCrash();
      else if (kind > 1) cluster.powerCut();
    });
  }

  /** Pipelines some requests, of which one has a wrong byte. */
  #sendCorruptRequests(): void {
    const request = encodeRequest(apiVersionsRequest, newApiVersionsRequest({}), 3, 1);
    const bytes = Buffer.concat([request, request, request]);
    bytes[this.#random.integer(bytes.length)] = this.#random.integer(256);
    this.#cluster.connect().then(
      async (client) => {
        client.pause();
        client.sendBytes(bytes);
        await this.#cluster.sleep(20);
        client.disconnect();
      },
      () => {},
    );
  }

  /** Makes the files of some partitions inaccessible for up to two seconds, or fails a few of their reads. */
  #maybeDenyAccess(probability: number): void {
    if (!this.#state.swarm.limit('denied-partitions', false, true, false)) return;
    if (!this.#random.chance(probability)) return;
    const { disk, scheduler } = this.#cluster;
    const path = DENIED_PATHS[this.#random.integer(DENIED_PATHS.length)]!;
    if (this.#random.chance(0.3)) {
      this.#count(`failed reads of ${path}`);
      return disk.faults.fail({ operation: 'read', path, times: 1 + this.#random.integer(4) });
    }
    this.#count(`denied access to ${path}`);
    disk.faults.deny(path);
    scheduler.clock.setTimer(this.#random.integer(2000), () => disk.faults.clear());
  }

  #aim(inRecovery: boolean): void {
    const { scheduler, disk } = this.#cluster;
    const crash = (how: 'kill' | 'power-cut'): void => {
      if (this.#active) this.#crash(how);
    };
    aimFaults({ swarm: this.#state.swarm, random: this.#random, scheduler, disk, crash }, inRecovery);
  }

  #crash(fault: 'kill' | 'power-cut'): void {
    if (fault === 'kill' && this.#cluster.down) return;
    this.#count(fault);
    this.#observer?.beforeCrash();
    if (fault === 'kill') this.#cluster.processCrash();
    else this.#cluster.powerCut();
  }

  #heal(): void {
    const cluster = this.#cluster;
    cluster.disk.faults.clear();
    cluster.disk.setCapacity(UNLIMITED_CAPACITY);
    cluster.network.slowDown(1);
    for (const host of this.#hosts) cluster.network.heal(host, BROKER_HOST);
  }

  async #injectFault(): Promise<void> {
    const cluster = this.#cluster;
    const { disk, network } = cluster;
    const host = this.#hosts[this.#random.integer(this.#hosts.length)]!;
    const later = (action: () => void) => cluster.scheduler.clock.setTimer(this.#random.integer(800), action);
    const fault = this.#state.swarm.pick(this.#random, FAULTS);
    if (fault === undefined) return undefined;
    if (fault === 'power-cut' || fault === 'kill') return this.#crash(fault);
    this.#count(fault);
    switch (fault) {
      case 'shutdown':
        return this.#stop();
      case 'dropped-connections':
        return network.resetConnections(host, BROKER_HOST);
      case 'network-partition':
        network.partition(host, BROKER_HOST);
        later(() => network.heal(host, BROKER_HOST));
        return undefined;
      case 'slow-network':
        network.slowDown(1 + this.#random.integer(20));
        later(() => network.slowDown(1));
        return undefined;
      case 'slow-disk':
        disk.faults.slowDown(1 + this.#random.integer(50));
        later(() => disk.faults.slowDown(1));
        return undefined;
      case 'disk-error':
        disk.faults.fail({
          operation: (['sync', 'write', 'metadata', 'open', 'resize'] as const)[this.#random.integer(5)]!,
          after: this.#random.integer(20),
        });
        return undefined;
      case 'full-disk':
        disk.setCapacity(this.#random.integer(2_000_000));
        later(() => cluster.disk.setCapacity(UNLIMITED_CAPACITY));
        return undefined;
    }
  }

  async #stop(): Promise<void> {
    const cluster = this.#cluster;
    if (!cluster.alive || cluster.fatal !== undefined) return;
    this.#stopping = true;
    const ended = cluster.stop().then(
      () => true,
      () => false,
    );
    const outcome = await Promise.race([ended, cluster.sleep(SHUTDOWN_TIMEOUT_MS).then(() => undefined)]);
    if (outcome !== true && !cluster.down) cluster.processCrash();
    this.#stopping = false;
  }

  #count(fault: string): void {
    this.#state.swarm.note(this.#cluster.scheduler.clock.monotonic(), fault);
    this.counts[fault] = (this.counts[fault] ?? 0) + 1;
  }
}
