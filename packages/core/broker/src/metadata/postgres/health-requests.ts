// Lets `moldau cluster status` ask every broker process to check its storage and its connections to the other
// brokers, through the `sessions` table. A process that cannot use object storage asks in the same way.
//
// 1. The command increments `health_requested` in each live session.
// 2. Each process sees the request, runs the check, and stores `health_problems` and `health_answered`.
// 3. The command waits until `health_answered` has reached the number of its request.
//
// The broker processes run the check, because it must test their own storage credentials and network path.
// The command needs access only to PostgreSQL.
//
// Invariant: a stored result comes from a check that finished after the request was made.
import { sleep } from '@moldau/primitives';
import type { Clock, Timer } from '@moldau/runtime';
import { DatabaseError, type Database, type Statement } from '../../storage/postgres/database.ts';

const POLL_MS = 1000;
const RESULT_POLL_MS = 200;
/**
 * How long `requestHealth` waits for results. It covers one POLL_MS interval plus a storage check that runs
 * until it times out.
 */
const RESULT_TIMEOUT_MS = 20_000;

const PENDING: Statement = {
  name: 'health_pending',
  text: 'select health_requested as request from sessions where id = $1 and health_requested > health_answered',
};
const RESPOND: Statement = {
  name: '',
  text: 'update sessions set health_answered = $2, health_problems = $3, health_store_works = $4 where id = $1',
};
const REQUEST: Statement = {
  name: '',
  text: `
    update sessions set health_requested = health_requested + 1
    where lease_end > clock_timestamp() and id is distinct from $1
    returning id, health_requested as request`,
};
const RESULTS: Statement = {
  name: '',
  text: `
    select host, broker_ids as "brokerIds", case when health_answered >= request then health_problems end as problems,
      coalesce(health_answered >= request and health_store_works, false) as "storeWorks"
    from unnest($1::text[], $2::bigint[]) as requests (id, request) join sessions using (id)
    order by broker_ids`,
};

export interface HealthResult {
  readonly host: string;
  readonly brokerIds: readonly number[];
  /** The problems that the check found, or null if the process did not respond in time. */
  readonly problems: readonly string[] | null;
  /** True if the process has written to and read from object storage. */
  readonly storeWorks: boolean;
}

/**
 * Asks all live processes to check their storage, and waits for their results.
 * @param exceptSession the session of the caller, if it is a broker process
 * @throws DatabaseError
 */
export async function requestHealth(
  database: Database,
  clock: Clock,
  exceptSession?: string,
): Promise<readonly HealthResult[]> {
  const requests = await database.query<{ id: string; request: number }>(REQUEST, [exceptSession ?? null]);
  const values = [requests.map(({ id }) => id), requests.map(({ request }) => request)];
  const deadlineMs = clock.monotonic() + RESULT_TIMEOUT_MS;
  for (;;) {
    const results = await database.query<HealthResult>(RESULTS, values);
    if (results.every(({ problems }) => problems !== null) || clock.monotonic() >= deadlineMs) return results;
    await sleep(clock, RESULT_POLL_MS);
  }
}

export interface HealthResponderOptions {
  readonly database: Database;
  readonly clock: Clock;
  /** The current session id. It changes when the process rejoins. */
  session(): string;
  /** Runs the checks. Never rejects. */
  check(): Promise<{ readonly problems: readonly string[]; readonly storeWorks: boolean }>;
}

/**
 * Polls for health requests to this process and responds to them. Returns a function that stops the polling.
 */
export function serveHealthRequests(options: HealthResponderOptions): () => void {
  const { database, clock } = options;
  let timer: Timer | undefined;
  let stopped = false;
  const poll = async (): Promise<void> => {
    try {
      const session = options.session();
      const [pending] = await database.query<{ request: number }>(PENDING, [session]);
      if (pending !== undefined) {
        const { problems, storeWorks } = await options.check();
        await database.query(RESPOND, [session, pending.request, problems, storeWorks]);
      }
    } catch (error) {
      // Ignore database errors here. The lease renewal already logs outages.
      if (!(error instanceof DatabaseError)) throw error;
    }
    schedule();
  };
  const schedule = (): void => {
    if (!stopped) timer = clock.setTimer(POLL_MS, () => void poll());
  };
  schedule();
  return () => {
    stopped = true;
    timer?.cancel();
  };
}
