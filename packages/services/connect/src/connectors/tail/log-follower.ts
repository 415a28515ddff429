// Follows log files across rotation. LogFollower polls all the logs that match a list of patterns.
//
//     poll:   find files ──> detect rotation ──> open new files ──> commit one buffer of each
//
// FollowedLog follows one log, which is identified by its path. A log consists of the file that is currently
// at the path, and of earlier files that might have unread lines.
//
//     path ──> current   the file at the path, read whenever it grows
//              rotated   files that were at the path; a program might still write to them
//
// Rotation changes and reuses file names and inode numbers. A file is therefore identified by its mark, which
// is a hash of the bytes just before the read position:
//
//     access.log     ......................|mark|<── position
//     access.log.1   same mark: the same file, renamed or copied
//                    different mark, or too short: a different file
//
// After a rename, this module still has the file open. After a copy and truncation, or a restart, it searches
// the rotated files for the mark. A file that came and went while the source was stopped has no mark. It is
// recognized by its name, and by a modification time after that of all rotated files that were accounted for.
//
// Invariants:
// - Memory is bounded by one buffer.
// - Lines and their offset are committed together, so a crash neither loses nor repeats a line.
// - If a file cannot be read, the error is logged once and the file is retried. It does not block the other
//   files.
// - A position advances only after its lines are committed. A follower is not used after a failed commit.
// - A line is never split into several records.

import { createHash } from 'node:crypto';
import type { Logger } from '@moldau/client';
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { ConnectorFailure, RetriableError } from '../../api/connector.ts';
import type { SourceTransactions } from '../../api/source-api.ts';
import { errorMessage } from '../../toolkit/retry.ts';
import { findFiles, type LogFile, type LogFiles } from './log-files.ts';
import { findRotatedFiles, isRotatedName, MARK_BYTES, openRotatedFile } from './rotated-files.ts';

export interface LogPosition {
  /** The read position, in bytes. */
  readonly position: number;
  /**
   * The hash that identifies the file. Undefined if the position was stored by Kafka Connect's file source.
   * Such a position applies to whichever file is at the path.
   */
  readonly mark?: string | undefined;
  /** True if the position is inside a line whose remainder must be discarded. */
  readonly midLine?: true | undefined;
}

/**
 * The source offset of a log. The top-level fields describe the file at the path, and are absent if there is
 * no such file. `rotated` has the positions in the rotated files.
 */
export interface LogState extends Partial<LogPosition> {
  readonly rotated?: readonly LogPosition[];
  /** Rotated files up to this modification time are read, are in `rotated`, or precede the first start. */
  readonly rotatedUntilMs?: number | undefined;
}

export interface LogReader {
  readonly files: LogFiles;
  /** Monotonic time, in milliseconds. */
  readonly now: () => number;
  /** The read buffer. Its size limits the length of a line. */
  readonly buffer: Uint8Array;
  /**
   * Commits complete lines with the log's state after them. Resolves to false, and commits nothing, if the
   * brokers have rejected one of several lines.
   */
  readonly store: (path: string, lines: Uint8Array, state: LogState) => Promise<boolean>;
  /**
   * Receives the start of a line that does not fit in the buffer. The line is skipped, unless this function
   * throws.
   */
  readonly rejectLongLine: (path: string, start: Uint8Array) => void;
  readonly logger: Logger;
}

/** How long a rotated file is still polled after it last grew, in case a program is still writing to it. */
const ROTATED_IDLE_TIMEOUT_MS = 30_000;
/** One buffer can hold a million empty lines, and a record takes far more memory than its line. */
const MAX_LINES = 10_000;
const NEWLINE = 10;

export interface FollowerOptions {
  readonly reader: LogReader;
  readonly transactions: Pick<SourceTransactions, 'get' | 'run'>;
  /** Absolute paths or patterns. */
  readonly patterns: readonly string[];
  /** Whether files that exist at startup and have no stored offset are read from their end. */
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

  /** An error of the previous poll, if any. */
  get lastError(): string | undefined {
    const [first] = this.#errors;
    return first && `Cannot follow ${first[0]}: ${first[1]}`;
  }

  /**
   * Polls until the signal is aborted.
   *
   * @throws ConnectorFailure if a line cannot be sent and errors.tolerance is none, or RetriableError
   */
  async follow(intervalMs: number, clock: Clock, signal: AbortSignal, onPolled: () => void): Promise<void> {
    try {
      while (!signal.aborted) {
        const hasMore = await this.poll(signal);
        onPolled();
        if (!hasMore) await sleep(clock, intervalMs, signal);
      }
    } finally {
      for (const log of this.#logs.values()) await log.close();
    }
  }

  /**
   * Polls all logs once. Resolves to true if more lines might be available immediately.
   *
   * @throws ConnectorFailure if a line cannot be sent and errors.tolerance is none, or RetriableError
   */
  async poll(signal?: AbortSignal): Promise<boolean> {
    const { reader, transactions, patterns, fromEnd } = this.#options;
    const errors = new Map<string, string>();
    const onError = (path: string, error: unknown): void => {
      if (error instanceof ConnectorFailure || error instanceof RetriableError) throw error;
      const message = errorMessage(error);
      if (signal?.aborted !== true && message !== this.#errors.get(path))
        reader.logger.info(
          { event: 'tail.retrying', path, reason: message },
          'following the file failed, will retry',
        );
      errors.set(path, message);
    };
    for (const path of await findFiles(reader.files, patterns, onError))
      if (!this.#logs.has(path)) {
        const state = (transactions.get({ filename: path }) ?? {}) as LogState;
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
    await forEachLog((log) => log.findMissedFiles(logs));
    // A rotation can move a file from one log to another, so their offsets change together.
    await this.#storeOffsets(logs);
    await forEachLog(async (log) => {
      if (await log.read(logs)) hasMore = true;
    });
    await this.#storeOffsets(logs);
    for (const { path, isFinished } of logs) if (isFinished) this.#logs.delete(path);
    this.#errors = errors;
    return hasMore;
  }

  async #storeOffsets(logs: readonly FollowedLog[]): Promise<void> {
    const { transactions } = this.#options;
    const changed = logs
      .map(({ path, state, isFinished }) => [{ filename: path }, isFinished ? null : { ...state }] as const)
      .filter(([key, offset]) => JSON.stringify(offset) !== JSON.stringify(transactions.get(key) ?? null));
    if (changed.length > 0)
      await transactions.run((tx) => changed.forEach(([key, offset]) => tx.setOffset(key, offset)));
  }
}

interface TrackedFile extends LogPosition {
  readonly file: LogFile | undefined;
  /** The monotonic time at which the file last had new lines. */
  readonly grewAt: number;
}

export class FollowedLog {
  readonly path: string;
  readonly #reader: LogReader;
  #skipsExistingLines: boolean;
  #current: TrackedFile | undefined;
  #rotated: readonly TrackedFile[];
  #rotatedUntilMs: number | undefined;
  /** True after a start or a rotation, until the rotated files have been listed. */
  #canHaveMissed = true;
  /** Halved whenever the brokers reject a line, until that line is alone. */
  #maxLines = MAX_LINES;

  /**
   * @param fromEnd whether to skip the file's existing lines. It is ignored if `state` has a stored position.
   */
  constructor(path: string, reader: LogReader, state: LogState, fromEnd: boolean) {
    this.path = path;
    this.#reader = reader;
    const { position, mark, midLine, rotated } = state;
    this.#skipsExistingLines = fromEnd && position === undefined && rotated === undefined;
    const track = (logPosition: LogPosition): TrackedFile => ({
      ...logPosition,
      file: undefined,
      grewAt: reader.now(),
    });
    this.#current = position === undefined ? undefined : track({ position, mark, midLine });
    this.#rotated = (rotated ?? []).map(track);
    this.#rotatedUntilMs = state.rotatedUntilMs;
  }

  get state(): LogState {
    return this.#describe((tracked) => tracked);
  }

  #describe(update: (tracked: TrackedFile) => LogPosition): LogState {
    return {
      ...(this.#current === undefined ? {} : toLogPosition(update(this.#current))),
      ...(this.#rotated.length === 0 ? {} : { rotated: this.#rotated.map(update).map(toLogPosition) }),
      rotatedUntilMs: this.#rotatedUntilMs,
    };
  }

  /** True if the log has neither a current file nor any rotated files left to read. */
  get isFinished(): boolean {
    return this.#current === undefined && this.#rotated.length === 0;
  }

  /** Step 1 of a poll: checks whether the file at the path is still the one that was being read. */
  async detectRotation(): Promise<void> {
    const current = this.#current;
    if (current === undefined) return;
    const atPath = await this.#openIf(this.#reader.files.open(this.path), async (file) => {
      // Every file has the mark of an empty one. But the file that is open cannot be shorter than itself.
      const isLonger = current.file !== undefined && (await file.size()) > (await current.file.size());
      return !isLonger && (await hasSameMark(file, current));
    });
    if (atPath === undefined) {
      this.#current = undefined;
      this.#canHaveMissed = true;
      this.#rotated = [...this.#rotated, { ...current, grewAt: this.#reader.now() }];
    } else if (current.file === undefined) this.#current = { ...current, file: atPath };
    else await atPath.close();
  }

  /**
   * Step 2: opens a file that has appeared at the path. If one of `logs` already tracks that file as a
   * rotated file, reading resumes at the tracked position.
   */
  async openNewFile(logs: readonly FollowedLog[]): Promise<void> {
    if (this.#current !== undefined) return;
    const file = await this.#reader.files.open(this.path);
    if (file === undefined) return;
    try {
      this.#current = { ...(await this.#startPosition(file, logs)), file, grewAt: this.#reader.now() };
      this.#skipsExistingLines = false;
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** Step 3: tracks the files that were rotated before they could be opened at the path. */
  async findMissedFiles(logs: readonly FollowedLog[]): Promise<void> {
    if (this.#canHaveMissed && !this.isFinished) await this.#scanRotated(logs);
    this.#canHaveMissed = false;
  }

  /** Step 4: reads one buffer from each file. Resolves to true if more lines may be available. */
  async read(logs: readonly FollowedLog[]): Promise<boolean> {
    let hasMore = false;
    for (const tracked of this.#rotated) {
      const found = await this.#locate(tracked);
      this.#replaceRotated(tracked, found);
      if (found === undefined) continue;
      const isIdle = this.#reader.now() - found.grewAt >= ROTATED_IDLE_TIMEOUT_MS;
      const { next, isPartial } = await this.#readLines(found, isIdle);
      hasMore ||= isPartial;
      const isDone = isIdle && next === found && !isPartial;
      // The last writes have changed the file's time. Without its mark, it would count as missed.
      for (const log of isDone ? logs : [])
        if (log === this || isRotatedName(this.path, log.path)) await log.#scanRotated(logs);
      this.#replaceRotated(found, isDone ? undefined : next);
      if (isDone) await found.file?.close();
    }
    if (this.#current === undefined) return hasMore;
    const { next, isPartial } = await this.#readLines(this.#current, false);
    this.#current = next;
    return hasMore || isPartial;
  }

  async close(): Promise<void> {
    for (const tracked of [...this.#rotated, this.#current]) await tracked?.file?.close();
  }

  async #startPosition(file: LogFile, logs: readonly FollowedLog[]): Promise<LogPosition> {
    for (const log of logs)
      for (const tracked of log.#rotated)
        if (isIdentifiable(tracked) && (await hasSameMark(file, tracked))) {
          log.#replaceRotated(tracked, undefined);
          await tracked.file?.close();
          return tracked;
        }
    const position = this.#skipsExistingLines ? await file.size() : 0;
    const last = Uint8Array.of(NEWLINE);
    if (position > 0) await file.read(last, position - 1);
    return { position, mark: await markAt(file, position), midLine: last[0] !== NEWLINE || undefined };
  }

  #replaceRotated(old: TrackedFile, next: TrackedFile | undefined): void {
    this.#rotated = this.#rotated.flatMap((item) => (item === old ? (next ?? []) : item));
  }

  /**
   * Finds a rotated file, which might have been renamed or copied, and returns it with an open handle.
   * Returns undefined if the file cannot be found.
   */
  async #locate(tracked: TrackedFile): Promise<TrackedFile | undefined> {
    if (tracked.file !== undefined && (await hasSameMark(tracked.file, tracked))) return tracked;
    const file = isIdentifiable(tracked) ? await this.#findCopy(tracked) : undefined;
    await tracked.file?.close();
    if (file !== undefined) return { ...tracked, file };
    if (tracked.position > 0)
      this.#reader.logger.warn(
        { event: 'tail.rotated_file_missing', path: this.path, position: tracked.position },
        'rotated file not found, any lines after this byte position were not read',
      );
    return undefined;
  }

  async #findCopy(logPosition: LogPosition): Promise<LogFile | undefined> {
    const { files } = this.#reader;
    for (const { path } of await findRotatedFiles(files, await files.realPath(this.path))) {
      // A damaged old file must not hide the copy.
      const matches = (file: LogFile) => hasSameMark(file, logPosition).catch(ignoreIfDamaged);
      const file = await this.#openIf(openRotatedFile(files, path), matches);
      if (file !== undefined) return file;
    }
    return undefined;
  }

  /** Adds the missed files to `#rotated`, and advances `#rotatedUntilMs` over the others. */
  async #scanRotated(logs: readonly FollowedLog[]): Promise<void> {
    const { files, now } = this.#reader;
    const untilMs = this.#rotatedUntilMs;
    const real = await files.realPath(this.path);
    // Another log can have a subdirectory. It counts as this log's only if one of its files has a known mark.
    const directories = new Set([real.slice(0, real.lastIndexOf('/'))]);
    const found: { file: LogFile; directory: string; path: string }[] = [];
    try {
      for (const { directory, path, isCertain } of await findRotatedFiles(files, real)) {
        // Old files can belong to another user. #locate() reports an error for a file that is needed.
        const file = isCertain ? await openRotatedFile(files, path).catch(() => undefined) : undefined;
        if (file === undefined) continue;
        found.push({ file, directory, path });
        if (untilMs !== undefined && !directories.has(directory) && (await this.#hasMarkOf(file)))
          directories.add(directory);
        // A log can have more rotated files than the process may open.
        if (untilMs === undefined || file.modifiedMs <= untilMs) await file.close();
      }
      found.sort((a, b) => a.file.modifiedMs - b.file.modifiedMs);
      let nextUntilMs = untilMs ?? 0;
      let hasUnread = false;
      for (const { file, directory, path } of found) {
        const isNew = untilMs !== undefined && file.modifiedMs > untilMs && directories.has(directory);
        if (isNew && !(await FollowedLog.#isAccountedFor(file, path, logs))) {
          // A restart must find such a file again, until a line of it has given it a mark.
          hasUnread = true;
          if (!(await this.#isOpenAsUnread(file)))
            this.#rotated = [
              ...this.#rotated,
              { position: 0, mark: await markAt(file, 0), file, grewAt: now() },
            ];
        }
        if (!hasUnread) nextUntilMs = Math.max(nextUntilMs, file.modifiedMs);
      }
      this.#rotatedUntilMs = nextUntilMs;
    } finally {
      for (const { file } of found) {
        const isOpen = untilMs !== undefined && file.modifiedMs > untilMs;
        if (isOpen && !this.#rotated.some((tracked) => tracked.file === file)) await file.close();
      }
    }
  }

  static async #isAccountedFor(file: LogFile, path: string, logs: readonly FollowedLog[]): Promise<boolean> {
    if (logs.some((log) => log.path === path) || (await readHead(file)).length === 0) return true;
    for (const log of logs) if (await log.#hasMarkOf(file)) return true;
    return false;
  }

  async #hasMarkOf(file: LogFile): Promise<boolean> {
    for (const tracked of [...this.#rotated, this.#current])
      if (tracked !== undefined && isIdentifiable(tracked))
        if (await hasSameMark(file, tracked).catch(ignoreIfDamaged)) return true;
    return false;
  }

  /** Whether the file, or its original, is tracked but has no mark yet. */
  async #isOpenAsUnread(file: LogFile): Promise<boolean> {
    const head = await readHead(file);
    for (const tracked of [...this.#rotated, this.#current])
      if (tracked?.position === 0 && tracked.file !== undefined)
        if ((await readHead(tracked.file)).subarray(0, head.length).equals(head)) return true;
    return false;
  }

  async #openIf(
    opening: Promise<LogFile | undefined>,
    matches: (file: LogFile) => Promise<boolean>,
  ): Promise<LogFile | undefined> {
    const file = await opening;
    let isMatch = false;
    try {
      isMatch = file !== undefined && (await matches(file));
    } finally {
      if (!isMatch) await file?.close();
    }
    return isMatch ? file : undefined;
  }

  /**
   * Reads up to one buffer from a file, and stores the complete lines.
   *
   * @param isFinal whether the file has stopped growing, so that a last line without a newline counts as
   *   complete
   */
  async #readLines(
    tracked: TrackedFile,
    isFinal: boolean,
  ): Promise<{ next: TrackedFile; isPartial: boolean }> {
    const { buffer, store, rejectLongLine, now } = this.#reader;
    const file = tracked.file!;
    const bytes = buffer.subarray(0, await file.read(buffer, tracked.position));
    const isBufferFull = bytes.length === buffer.length;
    let linesEnd = 0;
    let lines = 0;
    for (let at; lines < this.#maxLines && (at = bytes.indexOf(NEWLINE, linesEnd)) >= 0; lines++)
      linesEnd = at + 1;
    const midLine = linesEnd === 0 && (isBufferFull || tracked.midLine === true);
    const end = midLine || (linesEnd === 0 && isFinal) ? bytes.length : linesEnd;
    if (end === 0) return { next: tracked, isPartial: false };
    const position = tracked.position + end;
    const mark = await markAt(file, position);
    const next = { position, mark, midLine: midLine || undefined, file, grewAt: now() };
    const isPartial = isBufferFull || lines === this.#maxLines;
    if (midLine && tracked.midLine !== true) rejectLongLine(this.path, bytes);
    const start = tracked.midLine === true ? bytes.indexOf(NEWLINE) + 1 : 0;
    if (midLine || start >= end) return { next, isPartial };
    const state = this.#describe((each) => (each === tracked ? next : each));
    const isStored = await store(this.path, bytes.subarray(start, end), state);
    this.#maxLines = isStored ? Math.min(MAX_LINES, 2 * this.#maxLines) : Math.ceil(lines / 2);
    return isStored ? { next, isPartial } : { next: tracked, isPartial: true };
  }
}

function toLogPosition({ position, mark, midLine }: LogPosition): LogPosition {
  return { position, mark, midLine };
}

function isIdentifiable({ position, mark }: LogPosition): boolean {
  return position > 0 && mark !== undefined;
}

/** Returns the file's mark at `position`, or an empty string if the file ends before that position. */
async function markAt(file: LogFile, position: number): Promise<string> {
  const bytes = new Uint8Array(Math.min(position, MARK_BYTES));
  const length = bytes.length === 0 ? 0 : await file.read(bytes, position - bytes.length);
  return length < bytes.length ? '' : createHash('sha256').update(bytes).digest('base64url').slice(0, 16);
}

/** A file that cannot be decompressed counts as empty. */
async function readHead(file: LogFile): Promise<Buffer> {
  const head = Buffer.alloc(MARK_BYTES);
  return head.subarray(0, Number(await file.read(head, 0).catch(ignoreIfDamaged)));
}

function ignoreIfDamaged(error: NodeJS.ErrnoException): false {
  if (error.code !== 'Z_DATA_ERROR') throw error;
  return false;
}

async function hasSameMark(file: LogFile, { position, mark }: LogPosition): Promise<boolean> {
  const actual = await markAt(file, position);
  return mark === undefined ? actual !== '' : actual === mark;
}
