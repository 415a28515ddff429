// Starts, stops and restarts tasks, so that this worker runs exactly the tasks that are assigned to it.
//
//     opening (UNASSIGNED) ──> RUNNING ──> closed
//            └────────────────────┴──> FAILED, until it is restarted or reconfigured
//
// Invariant: a task starts only after the previous instance of that task has stopped.

import type { ConnectorStatus, RunningConnector } from '../running-connector.ts';
import { errorMessage } from '../sink/retry.ts';
import type { ConnectorConfig, RestartRequest } from './config-store.ts';

export interface TaskSpec {
  readonly connector: string;
  readonly task: number;
  readonly config: ConnectorConfig;
}

export type TaskState = 'UNASSIGNED' | 'RUNNING' | 'FAILED';

export interface WorkerTasksOptions {
  /** Starts a task. Rejects if the task cannot run. */
  readonly open: (spec: TaskSpec) => Promise<RunningConnector>;
  /** Called when the state of a task has changed. */
  readonly onStateChange: () => void;
}

export class WorkerTasks {
  readonly #options: WorkerTasksOptions;
  readonly #tasks = new Map<string, WorkerTask>();
  /**
   * A promise for each task that was closed but has not stopped yet, by task id. It resolves when the task
   * has stopped.
   */
  readonly #stopping = new Map<string, Promise<void>>();

  constructor(options: WorkerTasksOptions) {
    this.#options = options;
  }

  get all(): readonly WorkerTask[] {
    return [...this.#tasks.values()];
  }

  reconcile(specs: readonly TaskSpec[]): void {
    const specsById = new Map(specs.map((task) => [taskId(task), task]));
    for (const [name, { spec: current }] of this.#tasks)
      if (JSON.stringify(specsById.get(name)?.config) !== JSON.stringify(current.config))
        void this.#stopTask(name);
    for (const [name, task] of specsById) if (!this.#tasks.has(name)) this.#startTask(name, task);
  }

  /**
   * Restarts the tasks on this worker that the request selects. Does nothing unless `includeTasks` is true.
   */
  restart({ connector, includeTasks, onlyFailed, task }: RestartRequest): void {
    if (!includeTasks) return;
    for (const workerTask of this.all) {
      const isSelected =
        workerTask.spec.connector === connector && (task ?? workerTask.spec.task) === workerTask.spec.task;
      if (!isSelected || (onlyFailed && workerTask.state !== 'FAILED')) continue;
      const name = taskId(workerTask.spec);
      void this.#stopTask(name);
      this.#startTask(name, workerTask.spec);
    }
  }

  /** Stops the tasks that match the predicate, and resolves when they have stopped. */
  async stop(predicate: (task: WorkerTask) => boolean): Promise<void> {
    await Promise.all(
      [...this.#tasks].filter(([, task]) => predicate(task)).map(([name]) => this.#stopTask(name)),
    );
  }

  async close(): Promise<void> {
    await this.stop(() => true);
    await Promise.all(this.#stopping.values());
  }

  #startTask(name: string, spec: TaskSpec): void {
    const { open, onStateChange } = this.#options;
    const previousStopped = this.#stopping.get(name);
    this.#tasks.set(
      name,
      new WorkerTask(spec, onStateChange, async () => {
        await previousStopped;
        return open(spec);
      }),
    );
  }

  #stopTask(name: string): Promise<void> {
    const task = this.#tasks.get(name);
    this.#tasks.delete(name);
    const stopping = Promise.all([this.#stopping.get(name), task?.close()]).then(() => {
      if (this.#stopping.get(name) === stopping) this.#stopping.delete(name);
    });
    this.#stopping.set(name, stopping);
    return stopping;
  }
}

export class WorkerTask {
  readonly spec: TaskSpec;
  #opening: Promise<RunningConnector | undefined>;
  #running: RunningConnector | undefined;
  #failure: string | undefined;
  #closed = false;

  constructor(spec: TaskSpec, onStateChange: () => void, open: () => Promise<RunningConnector>) {
    this.spec = spec;
    this.#opening = this.#open(open)
      .catch((error: unknown) => {
        this.#failure = errorMessage(error);
        return undefined;
      })
      .finally(onStateChange);
    void this.#opening.then((running) => running?.ended).finally(onStateChange);
  }

  get state(): TaskState {
    if (this.#failure !== undefined || this.#running?.status().state === 'failed') return 'FAILED';
    return this.#running === undefined ? 'UNASSIGNED' : 'RUNNING';
  }

  /** The error of a failed task, or the error that a running task is retrying. */
  get lastError(): string | undefined {
    return this.#failure ?? this.#running?.status().lastError;
  }

  /** Undefined until the task has been opened. */
  get status(): ConnectorStatus | undefined {
    return this.#running?.status();
  }

  get kind(): 'sink' | 'source' | undefined {
    return this.#running?.status().kind;
  }

  drainActiveTopics(): readonly string[] {
    return this.#running?.drainActiveTopics() ?? [];
  }

  async close(): Promise<void> {
    this.#closed = true;
    await (await this.#opening)?.close();
  }

  async #open(open: () => Promise<RunningConnector>): Promise<RunningConnector | undefined> {
    if (this.#closed) return undefined;
    this.#running = await open();
    return this.#running;
  }
}

const taskId = ({ connector, task }: TaskSpec): string => `${connector}-${task}`;
