// The log cleaner config, which applies to all logs of a store. Per-log options are in LogConfig.

export interface CleanerConfig {
  /** `log.cleaner.enable`. */
  readonly enabled: boolean;
  /** `log.cleaner.dedupe.buffer.size`: the size of the key map. Each key takes 24 bytes. */
  readonly dedupeBufferBytes: number;
  /** `log.cleaner.io.buffer.load.factor`: the maximum load factor of the key map. */
  readonly dedupeLoadFactor: number;
  /** `log.cleaner.io.max.bytes.per.second`: the read rate limit, covering both passes. */
  readonly ioBytesPerSecond: number;
  /** `log.cleaner.backoff.ms`: how long to sleep when no log needs compaction. */
  readonly backoffMs: number;
}

export const DEFAULT_CLEANER_CONFIG: CleanerConfig = {
  enabled: true,
  dedupeBufferBytes: 128 * 1024 * 1024,
  dedupeLoadFactor: 0.9,
  ioBytesPerSecond: Number.MAX_VALUE,
  backoffMs: 15_000,
};
