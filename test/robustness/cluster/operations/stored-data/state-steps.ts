// The steps by which a fixture gets one kind of state, and by which a later build checks it.
import type { FixtureBroker } from './fixture-broker.ts';

export type Storage = 'directory' | 'cluster' | 'backup';

export interface StoredState {
  /** Default: all fixtures have the state. */
  readonly onlyIn?: readonly Storage[];
  /** Runs before a clean restart, which writes a checkpoint. */
  write(broker: FixtureBroker): Promise<void>;
  /** Runs after that restart and before SIGKILL, so its records are in the WAL or in the journal. */
  writeLast?(broker: FixtureBroker): Promise<void>;
  /** Runs directly before SIGKILL, after the last point that a backup is sure to have. */
  interrupt?(broker: FixtureBroker): Promise<void>;
  /** Runs after SIGKILL. It copies the state of another server into `broker.external`. */
  save?(broker: FixtureBroker): Promise<void>;
  /** Checks that the state is there, and that writing continues from it. */
  check(broker: FixtureBroker, storage: Storage): Promise<void>;
}
