// Injects seeded faults into a multi-machine cluster. Processes crash, shut down and restart, or lose their
// PostgreSQL connection and return as zombies. Object storage becomes unavailable, responses are lost, and
// the network drops and delays connections.
import type { FaultObserver } from '../simulation/fault-injector.ts';
import { recordViolation, type SimulatedRun } from '../simulation/run-state.ts';
import { machineHost, type SimulatedMachines } from './simulated-machines.ts';

const SUPERVISION_MS = 10;
/** Sometimes longer than a lease, so that the machine's partitions fail over before it returns. */
const MAX_DISCONNECT_MS = 2500;
/** The probability that an in-flight operation triggers a fault, and the maximum delay of that fault. */
const PROVOKE_PROBABILITY = 0.1;
const MAX_PROVOKE_DELAY_MS = 50;

export class MachineFaults {
  readonly #state: SimulatedRun;
  readonly #machines: SimulatedMachines;
  readonly #hosts: readonly string[];
  readonly #observer: FaultObserver | undefined;
  readonly #stopping = new Set<number>();
  readonly counts: Record<string, number> = {};
  #healed = false;
  /** True while faults are being injected. */
  #active = false;

  constructor(
    state: SimulatedRun,
    machines: SimulatedMachines,
    hosts: readonly string[],
    observer?: FaultObserver,
  ) {
    this.#observer = observer;
    this.#state = state;
    this.#machines = machines;
    this.#hosts = hosts;
  }

  /** Restarts stopped processes until the run ends. */
  async supervise(): Promise<void> {
    const machines = this.#machines;
    while (!this.#state.finished) {
      for (let machine = 0; machine < machines.machines; machine++) {
        const fatal = machines.process(machine)?.fatal;
        if (fatal !== undefined) {
          recordViolation(this.#state, `machine ${machine} had a fatal error: ${fatal.stack}`);
          this.#state.abandon();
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
      if (!this.#healed) return;
      recordViolation(this.#state, `machine ${machine} failed to start: ${(error as Error).stack}`);
      this.#state.abandon();
    }
  }

  /** Injects faults for about `durationMs`, then heals everything. */
  async run(durationMs: number): Promise<void> {
    const { scheduler, random } = this.#machines;
    this.#active = true;
    const end = scheduler.clock.monotonic() + durationMs;
    while (scheduler.clock.monotonic() < end) {
      await this.#machines.sleep(10 + random.integer(600));
      this.#injectFault();
    }
    this.#active = false;
    this.#heal();
    this.#healed = true;
  }

  /** May crash or disconnect a machine within the next few milliseconds. */
  provoke(): void {
    const machines = this.#machines;
    const { random, scheduler } = machines;
    if (!this.#active || !random.chance(PROVOKE_PROBABILITY)) return;
    this.#count('provoked faults');
    const machine = random.integer(machines.machines);
    scheduler.clock.setTimer(random.integer(MAX_PROVOKE_DELAY_MS), () => {
      if (!this.#active) return;
      if (random.chance(0.5)) return this.#crash(machine);
      machines.disconnectFromDatabase(machine);
      scheduler.clock.setTimer(random.integer(MAX_DISCONNECT_MS), () => machines.reconnect(machine));
    });
  }

  #crash(machine: number): void {
    this.#observer?.beforeCrash();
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
      for (const host of this.#hosts) machines.network.heal(host, machineHost(machine));
    }
  }

  #injectFault(): void {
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
        machines.disconnectFromDatabase(machine);
        return later(() => machines.reconnect(machine), MAX_DISCONNECT_MS);
      case 7:
        this.#count('connections dropped');
        return network.resetConnections(host, machineHost(machine));
      case 8:
        this.#count('partitions');
        network.partition(host, machineHost(machine));
        return later(() => network.heal(host, machineHost(machine)));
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
      recordViolation(this.#state, `machine ${machine} failed to stop: ${(error as Error).stack}`);
    });
    await Promise.race([stopped, this.#machines.sleep(5000)]);
    this.#machines.crash(machine);
    this.#stopping.delete(machine);
  }

  #count(fault: string): void {
    this.counts[fault] = (this.counts[fault] ?? 0) + 1;
  }
}
