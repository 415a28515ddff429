// Stops serving clients if this process was removed from the cluster while it could not reach PostgreSQL.
//
// Such a process might have lost leadership of its partitions. Its clients would not look for the new
// leaders, because the process can still respond to their heartbeats, fetches and metadata requests. The
// process therefore polls the other brokers while PostgreSQL is unreachable. If another broker reports that
// this process has been removed, this process closes all connections and rejects new ones until it has
// rejoined.
//
// Without such a report, the process keeps serving. The database may be down for all processes, and then no
// failover can have happened.
//
// A process that has rejoined closes its old connections before its partitions return. After a network
// partition, TCP delivers their data many seconds late. Its own requests would wait that long, and it would
// execute requests that clients have long retried elsewhere, such as an outdated offset commit.
import type { Clock, Timer } from '@moldau/runtime';
import type { Broker } from './broker.ts';
import type { Logger } from '../instrumentation/logger.ts';

const POLL_INTERVAL_MS = 1_000;

type SteppingBroker = Pick<Broker, 'open' | 'suspend' | 'disconnectAll' | 'isRemovedFromCluster'>;

export class StepDown {
  readonly #brokers: readonly SteppingBroker[];
  /** Its ID changes when the process rejoins. */
  readonly #session: { readonly id: string } | undefined;
  readonly #clock: Clock;
  readonly #logger: Logger;
  #unreachable = false;
  #suspended = false;
  #lastSessionId: string | undefined;
  #timer: Timer | undefined;

  constructor(
    brokers: readonly SteppingBroker[],
    session: { readonly id: string } | undefined,
    clock: Clock,
    logger: Logger,
  ) {
    this.#brokers = brokers;
    this.#session = session;
    this.#lastSessionId = session?.id;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** True while the process rejects clients because it was removed from the cluster. */
  get isSuspended(): boolean {
    return this.#suspended;
  }

  setUnreachable(unreachable: boolean): void {
    if (unreachable === this.#unreachable) return;
    this.#unreachable = unreachable;
    this.#timer?.cancel();
    if (unreachable) return void this.#pollPeers();
    if (this.#session?.id !== this.#lastSessionId) for (const broker of this.#brokers) broker.disconnectAll();
    this.#lastSessionId = this.#session?.id;
    if (this.#suspended) {
      this.#suspended = false;
      for (const broker of this.#brokers) broker.open();
      this.#logger.info({ event: 'cluster.serving_resumed' }, 'rejoined the cluster, serving clients again');
    }
  }

  close(): void {
    this.#unreachable = false;
    this.#timer?.cancel();
  }

  async #pollPeers(): Promise<void> {
    const [first] = this.#brokers;
    const isRemoved = await first!.isRemovedFromCluster();
    if (!this.#unreachable) return;
    if (!isRemoved) {
      this.#timer = this.#clock.setTimer(POLL_INTERVAL_MS, () => void this.#pollPeers());
      return;
    }
    this.#suspended = true;
    for (const broker of this.#brokers) broker.suspend();
    this.#logger.warn(
      { event: 'cluster.serving_suspended' },
      'removed from the cluster, rejecting clients until rejoined',
    );
  }
}
