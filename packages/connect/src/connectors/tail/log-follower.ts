// Polls all the logs that match a list of patterns.
//
//     poll:   find files ──> detect rotation ──> open new files ──> read one buffer of each ──> store offsets
//
// Invariants:
// - Memory is bounded by one buffer.
// - An offset is stored after its lines, so a crash loses no line.
// - A file that cannot be read is logged once and retried. It does not hold up the other files.

import type { Clock } from '@moldau/runtime';
import { ConnectorFailure } from '../../connector.ts';
import { errorMessage, sleep, asSentence } from '../../sink/patience.ts';
import type { SourceOffsets } from '../../source/source-offsets.ts';
import { FollowedLog, type LogReader, type LogState } from './followed-log.ts';
import { findFiles } from './log-files.ts';

export interface FollowerOptions {
  readonly reader: LogReader;
  readonly offsets: SourceOffsets;
  /** Absolute paths or patterns. */
  readonly patterns: readonly string[];
  /** Files that exist at startup and have no stored offset are read from their end. */
  readonly fromEnd: boolean;
}

export class LogFollower {
  readonly #options: FollowerOptions;
  readonly #logs = new Map<string, FollowedLog>();
  #isFirstPoll = true;
  /** The errors of the previous poll, by path. */
  #errors = new Map<string, string>();

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  /**
   * Polls until the signal is aborted.
   *
   * @throws ConnectorFailure if a line cannot be sent and errors.tolerance is none
   */
  async follow(intervalMs: number, clock: Clock, signal: AbortSignal): Promise<void> {
    try {
      while (!signal.aborted) if (!(await this.poll(signal))) await sleep(clock, intervalMs, signal);
    } finally {
      for (const log of this.#logs.values()) await log.close();
    }
  }

  /** Resolves to true if more lines may be available immediately. @throws ConnectorFailure */
  async poll(signal?: AbortSignal): Promise<boolean> {
    const { reader, offsets, patterns, fromEnd } = this.#options;
    const errors = new Map<string, string>();
    const onError = (path: string, error: unknown): void => {
      if (error instanceof ConnectorFailure) throw error;
      const message = errorMessage(error);
      if (signal?.aborted !== true && message !== this.#errors.get(path))
        reader.log(`${asSentence(message)} The connector will retry.`);
      errors.set(path, message);
    };
    for (const path of await findFiles(reader.files, patterns, onError))
      if (!this.#logs.has(path)) {
        const state = (offsets.get({ filename: path }) ?? {}) as LogState;
        this.#logs.set(path, new FollowedLog(path, reader, state, fromEnd && this.#isFirstPoll));
      }
    this.#isFirstPoll = false;
    const logs = [...this.#logs.values()];
    const forEachLog = async (step: (log: FollowedLog) => Promise<void>): Promise<void> => {
      for (const log of logs)
        if (!errors.has(log.path) && signal?.aborted !== true)
          await step(log).catch((error: unknown) => onError(log.path, error));
    };
    let hasMore = false;
    await forEachLog((log) => log.detectRotation());
    await forEachLog((log) => log.openNewFile(logs));
    await forEachLog(async (log) => {
      if (await log.read()) hasMore = true;
      await this.#storeOffset(log);
    });
    this.#errors = errors;
    return hasMore;
  }

  async #storeOffset(log: FollowedLog): Promise<void> {
    const { path, isFinished } = log;
    const { offsets } = this.#options;
    const state = isFinished ? undefined : log.state;
    if (JSON.stringify(state) !== JSON.stringify(offsets.get({ filename: path })))
      await offsets.set({ filename: path }, state === undefined ? null : { ...state });
    if (isFinished) this.#logs.delete(path);
  }
}
