// Starts, stops and restarts this worker's tasks so that they match the assigned ones.
//
//     opening (UNASSIGNED) ──> RUNNING ──> closed
//            └────────────────────┴──> FAILED, until it is restarted or reconfigured
//
// Invariants: a task starts only after the previous instance of that task has stopped.

import type { RunningConnector } from '../running-connector.ts';
import { messageOf } from '../sink/patience.ts';
import type { ConnectorConfig, RestartRequest } from './stored-connectors.ts';

export interface WantedTask {
  readonly connector: string;
  readonly task: number;
  readonly config: ConnectorConfig;
}

export type TaskState = 'UNASSIGNED' | 'RUNNING' | 'FAILED';

export interface WorkerTasksOptions {
  /** Starts a task. Rejects if the task cannot run. */
  readonly open: (wanted: WantedTask) => Promise<RunningConnector>;
  /** Called when the state of a task has changed. */
  readonly changed: () => void;
}

export class WorkerTasks {
  readonly #options: WorkerTasksOptions;
  readonly #tasks = new Map<string, WorkerTask>();
  /** Tasks that were closed and have not stopped yet. */
  readonly #ending = new Map<string, Promise<void>>();

  constructor(options: WorkerTasksOptions) {
    this.#options = options;
  }

  get all(): readonly WorkerTask[] {
    return [...this.#tasks.values()];
  }

  want(wanted: readonly WantedTask[]): void {
    const names = new Map(wanted.map((task) => [nameOf(task), task]));
    for (const [name, { wanted: had }] of this.#tasks)
      if (JSON.stringify(names.get(name)?.config) !== JSON.stringify(had.config)) void this.#end(name);
    for (const [name, task] of names) if (!this.#tasks.has(name)) this.#begin(name, task);
  }

  restart({ connector, includeTasks, onlyFailed, task }: RestartRequest): void {
    if (!includeTasks) return;
    for (const each of this.all) {
      const meant = each.wanted.connector === connector && (task ?? each.wanted.task) === each.wanted.task;
      if (!meant || (onlyFailed && each.state !== 'FAILED')) continue;
      const name = nameOf(each.wanted);
      void this.#end(name);
      this.#begin(name, each.wanted);
    }
  }

  /** Stops the tasks that match the predicate, and resolves when they have stopped. */
  async stop(which: (task: WorkerTask) => boolean): Promise<void> {
    await Promise.all([...this.#tasks].filter(([, task]) => which(task)).map(([name]) => this.#end(name)));
  }

  async close(): Promise<void> {
    await this.stop(() => true);
    await Promise.all(this.#ending.values());
  }

  #begin(name: string, wanted: WantedTask): void {
    const { open, changed } = this.#options;
    const before = this.#ending.get(name);
    this.#tasks.set(
      name,
      new WorkerTask(wanted, changed, async () => {
        await before;
        return open(wanted);
      }),
    );
  }

  #end(name: string): Promise<void> {
    const task = this.#tasks.get(name);
    this.#tasks.delete(name);
    const ending = Promise.all([this.#ending.get(name), task?.close()]).then(() => {
      if (this.#ending.get(name) === ending) this.#ending.delete(name);
    });
    this.#ending.set(name, ending);
    return ending;
  }
}

export class WorkerTask {
  readonly wanted: WantedTask;
  #opened: Promise<RunningConnector | undefined>;
  #running: RunningConnector | undefined;
  #failure: string | undefined;
  #closed = false;

  constructor(wanted: WantedTask, changed: () => void, open: () => Promise<RunningConnector>) {
    this.wanted = wanted;
    this.#opened = this.#open(open)
      .catch((error: unknown) => {
        this.#failure = messageOf(error);
        return undefined;
      })
      .finally(changed);
    void this.#opened.then((running) => running?.ended).finally(changed);
  }

  get state(): TaskState {
    if (this.#failure !== undefined || this.#running?.status().state === 'failed') return 'FAILED';
    return this.#running === undefined ? 'UNASSIGNED' : 'RUNNING';
  }

  /** The error of a failed task, or the error that a running task is retrying. */
  get trouble(): string | undefined {
    return this.#failure ?? this.#running?.status().trouble;
  }

  get kind(): 'sink' | 'source' | undefined {
    return this.#running?.status().kind;
  }

  takeTopics(): readonly string[] {
    return this.#running?.takeTopics() ?? [];
  }

  async close(): Promise<void> {
    this.#closed = true;
    await (await this.#opened)?.close();
  }

  async #open(open: () => Promise<RunningConnector>): Promise<RunningConnector | undefined> {
    if (this.#closed) return undefined;
    this.#running = await open();
    return this.#running;
  }
}

const nameOf = ({ connector, task }: WantedTask): string => `${connector}-${task}`;
