// Connects to the one server of a URL that accepts writes.
//
// The first search follows the order of the URL. Later ones start with the last primary. A failed machine is
// silent until the connect timeout, so they do not wait for it: while any attempt is pending, the other
// servers are tried every 500 ms. One of them may be promoted in that time.
//
// Invariants:
// - While the last primary responds promptly, no other server is contacted.
// - Concurrent searches share those retries, so that a slow process does not drown in handshakes.
// - A search fails as soon as every server has failed once.
// - Every connection but the returned one is closed.
import type { Clock, Timer } from '@moldau/runtime';
import { DatabaseError } from './database.ts';

const RETRY_MS = 500;

interface Search<Server> {
  readonly pending: ReadonlySet<Server>;
  attempt(server: Server): void;
}

export class PrimaryFinder<Server extends { readonly name: string }> {
  readonly #clock: Clock;
  readonly #servers: readonly Server[];
  readonly #searches = new Set<Search<Server>>();
  #lastPrimary: Server | undefined;

  constructor(clock: Clock, servers: readonly Server[]) {
    this.#clock = clock;
    this.#servers = servers;
  }

  /**
   * @param connectTo rejects with a DatabaseError unless the server is a primary
   * @throws DatabaseError
   */
  connect<Connection extends { close(): void }>(
    connectTo: (server: Server) => Promise<Connection>,
  ): Promise<Connection> {
    const servers = this.#servers;
    const { promise, resolve, reject } = Promise.withResolvers<Connection>();
    const pending = new Set<Server>();
    const failures = new Map<Server, DatabaseError>();
    let timer: Timer | undefined;
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
      timer?.cancel();
      this.#searches.delete(search);
    };
    const attempt = (server: Server): void => {
      pending.add(server);
      connectTo(server).then(
        (connection) => {
          if (isSettled) return connection.close();
          settle();
          this.#lastPrimary = server;
          resolve(connection);
          for (const other of this.#searches) if (!other.pending.has(server)) other.attempt(server);
        },
        (error: DatabaseError) => {
          if (isSettled) return;
          pending.delete(server);
          failures.set(server, error);
          const untried = servers.find((each) => !failures.has(each) && !pending.has(each));
          if (untried !== undefined) attempt(untried);
          else if (failures.size === servers.length) {
            settle();
            reject(combineErrors(servers.map((each) => failures.get(each)!)));
          }
        },
      );
    };
    const search = { pending, attempt };
    this.#searches.add(search);
    const retryLater = (): void => {
      timer = this.#clock.setTimer(RETRY_MS, () => {
        for (const server of servers)
          if (!this.#searches.values().some((each) => each.pending.has(server))) attempt(server);
        retryLater();
      });
    };
    if (this.#lastPrimary !== undefined && servers.length > 1) retryLater();
    attempt(this.#lastPrimary ?? servers[0]!);
    return promise;
  }

  /**
   * Checks that no former primary is running beside its successor. A process that starts cannot tell which of
   * the two the other brokers use.
   * @param identify resolves to the instance of a primary. Several addresses can lead to the same one.
   * @throws DatabaseError
   */
  async requireOne(identify: (server: Server) => Promise<string>): Promise<void> {
    if (this.#servers.length === 1) return;
    const instances = await Promise.all(this.#servers.map((each) => identify(each).catch(() => undefined)));
    const primaries = this.#servers.filter((_, index) => instances[index] !== undefined);
    if (new Set(instances.filter((instance) => instance !== undefined)).size > 1)
      throw new DatabaseError(
        'UNAVAILABLE',
        `Several servers of the PostgreSQL URL accept writes: ${primaries.map(({ name }) => name).join(', ')}. ` +
          'Stop the former primary, or make it a standby.',
      );
  }
}

function combineErrors(errors: readonly DatabaseError[]): DatabaseError {
  if (errors.length === 1) return errors[0]!;
  const message = errors.map((error) => error.message).join('; ');
  return new DatabaseError('UNAVAILABLE', message, { cause: errors[0] });
}
