// Assigns tasks to workers. Each task has a slot, and each slot is a partition of the offsets topic. The
// workers form a consumer group on that topic, and the owner of a partition runs the tasks in its slot. A
// worker that dies therefore loses its tasks as a consumer loses its partitions, and a task never has two
// valid owners.
//
// Invariants:
// - Every slot has exactly one worker.
// - Tasks stay on their previous worker, unless it would have at least two tasks more than another.

/** A slot that has tasks. */
export interface SlotLoad {
  readonly slot: number;
  readonly tasks: number;
  /** The worker that last ran the tasks. */
  readonly worker?: string | undefined;
}

/** The slots of each worker. */
export type SlotAssignment = ReadonlyMap<string, readonly number[]>;

class WorkerLoad {
  readonly worker: string;
  readonly loads: SlotLoad[] = [];

  constructor(worker: string) {
    this.worker = worker;
  }

  get tasks(): number {
    return this.loads.reduce((sum, { tasks }) => sum + tasks, 0);
  }
}

/** Assigns slots 0 to `count` - 1 to the workers. */
export function assignSlots(workers: readonly string[], count: number, loads: readonly SlotLoad[]): SlotAssignment {
  const workerLoads = workers.map((worker) => new WorkerLoad(worker));
  const leastLoaded = (): WorkerLoad => workerLoads.reduce((a, b) => (b.tasks < a.tasks ? b : a));
  const mostLoaded = (): WorkerLoad => workerLoads.reduce((a, b) => (b.tasks > a.tasks ? b : a));
  const [sticky, orphaned] = [true, false].map((stays) =>
    loads.filter(({ worker }) => workerLoads.some((workerLoad) => workerLoad.worker === worker) === stays),
  );
  for (const load of sticky!) workerLoads.find(({ worker }) => worker === load.worker)!.loads.push(load);
  for (const load of orphaned!) leastLoaded().loads.push(load);
  for (;;) {
    const [from, to] = [mostLoaded(), leastLoaded()];
    const moved = from.loads.findIndex(({ tasks }) => tasks < from.tasks - to.tasks);
    if (moved < 0) break;
    to.loads.push(...from.loads.splice(moved, 1));
  }
  // Distribute the empty slots too, so that each worker has slots for future tasks.
  const usedSlots = new Set(loads.map(({ slot }) => slot));
  for (let slot = 0; slot < count; slot++)
    if (!usedSlots.has(slot))
      workerLoads.reduce((a, b) => (b.loads.length < a.loads.length ? b : a)).loads.push({ slot, tasks: 0 });
  return new Map(workerLoads.map(({ worker, loads: workerSlots }) => [worker, workerSlots.map(({ slot }) => slot)]));
}

/**
 * Returns the slot for a new task: the least loaded slot of the least loaded worker.
 *
 * @param tasks the number of tasks in each slot
 */
export function slotForTask(assignment: SlotAssignment, tasks: ReadonlyMap<number, number>): number {
  const taskCount = (slot: number): number => tasks.get(slot) ?? 0;
  const sum = (slots: readonly number[]): number => slots.reduce((total, slot) => total + taskCount(slot), 0);
  const candidates = [...assignment.values()].filter((slots) => slots.length > 0);
  const slots = candidates.reduce((a, b) => (sum(b) < sum(a) ? b : a), candidates[0] ?? [0]);
  return slots.reduce((a, b) => (taskCount(b) < taskCount(a) ? b : a));
}
