// Copies group offsets in the periodic rounds of a mirror. Kafka cannot report changed offsets, so each round
// reads those of the source. It skips everything else for a group whose offsets are the same as before.
//
// A full round also notices that someone has changed the offsets on the target. A small mirror has only full
// rounds.
//
// Invariant: a group is skipped only if an earlier round has copied the same offsets without a finding.
import { forEachConcurrent, InternalLimit } from '@moldau/primitives';
import type { Finding } from '../finding.ts';
import type { FollowContext } from './follow-context.ts';
import {
  applyGroupOffsets,
  copyGroupOffsets,
  type GroupOffset,
  type GroupOffsets,
  readGroupOffsets,
} from './group-offsets.ts';

/** The time between two full rounds. */
const FULL_ROUND_MS = { perOffset: 10, max: 5 * 60_000 };
/** A hash needs a request of its own, which pays off only for a group with this many offsets. */
const MIN_HASHED_OFFSETS = new InternalLimit('mirror.min-hashed-offsets', 1000, [1]);
const CONCURRENT_HASHES = 16;

export class OffsetFollower {
  /** The source's offsets by group. The value is undefined if the group must not be skipped. */
  readonly #copied = new Map<string, readonly GroupOffset[] | undefined>();
  /** The large groups that the previous round has skipped, with the hash of their offsets if it is known. */
  #quiet = new Map<string, string | undefined>();
  #fullRound:
    | { readonly image: object; readonly topics: ReadonlySet<string>; readonly nextAtMs: number }
    | undefined;

  /** Runs a full round. */
  async copyAll(
    context: FollowContext,
    topics: ReadonlySet<string>,
    options: { readonly requireStable: boolean },
  ): ReturnType<typeof copyGroupOffsets> {
    const { image } = context.target;
    this.#fullRound = undefined;
    this.#copied.clear();
    this.#quiet.clear();
    const result = await copyGroupOffsets(context, topics, options);
    this.#remember(result.offsets, result.findings);
    const count = this.#copied.values().reduce((sum, offsets) => sum + (offsets?.length ?? 0), 0);
    const nextAtMs = context.clock.monotonic() + Math.min(FULL_ROUND_MS.max, count * FULL_ROUND_MS.perOffset);
    this.#fullRound = { image, topics, nextAtMs };
    return result;
  }

  /** Runs a periodic round. The result lacks the offsets of the skipped groups. */
  async copyChanged(
    context: FollowContext,
    topics: ReadonlySet<string>,
  ): ReturnType<typeof copyGroupOffsets> {
    const { target, targetSite, clock } = context;
    const full = this.#fullRound;
    const isFullDue =
      full?.image !== target.image ||
      clock.monotonic() >= full.nextAtMs ||
      full.topics.symmetricDifference(topics).size > 0;
    if (isFullDue) return await this.copyAll(context, topics, { requireStable: false });
    const offsets = await this.#readChanged(context, topics);
    if (offsets.size === 0) return { findings: [], offsets };
    for (const group of offsets.keys()) this.#copied.set(group, undefined);
    const inTarget = await readGroupOffsets(context, targetSite, topics, {
      reads: (group) => offsets.has(group),
    });
    const findings = await applyGroupOffsets(context, offsets, inTarget);
    this.#remember(offsets, findings);
    return { findings, offsets };
  }

  async #readChanged(context: FollowContext, topics: ReadonlySet<string>): Promise<GroupOffsets> {
    const { source, call } = context;
    const hashes = new Map<string, string | undefined>();
    const quiet = new Map<string, string | undefined>();
    await forEachConcurrent(this.#quiet, CONCURRENT_HASHES, async ([group, known]) => {
      // After a failure, the read of the offsets reports the cause.
      const hash = await source.hashOffsets(group, known, call).catch(() => undefined);
      hashes.set(group, hash);
      if (hash !== undefined && hash === known) quiet.set(group, hash);
    });
    this.#quiet = quiet;
    return await readGroupOffsets(context, source, topics, {
      extraGroups: [...this.#copied.keys()],
      reads: (group) => !quiet.has(group),
      omits: (group, current) => {
        if (!isSame(current, this.#copied.get(group))) return false;
        if (current.length >= MIN_HASHED_OFFSETS.value) quiet.set(group, hashes.get(group));
        return true;
      },
    });
  }

  #remember(offsets: GroupOffsets, findings: readonly Finding[]): void {
    const reported = new Set(findings.map(({ group }) => group));
    for (const [group, result] of offsets)
      this.#copied.set(group, result.ok && !reported.has(group) ? [...result.offsets.values()] : undefined);
  }
}

function isSame(current: readonly GroupOffset[], before: readonly GroupOffset[] | undefined): boolean {
  if (current.length !== before?.length) return false;
  return current.every((a, index) => {
    const b = before[index]!;
    return (
      a.offset === b.offset && a.partition === b.partition && a.topic === b.topic && a.metadata === b.metadata
    );
  });
}
