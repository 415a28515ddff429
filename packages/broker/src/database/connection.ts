// The interface of a single database connection.
import type { Queries } from './database.ts';

export interface Connection extends Queries {
  /** True once the connection is closed or has failed. */
  readonly ended: boolean;
  /**
   * Commits the current transaction.
   * @throws DatabaseError `REFUSED` if one of its statements had failed, so that it was rolled back
   */
  commit(): Promise<void>;
  /** Registers a callback that runs once when the connection fails or is closed. */
  onEnded(callback: () => void): void;
  onNotification(callback: () => void): void;
  /** In-flight statements complete first if the connection still works. */
  close(): void;
}

/**
 * @param ordered if true, statements are pipelined
 * @throws DatabaseError
 */
export type Connect = (ordered: boolean) => Promise<Connection>;
