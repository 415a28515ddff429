// Keeps the processes of one application running, as Kubernetes does. A process that fails is replaced.
//
// Invariants:
// - An application ends only when it is stopped, or with an error that the run expects.
// - An application that has closed leaves no timer and no connection behind.
import type { TopicPartition } from '@moldau/client';
import type { ApplicationProcess } from '../application-process.ts';
import { SECOND, type World } from '../world.ts';
import { formatError, type Journal } from './journal.ts';
import type { Entry, Position } from './ledger.ts';

const RESTART_DELAY_MS = 10 * SECOND;
/** The time between SIGTERM and SIGKILL. */
const TERMINATION_GRACE_MS = 30 * SECOND;

/** One running instance of an application. */
export interface Application {
  /** Rejects if the application fails. Undefined if it cannot end by itself. */
  readonly ended?: Promise<unknown>;
  close(): Promise<unknown>;
  status?(): { readonly state: string; readonly reason?: string | undefined };
  /** The partitions of a share consumer. */
  assignment?(): readonly TopicPartition[];
  /** Pauses or resumes a reader through its API. */
  setPaused?(paused: boolean): unknown;
  /** Sends records. Each result is the record's position, or undefined if its transaction was aborted. */
  send?(entries: readonly Entry[]): Promise<Position | undefined>[];
}

export interface Instance {
  readonly process: ApplicationProcess;
  /** Undefined during startup. */
  application?: Application;
  /** The number of handlers that are running. */
  handlers: number;
  isStopping: boolean;
}

interface DeploymentOptions {
  readonly name: string;
  readonly replicas: number;
  readonly world: World;
  readonly journal: Journal;
  /** How long timers and connections may remain after close(), in ms. */
  readonly lingerMs: number;
  start(instance: Instance): Application | Promise<Application>;
  isExpected(error: unknown, instance: Instance): boolean;
  onExit(instance: Instance): void;
}

export class Deployment {
  readonly name: string;
  readonly instances = new Set<Instance>();
  readonly #options: DeploymentOptions;
  #replicas = 0;

  constructor(options: DeploymentOptions) {
    this.name = options.name;
    this.#options = options;
  }

  /** Whether the application is meant to run. */
  get isEnabled(): boolean {
    return this.#replicas > 0;
  }

  /** The instances that have started and are not stopping. */
  get ready(): (Instance & { application: Application })[] {
    return [...this.instances].filter(
      (instance): instance is Instance & { application: Application } =>
        instance.application !== undefined && !instance.isStopping,
    );
  }

  get isReady(): boolean {
    return this.ready.length >= this.#replicas;
  }

  start(): void {
    this.#replicas = this.#options.replicas;
    this.#launchMissing();
  }

  async stop(): Promise<void> {
    this.#replicas = 0;
    await Promise.all([...this.instances].map((instance) => this.#terminate(instance)));
  }

  kill(): void {
    this.#replicas = 0;
    for (const instance of this.instances) this.#exit(instance);
  }

  /** Replaces the processes one by one. With `overlapMs`, a new process starts before the old one stops. */
  async roll(overlapMs: number | undefined): Promise<void> {
    for (const instance of Array.from(this.instances)) {
      if (overlapMs !== undefined) {
        void this.#run();
        await this.#options.world.sleep(overlapMs);
      }
      await this.#terminate(instance);
      this.#launchMissing();
    }
  }

  /** Ends a process that has failed, and schedules its replacement. */
  crash(instance: Instance, error: unknown): void {
    if (!this.instances.has(instance) || instance.isStopping) return;
    const { journal, world } = this.#options;
    journal.note(`${instance.process.host} exits with ${formatError(error)}`);
    if (!this.#options.isExpected(error, instance))
      journal.fail(`unexpected error: ${this.name} failed with ${formatError(error)}`, error);
    this.#exit(instance);
    world.clock.setTimer(RESTART_DELAY_MS, () => this.#launchMissing());
  }

  describeStatus(): string {
    const statuses = [...this.instances].map(({ process, application }) => {
      const { state = 'unknown', reason = '' } =
        application === undefined ? { state: 'starting' } : (application.status?.() ?? {});
      return `${process.host} is ${state} ${reason}`.trim();
    });
    return statuses.join(', ');
  }

  #launchMissing(): void {
    for (let count = this.instances.size; count < this.#replicas; count++) void this.#run();
  }

  async #run(): Promise<void> {
    const instance: Instance = {
      process: this.#options.world.spawn(this.name),
      handlers: 0,
      isStopping: false,
    };
    this.instances.add(instance);
    try {
      instance.application = await this.#options.start(instance);
      if (instance.application.ended === undefined) return;
      await instance.application.ended;
      throw new Error('the application ended without an error');
    } catch (error) {
      this.crash(instance, error);
    }
  }

  async #terminate(instance: Instance): Promise<void> {
    const { world, journal } = this.#options;
    const { process, application } = instance;
    instance.isStopping = true;
    try {
      if (application === undefined || !this.instances.has(instance)) return;
      await world.within(TERMINATION_GRACE_MS, application.close());
      await world.sleep(SECOND / 10);
      const isClean = (): boolean => instance.handlers > 0 || process.timers + process.connections === 0;
      if (!(await world.until(this.#options.lingerMs, isClean)))
        journal.fail(
          `leak: ${this.name} has ${process.timers} timers and ${process.connections} connections after close()`,
        );
    } catch (error) {
      journal.note(`${process.host} does not close cleanly: ${formatError(error)}`);
    } finally {
      this.#exit(instance);
    }
  }

  #exit(instance: Instance): void {
    if (!this.instances.delete(instance)) return;
    instance.process.kill();
    this.#options.onExit(instance);
  }
}
