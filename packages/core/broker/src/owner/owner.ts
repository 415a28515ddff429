// Keeps track of whether this node owns its history, and performs a takeover (docs/decisions/drills.md).
// decide.ts makes the decisions, and this module does their I/O.
//
//                                              applications   connectors   backup
//   confirmed by the owner record              yes            yes          yes
//   presumed: no backup, or no response of it  yes            yes          no
//   checking the record, or asking             yes            collectors   no
//   a drill                                    drills.ts      drills.ts    no
//
// Invariants:
// - A failure of the store never starts a drill, and delays a startup or a takeover by seconds at most.
// - A drill is stored in the metadata, so it outlasts a restart, an outage and a deleted record. A directory
//   that is elsewhere starts as the drill `moved`, which is reported only if the backup cannot end it.
// - A token is durable in the data directory before a record has it.
// - A full copy leaves the store alone.
import { Mutex, sleep } from '@moldau/primitives';
import { type Clock, type Disk, DiskError, formatAddress, type Random } from '@moldau/runtime';
import type { DrillFacts } from '../instrumentation/health/health-report.ts';
import type { Logger } from '../instrumentation/logger.ts';
import type { DrillKind, MetadataImage } from '../metadata-image/image.ts';
import { isFullCopy } from '../metadata-image/mirrored-topic.ts';
import { NewHistory } from '../metadata/controller/new-history.ts';
import { planDrill, planTakeover } from '../metadata/controller/owner-epoch.ts';
import { MetadataError, type MetadataStore } from '../metadata/metadata-store.ts';
import type { Fence } from '../security/fence.ts';
import {
  decide,
  type Decision,
  isElsewhere,
  isForeign,
  needsComparison,
  POLL_MS,
  type Predecessor,
  RESPONSE_MS,
  type StoreFacts,
} from './decide.ts';
import { DRILLS } from './drills.ts';
import { OwnerFile, type Place } from './owner-file.ts';
import type { Head, OwnerRecord, OwnerRecords } from './owner-records.ts';

/** How long a startup, or a step of a takeover, waits for the store. */
const STORE_WAIT_MS = 5000;
/** How long a takeover waits for the comparison, which reads a chain of manifests. The CLI waits 30 s. */
const COMPARISON_WAIT_MS = 15_000;
/** The time between two checks until the record confirms this node. */
const RETRY_MS = 5000;
/** Each attempt of a check reads the record, and can write the next. */
const MAX_ATTEMPTS = 5;
const TOKEN_BYTES = 12;
/** A write that seemed to fail can complete after a restart. */
const KEPT_TOKENS = 3;
const KEPT_CLUSTER_IDS = 16;
const NO_RESPONSE = 'The backup location has not responded.';
const CHECKING = `The broker is checking that no other copy of its data runs. This takes up to ${RESPONSE_MS / 1000} seconds.`;

export interface OwnerSources {
  readonly metadata: MetadataStore;
  readonly fence: Fence;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly disk: Disk;
  /** The data directory. */
  readonly dir: string;
  /** When the previous process of this data directory is last known to have run. */
  readonly lastRunMs?: number | undefined;
  /** True if a new node is about to become the target of a move. */
  readonly isJoining?: boolean | undefined;
}

/** The part of the backup that the owner uses. */
export interface OwnedBackup {
  openRecords(): Promise<OwnerRecords>;
  /** Returns the id in the manifests, or else `recordedId`, or else that of a new backup. */
  findBackupId(recordedId: string | undefined): Promise<string>;
  /** Compares this node with the backup that has the id, or with any if it is undefined. */
  compare(backupId: string | undefined): Promise<ComparedBackup>;
}

export interface ComparedBackup {
  /** The highest owner epoch in the manifests, or -1. */
  readonly ownerEpoch: number;
  /** The newest point that can be read. */
  readonly point:
    | { readonly timeMs: number; readonly image: MetadataImage; readonly missing: readonly MissingRecords[] }
    | undefined;
}

/** Offsets that a backup has, and a log lacks. The range is empty if their records have been deleted. */
export interface MissingRecords {
  readonly topic: string;
  readonly topicId: string;
  readonly partition: number;
  readonly startOffset: number;
  readonly endOffset: number;
}

export interface TakeoverReport {
  readonly ownerEpoch: number;
  /** Why the node was a drill. */
  readonly drillReason: string | null;
  readonly hasBackup: boolean;
  /** The address in the owner record, unless it was this process. */
  readonly formerOwner: string | null;
  /** Why the owner record could not be read or changed. The node keeps trying. */
  readonly backupError: string | null;
  /** Null unless the backup has been opened. */
  readonly backupLocation: string | null;
  /** The time of the point that the node was compared with, or -1. */
  readonly pointTimeMs: number;
  /** What that point has, and the node lacks. */
  readonly discarded: MissingRecords[];
}

type Standing = 'checking' | 'presumed' | 'confirmed';

export class Owner {
  readonly #sources: OwnerSources;
  readonly #file: OwnerFile;
  readonly #mutex = new Mutex();
  readonly #closed = new AbortController();
  readonly #unsubscribe: () => void;
  /** The version of the metadata before this start has changed it. */
  readonly #openedVersion: number;
  #backup: OwnedBackup | undefined;
  #records: OwnerRecords | undefined;
  #token = '';
  #place: Place | undefined;
  /** What `runningOn` is for this process. */
  #mount = '';
  #standing: Standing = 'presumed';
  #predecessor: Predecessor = { state: 'ended' };
  #hasClaimed = false;
  #recordReads = 0;
  /** When the last check began, in monotonic time. */
  #checkedMs = -Infinity;
  /** Why the last check failed. */
  #error: string | undefined;
  /** A drill that the metadata does not have yet, for example because the disk is full. */
  #unstoredDrill: { readonly kind: DrillKind; readonly epoch: number } | undefined;
  #appliedDrill: DrillFacts | undefined;
  #openFence: (() => void) | undefined;

  constructor(sources: OwnerSources) {
    this.#sources = sources;
    this.#file = new OwnerFile(sources.disk, sources.dir);
    this.#openedVersion = sources.metadata.image.version;
    this.#unsubscribe = sources.metadata.subscribe(() => this.#applyDrill());
    this.#applyDrill();
  }

  get drill(): DrillFacts | undefined {
    const kind = this.#drillKind;
    return kind === null || (kind === 'moved' && this.#standing === 'checking') ? undefined : DRILLS[kind];
  }

  /** Unlike `drill`, it is also true while a moved directory waits for the backup's verdict. */
  get isDrill(): boolean {
    return this.#drillKind !== null;
  }

  get runsCollectors(): boolean {
    return !this.isFullCopy && (this.drill?.serves ?? 'collectors') === 'collectors';
  }

  /** Why connectors must wait, with the remedy. */
  get suspension(): string | undefined {
    const { drill } = this;
    if (drill !== undefined) return `${drill.reason} ${drill.remedy}`;
    return this.#standing === 'checking' && !this.isFullCopy ? CHECKING : undefined;
  }

  get isFullCopy(): boolean {
    const { image } = this.#sources.metadata;
    const isJoining = this.#sources.isJoining === true && image.mirrors.size === 0 && image.ownerEpoch === 0;
    return isJoining || isFullCopy(image);
  }

  /** True for a drill and for a full copy, which are not expected to write the backup. */
  get isPassive(): boolean {
    return this.isFullCopy || this.isDrill;
  }

  /** True if the data directory has had a backup, runs without one, and no takeover has given it up. */
  get hasDroppedBackup(): boolean {
    return this.#backup === undefined && this.#file.content.backupId !== undefined && !this.isPassive;
  }

  /** True if the owner record named this process at the last check. */
  get isConfirmed(): boolean {
    return this.#standing === 'confirmed' && !this.isPassive;
  }

  /** Changes whenever this node has claimed the record again. */
  get claimSequence(): number {
    return this.#file.content.sequence;
  }

  /** The time up to which this data directory has the history of an earlier process, if that is known. */
  get inheritedMs(): number | undefined {
    return this.#file.content.inheritedMs;
  }

  /** Why the last check of the owner record failed. */
  get error(): string | undefined {
    return this.#error;
  }

  /**
   * Finds out whether a single node is the owner. Call it after the logs are open, and before the node serves
   * requests.
   * @throws DiskError
   */
  async start(backup: OwnedBackup | undefined): Promise<void> {
    const place = await this.#file.findPlace();
    if (place === undefined && backup === undefined) return;
    await this.#file.load();
    this.#backup = backup;
    this.#token = Buffer.from(this.#sources.random.bytes(TOKEN_BYTES)).toString('hex');
    this.#mount = place?.mount ?? this.#token;
    this.#place = place;
    const { place: before, runningOn, inheritedVersion } = this.#file.content;
    const hasMoved = before !== undefined && place !== undefined && isElsewhere(before, place);
    // For the same files on the same mount, the lock of the data directory proves that the process has ended.
    const mayBeRunning = runningOn !== undefined && (hasMoved || runningOn !== this.#mount);
    if (backup !== undefined) {
      this.#setStanding('checking');
      // An earlier start of a moved directory has replaced the evidence in the file.
      if (mayBeRunning || this.#drillKind === 'moved') this.#predecessor = { state: 'unknown' };
    }
    // Without its --backup, a snapshot cannot ask the original.
    if (hasMoved || (mayBeRunning && backup === undefined))
      await this.#startDrill(this.#drillKind ?? 'moved');
    // The file keeps its evidence until the drill is stored, or until the question is settled.
    const isSettled = this.#predecessor.state === 'ended';
    const here = { place, runningOn: isSettled ? backup && this.#mount : runningOn };
    const inherited = { inheritedVersion: this.#openedVersion, inheritedMs: this.#sources.lastRunMs };
    await this.#file
      .update({
        ...(inheritedVersion === undefined && inherited),
        ...(this.#unstoredDrill === undefined && here),
      })
      .catch(ignoreFullDisk);
    if (backup === undefined) return;
    await this.#checkBriefly();
    void this.#poll();
  }

  /** Reads the owner record now, and returns `isConfirmed`. Never rejects. */
  async confirm(): Promise<boolean> {
    await this.#mutex.run(async () => {
      this.#checkedMs = this.#sources.clock.monotonic();
      try {
        await this.#check();
        this.#error = undefined;
      } catch (error) {
        this.#presume((error as Error).message);
      }
    });
    return this.isConfirmed;
  }

  /**
   * Raises the owner epoch, and ends a drill. Of two concurrent takeovers, one becomes a drill again. A node
   * without a backup gives up the one that it had.
   * @throws MetadataError
   */
  async takeOver(dryRun: boolean): Promise<TakeoverReport> {
    const { metadata, clock, logger } = this.#sources;
    const hasBackup = this.#backup !== undefined;
    const drillReason = this.drill?.reason ?? null;
    let record: OwnerRecord | undefined;
    let point: ComparedBackup['point'];
    let backupError: string | null = null;
    try {
      if (hasBackup) record = await this.#withinWait(this.#readRelatedRecord());
      if (hasBackup && record?.token !== this.#token)
        ({ point } = await this.#withinWait(this.#backup!.compare(record?.backupId), COMPARISON_WAIT_MS));
    } catch (error) {
      backupError = (error as Error).message;
    }
    const formerOwner = record === undefined || record.token === this.#token ? null : record.address;
    if (!dryRun) {
      await metadata.propose((image) => {
        // Another copy can have given this node's next leader epochs and producer ids to clients.
        const history = new NewHistory(clock.now(), clock.now());
        const topics = new Map(image.topics.entries().filter(([name]) => !image.mirroredTopics.has(name)));
        const changes = [
          ...history.planMetadataChanges({ ...image, topics }),
          ...planTakeover(image, clock.now(), record?.epoch),
        ];
        return { changes, response: undefined };
      });
      logger.info(
        { event: 'owner.took_over', ownerEpoch: metadata.image.ownerEpoch, formerOwner },
        'broker has taken over',
      );
      // After a failure, the health report keeps the problem.
      await (hasBackup ? this.#checkBriefly() : this.#file.update({ backupId: undefined }).catch(() => {}));
      backupError = this.#error ?? null;
    }
    return {
      ownerEpoch: metadata.image.ownerEpoch,
      drillReason,
      hasBackup,
      formerOwner,
      backupError,
      backupLocation: this.#records?.location ?? null,
      pointTimeMs: point?.timeMs ?? -1,
      discarded: point?.missing.filter(({ startOffset, endOffset }) => startOffset < endOffset) ?? [],
    };
  }

  async close(): Promise<void> {
    this.#closed.abort();
    this.#unsubscribe();
    // Without the mark, a startup on another mount only waits longer.
    if (this.#file.content.runningOn === this.#mount)
      await this.#file.update({ runningOn: undefined }).catch(() => {});
  }

  get #drillKind(): DrillKind | null {
    const { drill, ownerEpoch } = this.#sources.metadata.image;
    const kind = this.#unstoredDrill?.epoch === ownerEpoch ? this.#unstoredDrill.kind : drill;
    return kind === null || this.isFullCopy ? null : kind;
  }

  async #poll(): Promise<void> {
    const { clock } = this.#sources;
    const { signal } = this.#closed;
    while (!signal.aborted) {
      const isSettled = this.isConfirmed || (this.#drillKind ?? 'moved') !== 'moved';
      const intervalMs = isSettled ? POLL_MS : RETRY_MS;
      const remainingMs = this.#checkedMs + intervalMs - clock.monotonic();
      await (remainingMs >= 1 ? sleep(clock, Math.min(remainingMs, RETRY_MS), signal) : this.confirm());
    }
  }

  /** Connectors wait for the result, unless the store does not respond. */
  async #checkBriefly(): Promise<void> {
    this.#setStanding('checking');
    const reads = this.#recordReads;
    await this.#withinWait(this.confirm()).catch(() => {
      // With a working store, the comparison can still take longer. It can show that this node is a copy.
      if (this.#recordReads === reads) this.#presume(NO_RESPONSE);
    });
  }

  async #withinWait<Result>(work: Promise<Result>, waitMs = STORE_WAIT_MS): Promise<Result> {
    const { promise, reject } = Promise.withResolvers<never>();
    const timer = this.#sources.clock.setTimer(waitMs, () => reject(new OwnerError(NO_RESPONSE)));
    return await Promise.race([work, promise]).finally(() => timer.cancel());
  }

  #presume(reason: string): void {
    if (this.#error === undefined && !this.isPassive && !this.#closed.signal.aborted)
      this.#sources.logger.warn(
        { event: 'owner.unconfirmed', reason },
        'cannot check the owner record, continuing as the owner',
      );
    this.#error = reason;
    this.#setStanding('presumed');
    // The original may not have been able to respond either.
    if (this.#predecessor.state === 'asked')
      this.#predecessor = { ...this.#predecessor, atMs: this.#sources.clock.monotonic() };
  }

  /** False if no record could change what this node is. A test restore stays usable after any takeover. */
  get #needsRecord(): boolean {
    const kind = this.#drillKind;
    return !this.#closed.signal.aborted && !this.isFullCopy && kind !== 'restored' && kind !== 'replaced';
  }

  async #check(): Promise<void> {
    for (let attempt = 0; this.#needsRecord; attempt++) {
      if (attempt === MAX_ATTEMPTS) throw new OwnerError('The owner record keeps changing.');
      const head = await this.#readHead();
      // The record comes first, so that an unreadable manifest cannot hide a takeover.
      const history = await this.#compare(this.#decide(head));
      if (!this.#needsRecord) break;
      const decision = this.#decide(head, history);
      await this.#perform(decision, head);
      if (decision !== 'claim' && decision !== 'ask') return;
    }
    this.#setStanding('presumed');
  }

  async #compare(decision: Decision): Promise<Omit<StoreFacts, 'record'>> {
    if (this.#hasClaimed || !needsComparison(decision)) return {};
    const { backupId, inheritedVersion = this.#openedVersion } = this.#file.content;
    let compared: ComparedBackup;
    try {
      compared = await this.#backup!.compare(backupId);
    } catch (error) {
      // A copy must not run as the presumed owner because of a failure.
      if (decision === 'copied') return {};
      throw error;
    }
    const { ownerEpoch: pointEpoch, point } = compared;
    const { ownerEpoch, topicNamesById } = this.#sources.metadata.image;
    // The versions show whether a topic is absent because this node has deleted it.
    const isAhead =
      point?.image.ownerEpoch === ownerEpoch &&
      (point.image.version > inheritedVersion ||
        point.missing.some(({ topicId }) => topicNamesById.has(topicId)));
    return { pointEpoch, isAhead };
  }

  #decide({ record }: Head, history?: Omit<StoreFacts, 'record'>): Decision {
    const { image } = this.#sources.metadata;
    const node = {
      ...this.#file.content,
      epoch: image.ownerEpoch,
      drill: this.#drillKind,
      clusterIds: listClusterIds(image),
      token: this.#token,
      backupId: this.#file.content.backupId,
      hasClaimed: this.#hasClaimed,
      predecessor: this.#predecessor,
      // The record is at least as new as the start of the check.
      nowMs: this.#checkedMs,
    };
    return decide(node, { record, ...history });
  }

  async #perform(decision: Decision, head: Head): Promise<void> {
    switch (decision) {
      case 'owner':
        return await this.#becomeOwner(head.record!);
      case 'claim':
        return await this.#claim(head);
      case 'ask':
        return await this.#ask(head);
      case 'moved':
        return this.#setStanding('presumed');
      case 'behind':
      case 'copied':
      case 'replaced':
        return await this.#startDrill(decision);
      case 'foreign':
        throw this.#foreignError();
      case 'forked':
        throw new OwnerError(
          `The owner record in ${this.#records!.location} is from another backup of this cluster. If ` +
            `${head.record!.address} has replaced this broker, stop this broker. Otherwise run "moldau takeover".`,
        );
      case 'wait':
    }
  }

  async #becomeOwner({ sequence, backupId }: OwnerRecord): Promise<void> {
    this.#hasClaimed = true;
    this.#predecessor = { state: 'ended' };
    const here = { place: this.#place, runningOn: this.#mount };
    await this.#file.update({ ...here, sequence, backupId, inheritedVersion: undefined });
    if (this.#drillKind === 'moved') {
      await this.#sources.metadata.propose((image) => ({
        changes: image.drill === 'moved' ? planDrill(image, null) : [],
        response: undefined,
      }));
      this.#unstoredDrill = undefined;
      this.#sources.logger.info(
        { event: 'owner.continued' },
        'data directory has moved, and stays the owner',
      );
    }
    this.#applyDrill();
    this.#standing = 'confirmed';
  }

  async #readHead(): Promise<Head> {
    this.#records ??= await this.#backup!.openRecords();
    const head = await this.#records.read();
    this.#recordReads += 1;
    // A broker with the wrong key must not write over the records that it cannot read.
    if (head.record === undefined && head.lastSequence > 0 && !this.#hasClaimed)
      throw new OwnerError(
        `The backup in ${this.#records.location} has no valid owner record. Pass its key with ` +
          '--backup-key-file. If the key is right, delete the objects in owner/.',
      );
    return head;
  }

  async #readRelatedRecord(): Promise<OwnerRecord | undefined> {
    const { record } = await this.#readHead();
    if (record !== undefined && isForeign(record, listClusterIds(this.#sources.metadata.image)))
      throw this.#foreignError();
    return record;
  }

  #foreignError(): OwnerError {
    return new OwnerError(
      `The backup in ${this.#records!.location} belongs to another cluster. Pass an empty prefix or directory to --backup.`,
    );
  }

  async #claim({ record, lastSequence }: Head): Promise<void> {
    const { metadata, clock } = this.#sources;
    const { image } = metadata;
    const { tokens, sequence: claimed } = this.#file.content;
    const kept = tokens.filter(
      (token, index) => token === record?.token || index >= tokens.length - KEPT_TOKENS,
    );
    await this.#file.update({ tokens: [...new Set([...kept, this.#token])] });
    // After a deletion, the next number can be one that another node has cached with other content.
    const floor = lastSequence < claimed ? Math.max(claimed, Math.floor(clock.now() / 1000)) : lastSequence;
    const clusterIds = new Set([...listClusterIds(image), ...(record?.clusterIds ?? [])]);
    await this.#records!.write({
      sequence: floor + 1,
      kind: 'claim',
      epoch: image.ownerEpoch,
      token: this.#token,
      backupId: await this.#backup!.findBackupId(record?.backupId),
      silentToken: this.#predecessor.state === 'asked' ? record?.token : undefined,
      address: formatAddress(image.brokers.values().next().value!),
      clusterIds: [...clusterIds].slice(0, KEPT_CLUSTER_IDS),
    });
  }

  async #ask({ record, lastSequence }: Head): Promise<void> {
    const { clock, logger } = this.#sources;
    const sequence = lastSequence + 1;
    if (!(await this.#records!.write({ ...record!, kind: 'question', sequence }))) return;
    this.#predecessor = { state: 'asked', sequence, atMs: clock.monotonic() };
    logger.info(
      { event: 'owner.asking', waitMs: RESPONSE_MS },
      'checking that no other copy of the data is running',
    );
  }

  async #startDrill(kind: DrillKind): Promise<void> {
    const { metadata } = this.#sources;
    const epoch = metadata.image.ownerEpoch;
    this.#unstoredDrill = { kind, epoch };
    this.#applyDrill();
    try {
      // A takeover can be ahead of this change in the queue.
      await metadata.propose((image) => ({
        changes: image.ownerEpoch === epoch ? planDrill(image, kind) : [],
        response: undefined,
      }));
      this.#unstoredDrill = undefined;
    } catch (error) {
      if (!(error instanceof MetadataError)) throw error;
    }
  }

  #setStanding(standing: Standing): void {
    this.#standing = standing;
    this.#applyDrill();
  }

  #applyDrill(): void {
    const { fence, logger } = this.#sources;
    const { drill } = this;
    if (drill === this.#appliedDrill) return;
    this.#appliedDrill = drill;
    if (this.#standing === 'confirmed' || drill !== undefined) this.#standing = 'presumed';
    this.#openFence?.();
    this.#openFence = drill?.serves === 'nothing' ? fence.close() : undefined;
    if (drill !== undefined)
      logger.warn(
        { event: 'owner.drill', kind: this.#drillKind, reason: this.suspension },
        'broker is a drill, it changes no external system and writes no backup',
      );
  }
}

/** The owner record cannot be used. */
class OwnerError extends Error {
  override readonly name = 'OwnerError';
}

/** Returns the id of this cluster, and that of the source of its move. */
export const listClusterIds = ({ clusterId, mirrors }: MetadataImage): string[] => [
  clusterId,
  ...mirrors
    .values()
    .flatMap(({ definition, sourceClusterId }) => (definition.full ? [sourceClusterId] : [])),
];

/** A broker with a full disk must start. */
function ignoreFullDisk(error: unknown): void {
  if (!(error instanceof DiskError && error.code === 'NO_SPACE')) throw error;
}
