// Announces the failover of this standby to the former primary, until that has fenced itself. The broker
// decides whether it does so (see api/admin/mirrors.ts). The mirror keeps its credentials until then.
//
// Invariant: a failover never waits for the announcement.
import { KafkaError, type Logger } from '@moldau/client';
import { sleep } from '@moldau/primitives';
import type { Mirror } from '@moldau/protocol/mirror';
import { alterMirror } from '../admin.ts';
import { describeError, finding, type Finding } from '../finding.ts';
import { identifySource } from '../follow/follow-context.ts';
import { connectSource, type MirrorEnvironment } from '../running-mirror.ts';
import type { Site } from '../site/site.ts';
import { decryptSourceConfig } from '../site/source-options.ts';

/** Their sum must be less than the time for which a restarted primary waits for its standbys. */
const ATTEMPT_MS = 2000;
const PAUSE_MS = 1000;
/** One failed attempt must not let the connectors of a drill continue. */
const STOPPED_AFTER_MS = 15_000;
/** The former primary is expected to be unreachable. */
const SILENT: Logger = { info() {}, warn() {}, error() {} };

export class FailoverAnnouncer {
  /** Why the former primary is not fenced. */
  findings: readonly Finding[] = [];
  readonly #mirror: Mirror;
  readonly #environment: MirrorEnvironment;
  readonly #closed = new AbortController();
  readonly #running: Promise<void>;
  readonly #firstAttempt = Promise.withResolvers<void>();
  #site: Site | undefined;
  /** The monotonic time at which the former primary last accepted writes, unless it is fenced. */
  #lastRunningMs: number | undefined;
  #hasWarned = false;

  constructor(mirror: Mirror, environment: MirrorEnvironment) {
    this.#mirror = mirror;
    this.#environment = environment;
    this.#running = this.#run();
  }

  /** Resolves to true if the former primary has recently accepted writes. Waits for the first attempt. */
  async isPrimaryRunning(): Promise<boolean> {
    await this.#firstAttempt.promise;
    return (
      this.#lastRunningMs !== undefined &&
      this.#environment.clock.monotonic() - this.#lastRunningMs < STOPPED_AFTER_MS
    );
  }

  async close(): Promise<void> {
    this.#closed.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { target, clock } = this.#environment;
    const { signal } = this.#closed;
    const { name } = this.#mirror;
    while (!signal.aborted) {
      try {
        const isDone = await this.#announce();
        this.#lastRunningMs = isDone ? undefined : clock.monotonic();
        if (!isDone) this.#reportRunning();
        else if (target.image.mirrors.get(name)?.state === 'failed-over')
          await target.apply(name, { kind: 'forget-source' });
      } catch (error) {
        this.#report(`This node keeps trying to reach it. ${describeError(error)}`);
        // A new client does not wait for the backoff or the pending connection of this one.
        await this.#disconnect();
      }
      this.#firstAttempt.resolve();
      await sleep(clock, PAUSE_MS, signal);
    }
    await this.#disconnect();
  }

  /** Resolves to false if the former primary has been running since before the failover. */
  async #announce(): Promise<boolean> {
    const { target, targetSite, clock, logger } = this.#environment;
    const { name, encryptedSource, definition } = this.#mirror;
    this.#site ??= connectSource(name, await decryptSourceConfig(target, name, encryptedSource), {
      ...this.#environment,
      logger: SILENT,
    });
    // `alterMirror` would wait longer for the response on a dead connection.
    const expired = new AbortController();
    const timer = clock.setTimer(ATTEMPT_MS, () => expired.abort(new KafkaError('TIMED_OUT')));
    const call = { timeout: ATTEMPT_MS, signal: AbortSignal.any([expired.signal, this.#closed.signal]) };
    try {
      const { isApplied } = await alterMirror(
        this.#site.cluster,
        { name, operation: 'announce-failover', definition, standbyId: target.standbyId },
        call,
      );
      if (isApplied) logger.info({ event: 'mirror.source_fenced', mirror: name }, 'former primary is fenced');
      return isApplied;
    } catch (error) {
      if (!(error instanceof KafkaError && error.code === 'RESOURCE_NOT_FOUND')) throw error;
      // This throws if the operator has pointed the source's name to this node, which gives the same error.
      await identifySource({ source: this.#site, targetSite, call });
      // The node is already fenced, or has never been the primary of this one.
      return true;
    } finally {
      timer.cancel();
    }
  }

  #reportRunning(): void {
    const { name: mirror } = this.#mirror;
    this.#report(
      'It is still running, and accepts writes. Restart it, or run "moldau mirror failback" on it.',
    );
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    this.#environment.logger.warn(
      { event: 'mirror.source_writable', mirror },
      'former primary still accepts writes',
    );
  }

  #report(detail: string): void {
    const advice = `To leave it writable, or if it is lost, run "moldau mirror delete ${this.#mirror.name}".`;
    this.findings = [finding('not-fenced', `The former primary is not fenced. ${detail} ${advice}`)];
  }

  async #disconnect(): Promise<void> {
    await this.#site?.close();
    this.#site = undefined;
  }
}

export const needsAnnouncement = ({ state, definition, encryptedSource }: Mirror): boolean =>
  (state === 'failing-over' || state === 'failed-over') && definition.standby && encryptedSource !== '';
