// Injects seeded faults into a multi-machine cluster. Processes crash, shut down and restart, or lose their
// PostgreSQL connection and return as zombies. Object storage becomes unavailable, responses are lost, and
// the network drops and delays connections.
import type { FaultObserver } from '../simulation/fault-injector.ts';
import { violated, type SimulatedRun } from '../simulation/world.ts';
import { hostOf, type SimulatedMachines } from './simulated-machines.ts';

const SUPERVISION_MS = 10;
/** Sometimes longer than a lease, so that the machine's partitions fail over before it returns. */
const LONGEST_CUT_MS = 2500;
/** The probability that an in-flight operation triggers a fault, and the maximum delay of that fault. */
const PROVOKED = 0.1;
const SOON_MS = 50;

export class MachineFaults {
  readonly #world: SimulatedRun;
  readonly #machines: SimulatedMachines;
  readonly #hosts: readonly string[];
  readonly #observer: FaultObserver | undefined;
  readonly #stopping = new Set<number>();
  readonly counts: Record<string, number> = {};
  #calm = false;
  /** True while faults are being injected. */
  #active = false;

  constructor(
    world: SimulatedRun,
    machines: SimulatedMachines,
    hosts: readonly string[],
    observer?: FaultObserver,
  ) {
    this.#observer = observer;
    this.#world = world;
    this.#machines = machines;
    this.#hosts = hosts;
  }

  /** Restarts stopped processes until the run ends. */
  async supervise(): Promise<void> {
    const machines = this.#machines;
    while (!this.#world.over) {
      for (let machine = 0; machine < machines.machines; machine++) {
        const fatal = machines.process(machine)?.fatal;
        if (fatal !== undefined) {
          violated(this.#world, `machine ${machine} had a fatal error: ${fatal.stack}`);
          this.#world.abandon();
          machines.crash(machine);
        }
        if (machines.process(machine) === undefined && !this.#stopping.has(machine))
          void this.#start(machine);
      }
      await machines.sleep(SUPERVISION_MS);
    }
  }

  async #start(machine: number): Promise<void> {
    this.#count('started');
    try {
      await this.#machines.start(machine);
      this.#observer?.started();
    } catch (error) {
      if (!this.#calm) return;
      violated(this.#world, `machine ${machine} failed to start: ${(error as Error).stack}`);
      this.#world.abandon();
    }
  }

  /** Injects faults for about `durationMs`, then heals everything. */
  async run(durationMs: number): Promise<void> {
    const { scheduler, random } = this.#machines;
    this.#active = true;
    const end = scheduler.clock.monotonic() + durationMs;
    while (scheduler.clock.monotonic() < end) {
      await this.#machines.sleep(10 + random.integer(600));
      this.#one();
    }
    this.#active = false;
    this.#heal();
    this.#calm = true;
  }

  /** May crash or disconnect a machine within the next few milliseconds. */
  provoke(): void {
    const machines = this.#machines;
    const { random, scheduler } = machines;
    if (!this.#active || !random.chance(PROVOKED)) return;
    this.#count('provoked faults');
    const machine = random.integer(machines.machines);
    scheduler.clock.setTimer(random.integer(SOON_MS), () => {
      if (!this.#active) return;
      if (random.chance(0.5)) return this.#crash(machine);
      machines.cutOff(machine);
      scheduler.clock.setTimer(random.integer(LONGEST_CUT_MS), () => machines.reconnect(machine));
    });
  }

  #crash(machine: number): void {
    this.#observer?.dying();
    this.#machines.crash(machine);
  }

  #heal(): void {
    const machines = this.#machines;
    machines.faults.clear();
    machines.objects.faults.clear();
    machines.objects.setAvailable(true);
    machines.network.slowDown(1);
    for (let machine = 0; machine < machines.machines; machine++) {
      machines.reconnect(machine);
      for (const host of this.#hosts) machines.network.heal(host, hostOf(machine));
    }
  }

  #one(): void {
    const machines = this.#machines;
    const { random, network } = machines;
    const machine = random.integer(machines.machines);
    const host = this.#hosts[random.integer(this.#hosts.length)]!;
    const later = (action: () => void, withinMs = 800): void => {
      machines.scheduler.clock.setTimer(random.integer(withinMs), action);
    };
    switch (random.integer(11)) {
      case 0:
      case 1:
      case 2:
        this.#count('crashes');
        return this.#crash(machine);
      case 3:
        return void this.#stop(machine);
      case 4:
      case 5:
      case 6:
        this.#count('disconnected from PostgreSQL');
        machines.cutOff(machine);
        return later(() => machines.reconnect(machine), LONGEST_CUT_MS);
      case 7:
        this.#count('connections dropped');
        return network.cut(host, hostOf(machine));
      case 8:
        this.#count('partitions');
        network.partition(host, hostOf(machine));
        return later(() => network.heal(host, hostOf(machine)));
      case 9:
        this.#count('object storage unavailable');
        machines.objects.setAvailable(false);
        return later(() => machines.objects.setAvailable(true));
      default:
        this.#count('responses lost');
        return machines.faults.fail({ operation: 'commit', code: 'LOST' });
    }
  }

  async #stop(machine: number): Promise<void> {
    if (this.#machines.process(machine)?.running === undefined || this.#stopping.has(machine)) return;
    this.#count('graceful shutdowns');
    this.#stopping.add(machine);
    const stopped = this.#machines.stop(machine).catch((error: unknown) => {
      violated(this.#world, `machine ${machine} failed to stop: ${(error as Error).stack}`);
    });
    await Promise.race([stopped, this.#machines.sleep(5000)]);
    this.#machines.crash(machine);
    this.#stopping.delete(machine);
  }

  #count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }
}
