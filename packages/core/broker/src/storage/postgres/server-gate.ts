// Keeps a process from using a PostgreSQL server that it has not checked. A promoted standby can lack
// commits, and a statement that ran on it before the check could reuse the offsets of acknowledged records.
//
//   connect --> the admitted instance? -- yes --> the connection is used
//                       | no                           ^
//                       +--> admit(connection) --------+--> it throws: the connection fails
//
// An instance is one run of a server. A restart, a promoted standby and a copy are all new instances.
//
// Invariants:
// - One admission runs at a time, and no other statement reaches an instance before its admission.
// - After `leaveFormer`, no response of an earlier instance reaches a caller.
// - After `rejectWaiting`, no statement runs that was issued before.
import { Mutex } from '@moldau/primitives';
import { DatabaseError, type Queries } from './database.ts';

/** An SQL expression that identifies the server instance by its start time, in microseconds. */
export const INSTANCE = `extract(epoch from pg_postmaster_start_time())::text`;

export interface Admission {
  /**
   * Call it before comparing the server with what earlier servers have confirmed.
   * @returns true if the former instance has closed its connections. Otherwise it may still be running.
   */
  leaveFormer(): boolean;
  /** Call it after discarding state in memory, from which waiting statements may have been built. */
  rejectWaiting(): void;
}

/**
 * Checks a new server instance.
 * @throws DatabaseError, or any other error if the process must not use the server
 */
export type Admit = (connection: Queries, admission: Admission) => Promise<void>;

export interface GatedConnection extends Queries {
  readonly isDestroyed: boolean;
  onEnded(callback: () => void): void;
  /** Closes the connection, and fails its statements in flight. A timeout does that too. */
  destroy(): void;
}

export class ServerGate {
  readonly #mutex = new Mutex();
  /** The instance of each open connection. */
  readonly #connections = new Map<GatedConnection, string>();
  #admit: Admit | undefined;
  #admitted: string | undefined;
  #rejections = 0;
  /** True if a connection was destroyed since the last one passed. */
  #hasGivenUp = false;

  /** Starts checking new instances. Until then, every connection passes. */
  start(admitted: string, admit: Admit): void {
    this.#admit = admit;
    this.#admitted = admitted;
    this.#closeAllBut(admitted);
  }

  /**
   * Resolves once the new connection may be used.
   * @throws the error of `Admit`
   */
  async pass(connection: GatedConnection, instance: string): Promise<void> {
    await this.#mutex.run(async () => {
      if (this.#admit !== undefined && instance !== this.#admitted) {
        await this.#admit(connection, {
          leaveFormer: () => {
            this.#admitted = undefined;
            this.#closeAllBut(instance);
            return !this.#hasGivenUp;
          },
          rejectWaiting: () => void (this.#rejections += 1),
        });
        this.#admitted = instance;
      }
      this.#connections.set(connection, instance);
      this.#hasGivenUp = false;
      connection.onEnded(() => {
        this.#connections.delete(connection);
        this.#hasGivenUp ||= connection.isDestroyed;
      });
    });
  }

  /**
   * Call this before waiting for a connection, and call the result once there is one.
   * @returns a function that throws a DatabaseError if `rejectWaiting` was called in between
   */
  beginWaiting(): () => void {
    const rejections = this.#rejections;
    return () => {
      if (rejections !== this.#rejections)
        throw new DatabaseError('UNAVAILABLE', 'PostgreSQL has failed over while the statement was waiting.');
    };
  }

  #closeAllBut(instance: string): void {
    for (const [connection, other] of this.#connections) if (other !== instance) connection.destroy();
  }
}
