// Generates group load with the programs in `groups/`, which use Moldau's client and are pinned to the load
// core. Every broker gets the same members, so only the coordination differs.
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { waitUntil } from '@moldau/runtime/test-support';
import { root } from '../../test/harness/install-cache.ts';
import { startChild, type Child } from '../child.ts';
import { JOINED, type JobsDone, type MemberLine } from '../groups/lines.ts';
import { onLoadCore } from '../systems/system.ts';

/** Time allowed for a member process to start. */
const STARTUP_MS = 10_000;
const POLL_MS = 20;

/** @param onLine receives each complete line of stdout */
function startProgram(
  name: string,
  args: readonly (string | number)[],
  onLine: (line: string) => void = () => {},
): Child {
  const file = join(root, 'bench', 'groups', `${name}.ts`);
  return startChild(onLoadCore(process.execPath, join(root, 'tools', 'run.mjs'), file, ...args), {
    cwd: root,
    onLine,
  });
}

/** Produces records at a fixed rate or as fast as possible. See groups/pacer.ts. */
export const startPacer = (
  address: string,
  topic: string,
  load: { readonly partitions: number; readonly records: number; readonly perSecond: number },
): Child => startProgram('pacer', [address, topic, load.partitions, load.records, load.perSecond]);

interface MemberProcess {
  readonly child: Child;
  /** Assigned partitions by member. */
  readonly members: Map<string, readonly number[]>;
}

interface RebalanceResult {
  /** Time until every partition had exactly one owner and the assignment was balanced. */
  readonly stableMs: number;
  /** The longest gap between records of a partition that did not move. */
  readonly keptPauseMs: number;
}

export interface GroupSize {
  readonly partitions: number;
  readonly members: number;
}

/** A consumer group whose members run in several processes. */
export class MeasuredGroup {
  readonly #address: string;
  readonly #topic: string;
  readonly #size: GroupSize;
  readonly #processes: MemberProcess[] = [];
  #changedAt = 0;
  #pauses: { readonly partition: number; readonly at: number; readonly pauseMs: number }[] = [];

  constructor(address: string, topic: string, size: GroupSize) {
    this.#address = address;
    this.#topic = topic;
    this.#size = size;
  }

  /** Starts member processes that all join at the same time. */
  join(processes: number, timeoutMs: number): Promise<RebalanceResult> {
    const at = Date.now() + STARTUP_MS;
    for (let index = 0; index < processes; index++) {
      const members = new Map<string, readonly number[]>();
      const args = [this.#address, 'measured', this.#topic, this.#size.members, at];
      this.#processes.push({
        members,
        child: startProgram('members', args, (line) => this.#onLine(members, line)),
      });
    }
    return this.#waitUntilStable(at, timeoutMs);
  }

  /** Makes the members of one process leave gracefully. */
  leave(timeoutMs: number): Promise<RebalanceResult> {
    const [removed] = this.#processes.splice(0, 1);
    void removed?.child.stop();
    return this.#waitUntilStable(Date.now(), timeoutMs);
  }

  /** Kills one member process with SIGKILL. */
  crash(timeoutMs: number): Promise<RebalanceResult> {
    const [removed] = this.#processes.splice(0, 1);
    if (removed !== undefined) process.kill(-removed.child.pid, 'SIGKILL');
    return this.#waitUntilStable(Date.now(), timeoutMs);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#processes.map(({ child }) => child.stop(0)));
  }

  #onLine(members: Map<string, readonly number[]>, text: string): void {
    const line = JSON.parse(text) as MemberLine;
    if ('partition' in line) this.#pauses.push(line);
    else {
      members.set(line.member, line.partitions);
      this.#changedAt = Math.max(this.#changedAt, line.at);
    }
  }

  async #waitUntilStable(from: number, timeoutMs: number): Promise<RebalanceResult> {
    const before = this.#owners();
    this.#pauses = [];
    await waitUntil(() => this.#isStable(), {
      timeoutMs: from + timeoutMs - Date.now(),
      intervalMs: POLL_MS,
      message: () => `the group was not stable after ${timeoutMs / 1000} s`,
    });
    const stableMs = Math.max(0, this.#changedAt - from);
    // Wait for delayed records, so that their pauses are reported.
    await pause(2000);
    const after = this.#owners();
    const retained = this.#pauses.filter(({ partition }) => before.get(partition) === after.get(partition));
    return { stableMs, keptPauseMs: Math.max(0, ...retained.map(({ pauseMs }) => pauseMs)) };
  }

  #owners(): Map<number, string> {
    const all = this.#processes.flatMap(({ members }) => [...members]);
    return new Map(
      all.flatMap(([member, assignments]) => assignments.map((partition) => [partition, member] as const)),
    );
  }

  #isStable(): boolean {
    const assignments = this.#processes.flatMap(({ members }) => [...members.values()]);
    const { partitions, members } = this.#size;
    const fairShare = partitions / (this.#processes.length * members);
    return (
      assignments.length === this.#processes.length * members &&
      assignments.every(({ length }) => length >= Math.floor(fairShare) && length <= Math.ceil(fairShare)) &&
      assignments.flat().length === partitions &&
      new Set(assignments.flat()).size === partitions
    );
  }
}

/** Starts a share group with many workers. Resolves when all have joined. */
export async function startWorkers(
  address: string,
  topic: string,
  workers: number,
  jobs: readonly number[],
): Promise<{
  readonly child: Child;
  /** Resolves to the result of the next job count. */ next(): Promise<JobsDone>;
}> {
  const joined = Promise.withResolvers<void>();
  const results: JobsDone[] = [];
  let wake = (): void => undefined;
  const child = startProgram('workers', [address, 'workers', topic, workers, jobs.join(',')], (line) => {
    if (line === JOINED) return joined.resolve();
    results.push(JSON.parse(line) as JobsDone);
    wake();
  });
  const ended = child.exited.then(() => {
    throw new Error(`the workers exited: ${child.tail()}`);
  });
  ended.catch(() => undefined);
  await Promise.race([joined.promise, ended]);
  const more = (): Promise<void> => new Promise((resolve) => (wake = resolve));
  return {
    child,
    async next() {
      while (results.length === 0) await Promise.race([more(), ended]);
      return results.shift() as JobsDone;
    },
  };
}
