// The state that all actors of a simulation share: the cluster, the models of partitions and groups, and the
// violations found.
import { ErrorCode, errorName } from '@moldau/protocol';
import type { SeededRandom, SimulatedScheduler } from '@moldau/runtime/simulated';
import type { SimulatedClient } from './simulated-client.ts';
import type { GroupHistory } from './group-history.ts';
import type { PartitionHistory } from './partition-history.ts';
import type { Swarm } from './swarm.ts';

/** The brokers of a simulation, in one process or several. */
export interface SimulatedBrokers {
  readonly scheduler: SimulatedScheduler;
  /** The random source for the test itself. */
  readonly random: SeededRandom;
  /** What the brokers logged at level `warn` and above, oldest first. */
  readonly logged: readonly string[];
  /** True if at least one broker is serving. */
  readonly alive: boolean;
  /** True if brokers receive metadata changes with a delay, so a new topic may be unknown to some. */
  readonly hasMetadataLag: boolean;
  /** Returns the rack of the broker with this index, or an empty string if there are no racks. */
  getRack(broker: number): string;
  /** Connects to the broker with this zero-based index. */
  connect(broker?: number, host?: string): Promise<SimulatedClient>;
  /** Returns the index of the broker with this ID. */
  indexOf(brokerId: number): number;
  /** Waits for simulated time to pass. */
  sleep(ms: number): Promise<void>;
}

/** The state common to all simulations. */
export interface SimulatedRun {
  readonly cluster: SimulatedBrokers;
  readonly swarm: Swarm;
  /** Set once faults have ended. Actors then finish their work. */
  draining: boolean;
  /** Set when all actors must stop. */
  finished: boolean;
  readonly violations: string[];
  /** Ends the run early. */
  readonly abandon: () => void;
}

export interface ClusterRun extends SimulatedRun {
  /** Keyed by `topic/partition`. */
  readonly partitions: ReadonlyMap<string, PartitionHistory>;
  readonly group: GroupHistory;
}

/** A run is abandoned after this many violations. */
const MAX_VIOLATIONS = 20;

/** Records a violated guarantee. */
export function recordViolation(state: SimulatedRun, description: string): void {
  state.violations.push(`${state.cluster.scheduler.clock.monotonic().toFixed(2)} ms: ${description}`);
  if (state.violations.length >= MAX_VIOLATIONS) state.abandon();
}

/** The limit on a run's simulated time. */
const RUN_LIMIT_MS = 1_000_000;

/**
 * Runs `body` in the simulation until it finishes or is abandoned. An exception is recorded as a violation.
 */
export async function driveSimulation(
  state: SimulatedRun,
  body: () => Promise<void>,
  abandoned: Promise<void>,
): Promise<void> {
  try {
    await state.cluster.scheduler.run(Promise.race([body(), abandoned]), { limitMs: RUN_LIMIT_MS });
  } catch (error) {
    // An exception or a hang, caused by a bug in the broker or in the simulation.
    recordViolation(state, `the run failed: ${(error as Error).stack ?? String(error)}`);
  }
  state.swarm.history.push(...state.cluster.logged.slice(-10).map((line) => `broker: ${line.slice(0, 300)}`));
}

/** The errors that Kafka clients retry. */
const RETRIABLE_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.NOT_LEADER_OR_FOLLOWER,
  ErrorCode.LEADER_NOT_AVAILABLE,
  ErrorCode.KAFKA_STORAGE_ERROR,
  ErrorCode.COORDINATOR_LOAD_IN_PROGRESS,
  ErrorCode.COORDINATOR_NOT_AVAILABLE,
  ErrorCode.NOT_COORDINATOR,
  ErrorCode.REQUEST_TIMED_OUT,
  ErrorCode.FENCED_LEADER_EPOCH,
  ErrorCode.UNKNOWN_LEADER_EPOCH,
]);

/** Further errors that are retriable while metadata is propagating. */
const METADATA_LAG_ERRORS: ReadonlySet<number> = new Set([
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
  ErrorCode.OFFSET_NOT_AVAILABLE,
]);

/** Returns true if the error is retriable. Records a violation if it is neither retriable nor `expected`. */
export function checkRetriable(
  state: SimulatedRun,
  description: string,
  code: number,
  expected: readonly ErrorCode[] = [],
): boolean {
  if (RETRIABLE_ERRORS.has(code)) return true;
  if (state.cluster.hasMetadataLag && METADATA_LAG_ERRORS.has(code)) return true;
  if (!(expected as readonly number[]).includes(code))
    recordViolation(state, `${description} failed with ${errorName(code)}`);
  return false;
}

/** Returns a random integer from `from` to `to`, inclusive. */
export function randomBetween(random: SeededRandom, from: number, to: number): number {
  return from + random.integer(to - from + 1);
}
