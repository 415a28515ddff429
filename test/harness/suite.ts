// The harness of every suite program. It owns the flags, `--help`, the seed, scratch directories, signals,
// skips, the exit status and the JSON report.
//
//   const suite = new Suite('example', { only: flag.choices('the cases', NAMES), seed: flag.seed() });
//   await suite.run(async () => {
//     for (const name of suite.flags.only) await suite.test(name, () => check(name), { only: name });
//   });
//
// If MOLDAU_SUITE_REPORT holds a path, the harness writes a SuiteReport there.
//
// Invariants:
// - The exit status is 0 only if the suite ran to its end, has a case, and has no failed case. It is 2 for
//   invalid flags, and 1 otherwise.
// - A missing tool skips a case, but fails it with CI=true.
// - A failed case is `timedOut` only if it has thrown a timeout (see `isTimeout`), and has no violation.
// - The last line on stdout is "N passed, M failed, K skipped".
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { inspect } from 'node:util';
import { isTimeout } from '@moldau/runtime/test-support/timeout-error';
import { describeFlags, type Flags, type FlagValues, parseFlags, splitFlags, UsageError } from './flags.ts';
import { isSkippable } from './missing-tool.ts';

const MAX_DETAIL_CHARS = 8000;
const MAX_VIOLATIONS = 20;
const MAX_VIOLATION_CHARS = 1500;
/** After a signal, the process exits even if the cleanup has not finished within this time. */
const CLEANUP_TIMEOUT_MS = 20_000;
const LABELS = { passed: 'ok', failed: 'FAILED', skipped: 'skip' } as const;

export class Suite<F extends Flags = Flags> {
  readonly flags: FlagValues<F>;
  /** Disposed when the suite ends, and after SIGINT, SIGTERM or SIGHUP. */
  readonly cleanup = new AsyncDisposableStack();
  readonly #name: string;
  readonly #given: Replay;
  readonly #seed: { readonly seed?: number };
  readonly #cases: CaseResult[] = [];
  readonly #directories: { readonly path: string; readonly keepOnFailure: boolean }[] = [];
  readonly #reportPath = process.env['MOLDAU_SUITE_REPORT'];

  /** Parses the command line. Exits for `--help` and for invalid flags. */
  constructor(name: string, flags: F) {
    this.#name = name;
    const args = process.argv.slice(2);
    if (args.includes('--help')) {
      print(`usage: npm run suite -- ${name} [FLAG...]\n\n${describeFlags(flags)}`.trimEnd());
      process.exit(0);
    }
    try {
      this.flags = parseFlags(flags, args);
    } catch (error) {
      this.rejectFlags((error as UsageError).message);
    }
    const { seed } = this.flags as { readonly seed?: unknown };
    this.#seed = typeof seed === 'number' ? { seed } : {};
    this.#given = { ...splitFlags(flags, args), ...this.#seed };
    // A suite that this one starts must not overwrite the report.
    delete process.env['MOLDAU_SUITE_REPORT'];
  }

  /** Prints the message and exits with status 2. */
  rejectFlags(message: string): never {
    process.stderr.write(`${message}\nRun "npm run suite -- ${this.#name} --help" for the flags.\n`);
    return process.exit(2);
  }

  /** Runs the suite and exits. An error that `main` throws counts as one more case. */
  async run(main: () => Promise<unknown>): Promise<never> {
    if (this.#seed.seed !== undefined) print(`${this.#name}: seed ${this.#seed.seed}`);
    let earlyExit: string | undefined = 'the process exited before the suite had finished';
    let signal: string | undefined;
    const finish = (): void => this.#finish(signal ?? earlyExit, signal !== undefined);
    const exit = (): never => {
      // Other exit listeners stop the processes that use the scratch directories, so this one runs last.
      process.off('exit', finish).once('exit', finish);
      // An explicit exit also ends a suite that has leaked a connection.
      return process.exit();
    };
    let disposal: Promise<void> | undefined;
    const dispose = (): Promise<void> =>
      (disposal ??= this.cleanup.disposeAsync().catch((error) => this.#recordError('cleanup', error)));
    process.once('exit', finish);
    process.on('uncaughtExceptionMonitor', (error) => (earlyExit &&= describeError(error)));
    for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'])
      process.removeAllListeners(name).on(name, () => {
        signal = `interrupted by ${name}`;
        setTimeout(exit, CLEANUP_TIMEOUT_MS);
        void dispose().then(exit);
      });
    let usageError: string | undefined;
    try {
      await main();
      if (this.#cases.length === 0) usageError = 'The flags select no case.';
    } catch (error) {
      if (error instanceof UsageError) usageError = error.message;
      else this.#recordError(this.#name, error);
    }
    await dispose();
    if (usageError !== undefined) {
      process.off('exit', finish).once('exit', () => this.#removeDirectories(false));
      this.rejectFlags(usageError);
    }
    earlyExit = undefined;
    await new Promise((resolve) => process.stdout.write('', resolve));
    return exit();
  }

  /**
   * Runs one case, which fails if it throws or returns violations. Resolves to whether it has passed.
   * @param replay the flags that select this case
   */
  async test(
    name: string,
    run: () => Promise<Verdict | { readonly skipped: string } | string | void>,
    replay: Replay = {},
  ): Promise<boolean> {
    const startedAt = performance.now();
    const common = () => ({ ms: performance.now() - startedAt, replay });
    try {
      const result = await run();
      const verdict = typeof result === 'object' ? result : { summary: result ?? '', violations: [] };
      if (!('skipped' in verdict)) return this.check(name, verdict, common());
      this.record(name, 'skipped', { ...common(), detail: verdict.skipped });
    } catch (error) {
      this.#recordError(name, error, common());
    }
    return false;
  }

  /** Starts what several cases need. If that throws, records one case and resolves to undefined. */
  async setUp<T>(name: string, start: () => Promise<T>, replay: Replay = {}): Promise<T | undefined> {
    try {
      return await start();
    } catch (error) {
      this.#recordError(name, error, { replay });
      return undefined;
    }
  }

  /** Records a case that has already run, and that fails if it has violations. Returns whether it passed. */
  check(name: string, { summary = '', violations }: Verdict, options: CaseOptions = {}): boolean {
    const lines = violations.slice(0, MAX_VIOLATIONS).map((text) => text.slice(0, MAX_VIOLATION_CHARS));
    if (violations.length > lines.length) lines.unshift(`${violations.length} violations, including:`);
    const detail = [summary, ...lines].join('\n').trim();
    this.record(name, violations.length === 0 ? 'passed' : 'failed', { ...options, detail });
    return violations.length === 0;
  }

  /** Records and prints the result of a case that has already run. */
  record(
    name: string,
    status: Status,
    options: CaseOptions & Pick<CaseResult, 'detail' | 'timedOut'> = {},
  ): void {
    const { ms = 0, quiet = false, timedOut } = options;
    const detail = options.detail?.slice(0, MAX_DETAIL_CHARS) ?? '';
    const replay = this.#replayCommand(options.replay);
    this.#cases.push({
      name,
      status,
      ms: Math.round(ms),
      replay,
      ...(detail !== '' && { detail }),
      ...(timedOut && { timedOut }),
    });
    const title = `${LABELS[status].padEnd(6)} ${(ms / 1000).toFixed(1).padStart(6)} s  ${name}`;
    const text = (detail === '' ? title : `${title}: ${detail}`).replaceAll('\n', '\n    ');
    if (status === 'failed') print(`${text}\n    replay: ${replay}`);
    else if (!quiet) print(text);
  }

  /** Creates a directory that is deleted at exit. With `keepOnFailure`, a failed suite prints its path. */
  scratchDirectory({ keepOnFailure = false } = {}): string {
    const path = mkdtempSync(join(tmpdir(), `moldau-${this.#name}-`));
    this.#directories.push({ path, keepOnFailure });
    return path;
  }

  #recordError(name: string, error: unknown, options: CaseOptions = {}): void {
    if (isSkippable(error)) this.record(name, 'skipped', { ...options, detail: (error as Error).message });
    else
      this.record(name, 'failed', {
        ...options,
        detail: describeError(error),
        ...(isTimeout(error) && { timedOut: true }),
      });
  }

  #replayCommand(replay: Replay = {}): string {
    const args = Object.entries({ ...this.#given, ...replay }).flatMap(([name, values]) =>
      [values ?? []].flat().flatMap((value) => {
        if (typeof value === 'boolean') return value ? `--${name}` : [];
        const text = quote(String(value));
        return String(value).startsWith('-') ? `--${name}=${text}` : `--${name} ${text}`;
      }),
    );
    return ['npm run suite --', this.#name, ...args].join(' ');
  }

  #finish(earlyExit: string | undefined, interrupted: boolean): void {
    if (earlyExit !== undefined) this.record(this.#name, 'failed', { detail: earlyExit });
    const count = (status: Status): number => this.#cases.filter((each) => each.status === status).length;
    const failed = count('failed');
    // Other code may have reported a failure through the exit code.
    if (failed > 0 || (process.exitCode ?? 0) !== 0) process.exitCode = 1;
    if (this.#reportPath) {
      const report: SuiteReport = { suite: this.#name, ...this.#seed, cases: this.#cases };
      mkdirSync(dirname(this.#reportPath), { recursive: true });
      writeFileSync(this.#reportPath, JSON.stringify(report));
    }
    this.#removeDirectories(failed > 0 && !interrupted);
    print(`${count('passed')} passed, ${failed} failed, ${count('skipped')} skipped`);
  }

  #removeDirectories(hasFailed: boolean): void {
    for (const { path, keepOnFailure } of this.#directories)
      if (hasFailed && keepOnFailure) print(`logs: ${path}`);
      else rmSync(path, { recursive: true, force: true, maxRetries: 3 });
  }
}

export interface SuiteReport {
  readonly suite: string;
  readonly seed?: number;
  readonly cases: readonly CaseResult[];
}

type Status = keyof typeof LABELS;

export interface CaseResult {
  readonly name: string;
  readonly status: Status;
  readonly ms: number;
  /** A shell command that repeats the case. */
  readonly replay: string;
  readonly detail?: string;
  /** The case has failed only by a timeout, which cannot mean lost or wrong data. */
  readonly timedOut?: true;
}

interface Verdict {
  readonly summary?: string;
  readonly violations: readonly string[];
}

/** Flags that replace those of the command line in a replay command. `undefined` removes a flag. */
type Replay = Readonly<Record<string, string | number | boolean | readonly (string | boolean)[] | undefined>>;

interface CaseOptions {
  readonly ms?: number;
  readonly replay?: Replay;
  /** Prints the case only if it fails. */
  readonly quiet?: boolean;
}

export function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

/** Adds the violations that a case has found to the error that aborts it, so that a timeout hides none. */
export function withViolations(error: unknown, violations: readonly string[]): unknown {
  if (violations.length === 0) return error;
  return new AggregateError([error, ...violations], `aborted after ${violations.length} violations`);
}

const describeError = (error: unknown): string =>
  inspect(error, { maxStringLength: 600, maxArrayLength: 10 });

export const quote = (text: string): string =>
  /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;
