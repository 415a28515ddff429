// What the log store of the local engine needs from its process.
import type { Clock, Disk } from '@moldau/runtime';
import type { CleanerConfig } from '../compaction/compactor.ts';
import type { LogError, StorageLogger } from '../partition-log.ts';
import type { LocalLogConfig } from './config.ts';
import type { SpaceReserve } from './space-reserve.ts';

export interface LocalLogOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  /** The store's directory. Created if missing. */
  readonly directory: string;
  readonly config?: Partial<LocalLogConfig>;
  /** Returns the log cleaner config. Called on each use, so changes take effect immediately. */
  readonly cleaner?: () => Partial<CleanerConfig>;
  /** The reserve in `directory`, if the caller also uses it. By default, the store opens the reserve. */
  readonly reserve?: SpaceReserve;
  /** Topics that can still be written on a full disk, as long as the space reserve lasts. */
  readonly essentialTopics?: ReadonlySet<string>;
  readonly logger?: StorageLogger;
  /** Called once if a write or fsync fails. The broker must stop and recover by restarting. */
  readonly onFatal: (reason: LogError) => void;
}
