// Keeps a table that cannot continue from stopping the other tables and the outbox. It does no I/O.
//
//     captured ── failure ──> set aside ── delay, or restart of the task ──> in repair ──> captured
//                                 ^─────────────────── failure ──────────────────┘
//
// Each step but the last ends the session. This state outlives sessions, and is not stored.
//
// Invariants:
// - Events are never set aside, because no repair can restore them. The task fails, and the slot keeps them.
// - A session skips a table's changes only after it has committed a plan with that table's repair. If the
//   config does not copy the table, the plan reports it until the user requests that repair.

import { KafkaError, type Logger } from '@moldau/client';
import {
  allowsFallback,
  asSentence,
  ConnectorFailure,
  MissingTopicError,
  RetriableError,
  type SourceRecord,
} from '@moldau/connect/toolkit';
import type { Clock } from '@moldau/runtime';
import { qualify } from '../capture-config.ts';
import type { SessionContext } from '../session-context.ts';
import type { SnapshotPlan, SetAsideMode } from '../snapshot/snapshot-plan.ts';
import { TableFailure } from '../table-failure.ts';

/** Each attempt can read the table and its topic, so the delay doubles. */
const FIRST_DELAY_MS = 30_000;
const MAX_DELAY_MS = 60 * 60 * 1000;
const MAX_LISTED_TABLES = 10;

interface FailedTable {
  readonly state: 'set-aside' | 'resumed';
  readonly name: string;
  readonly problem: string;
  readonly mode: SetAsideMode;
  readonly delayMs: number;
  /** In monotonic time. */
  readonly retryAtMs: number;
}

interface SetAsideOptions {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly logger: Logger;
}

type Session = Pick<SessionContext, 'config' | 'plan' | 'repairs'> & {
  readonly topics: Pick<SessionContext['topics'], 'findOrigin' | 'findTransformEffect'>;
};

export class SetAsideTables {
  readonly #options: SetAsideOptions;
  /** By OID. A resumed table keeps its delay. */
  readonly #tables = new Map<number, FailedTable>();

  constructor(options: SetAsideOptions) {
    this.#options = options;
  }

  /** Names the tables that are set aside, with their reasons and their repair. */
  get problem(): string | undefined {
    const problems = [...this.#tables.values()].flatMap(({ state, problem }) =>
      state === 'set-aside' ? problem : [],
    );
    if (problems.length === 0) return undefined;
    const more = problems.length > MAX_LISTED_TABLES ? ['The log lists further tables.'] : [];
    return [...problems.slice(0, MAX_LISTED_TABLES), ...more].join(' ');
  }

  findProblem(oid: number): string | undefined {
    return this.#tables.get(oid)?.problem;
  }

  /** Returns the error with which the session ends. It is retriable if a table has been set aside. */
  onFailure(error: unknown, { config, plan, repairs, topics }: Session): unknown {
    if (!(error instanceof ConnectorFailure || error instanceof MissingTopicError)) return error;
    const topic =
      error instanceof TableFailure ? config.topicOf(error.table) : findRejectingTopic(error, topics);
    const table = plan.tables.find((each) => config.topicOf(each) === topic);
    if (table === undefined || plan.getSetAsideMode(table.oid) === 'skips-all') return error;
    if (repairs.hasEvents(table)) return error instanceof TableFailure ? toOutboxFailure(error) : error;
    if (config.configs['event.processing.failure.handling.mode'] === 'fail') return error;
    // A repair cannot find the deleted rows behind a transform that changes keys, and reports that. Those
    // deletes therefore continue, until one of them is rejected too.
    const hasOtherKeys = topics.findTransformEffect(config.topicOf(table)) !== 'keeps-keys';
    const mode = hasOtherKeys && !plan.isSetAside(table.oid) ? 'sends-deletes' : 'skips-all';
    const { clock, logger } = this.#options;
    const name = qualify(table);
    const earlier = this.#tables.get(table.oid);
    const delayMs = earlier === undefined ? FIRST_DELAY_MS : Math.min(2 * earlier.delayMs, MAX_DELAY_MS);
    const action = plan.repairsAfterSetAside(table) ? 'repairs' : 'resumes';
    const problem =
      `The table ${name} is set aside, and the others continue. ${asSentence(error.message)} ` +
      `Once that is corrected, the source ${action} the table within an hour, or at once if you restart it.`;
    const retryAtMs = clock.monotonic() + delayMs;
    this.#tables.set(table.oid, { state: 'set-aside', name, problem, mode, delayMs, retryAtMs });
    logger.warn(
      { event: 'postgres.table_set_aside', table: name, reason: problem },
      'a table cannot continue',
    );
    return new RetriableError(problem, { cause: error });
  }

  /** Passes the tables that are set aside to the new session's plan. */
  onSessionStart({ plan, repairs }: Session): void {
    for (const [oid, { state, mode }] of this.#tables) if (state === 'set-aside') plan.setAside(oid, mode);
    for (const table of plan.tables) if (plan.isSetAside(table.oid)) repairs.report.onSetAside(table);
  }

  /**
   * Forgets the tables that are no longer captured, and resumes those whose delay has passed.
   *
   * @throws RetriableError to start the session that repairs them
   */
  check(plan: SnapshotPlan): void {
    const captured = new Set(plan.tables.map(({ oid }) => oid));
    const resumed: string[] = [];
    for (const [oid, table] of this.#tables) {
      const isDue = table.retryAtMs <= this.#options.clock.monotonic();
      if (table.state === 'set-aside' && (isDue || !captured.has(oid))) {
        this.#tables.set(oid, { ...table, state: 'resumed' });
        resumed.push(table.name);
      }
      if (!captured.has(oid)) this.#tables.delete(oid);
    }
    if (resumed.length > 0)
      throw new RetriableError(`The source checks whether ${resumed.join(', ')} can continue.`);
  }
}

/** Attributes the error of a transform or a converter to the record's topic. */
export function rejectRecord({ topic }: SourceRecord, cause: Error): never {
  throw new RejectedRecord(topic, cause);
}

class RejectedRecord extends ConnectorFailure {
  readonly topic: string | undefined;

  constructor(topic: string | undefined, cause: Error) {
    super(`A record for ${topic} cannot be written. ${cause.message}`, { cause });
    this.topic = topic;
  }
}

function toOutboxFailure(cause: TableFailure): ConnectorFailure {
  return new ConnectorFailure(
    `The outbox ${qualify(cause.table)} cannot continue. ${asSentence(cause.message)} ` +
      'Once that is corrected, restart the task.',
    { cause },
  );
}

function findRejectingTopic(error: Error, topics: Session['topics']): string | undefined {
  if (error instanceof RejectedRecord) return error.topic;
  if (error instanceof MissingTopicError) return topics.findOrigin(error.topic) ?? error.topic;
  const { cause } = error;
  if (!(cause instanceof KafkaError && allowsFallback(cause)) || cause.topic === undefined) return undefined;
  return topics.findOrigin(cause.topic) ?? cause.topic;
}
