// Translates the versions of an export's records to those of the topic's archive, for one partition.
//
//     the export's version ──its history──> the offset in today's log ──the archive's history──> a version
//
// Invariant: a record that the log has lost never gets the version of one that it has.

import type { Position } from '@moldau/archive-format/archive-table';
import type { Range } from '@moldau/archive-format/manifests';
import {
  findRecordId,
  followLog,
  hasLostRecords,
  listUndelivered,
  parseHistory,
  type SinkHistory,
  type SinkLog,
  splitVersion,
} from '@moldau/client/service';
import type { ExportEnd } from '../../exports/links.ts';
import { readHistory } from '../../sink/recovery/check-history.ts';
import type { VersionRange } from './export-files.ts';

interface Place {
  readonly version: bigint;
  readonly offset: number;
  /** True if the archive can have the record under another version, or SQL also reads it from the topic. */
  readonly canRepeat: boolean;
}

interface Histories {
  readonly exported: SinkHistory;
  readonly archived: SinkHistory;
  /** The first offset of the log, or Infinity if it has no record. */
  readonly logStart: number;
  /** The offsets that the log has, but that the archive's sink has passed over. */
  readonly skipped: readonly { readonly start: number; readonly end: number }[];
}

/** It is above all versions, so a lost record gets a negative one, which is the same in every run. */
const LOST_VERSIONS = 9n * 10n ** 18n;

export class PartitionPlaces {
  readonly #histories: Histories;
  readonly #isSameTopic: boolean;

  /** @throws ConnectorFailure or MoldauError if a history is invalid, or the error of the log */
  static async open(
    end: ExportEnd,
    position: Position | undefined,
    log: SinkLog | undefined,
  ): Promise<PartitionPlaces> {
    const follow = async (history: SinkHistory, next: number): Promise<SinkHistory> =>
      log === undefined ? history : (await followLog(history, next, log)).history;
    const exported = await follow(await readHistory(end.history), end.next);
    const archived = await follow(parseHistory(position?.history), position?.next ?? 0);
    const { startOffset = 0, endOffset = 0 } = (await log?.describe()) ?? {};
    const skipped = [];
    for (const range of listUndelivered(archived, {
      start: startOffset,
      end: Math.min(endOffset, archived.deliveries.next),
    }))
      skipped.push({
        start: Math.max(range.start, (await log!.batchAt(range.start))?.offset ?? Infinity),
        end: range.end,
      });
    const logStart = startOffset < endOffset ? startOffset : Infinity;
    return new PartitionPlaces({ exported, archived, logStart, skipped });
  }

  private constructor(histories: Histories) {
    const { exported, archived, logStart } = histories;
    const exportedId = exported.position.topicId;
    const archivedId = archived.position.topicId;
    this.#histories = histories;
    // Without a log to follow, only the ids show it.
    this.#isSameTopic =
      logStart < Infinity ||
      exportedId === undefined ||
      archivedId === undefined ||
      exportedId === archivedId;
  }

  /** Whether the topic has records, which are for the archive's sink to store. */
  get awaitsSink(): boolean {
    return this.#histories.logStart < Infinity;
  }

  /** The sink can have buffered a record that has expired since, so only its position counts. */
  isLeftToSink(exported: bigint): boolean {
    return (
      this.awaitsSink && (this.#findLogOffset(exported) ?? -1) >= this.#histories.archived.deliveries.next
    );
  }

  hasExpired(exported: bigint): boolean {
    return (this.#findLogOffset(exported) ?? -1) < this.#histories.logStart;
  }

  find(exported: bigint): Place {
    const { archived, skipped } = this.#histories;
    const offset = this.#findLogOffset(exported);
    if (offset === undefined) {
      const version = exported - LOST_VERSIONS;
      return { version, offset: splitVersion(exported).offset, canRepeat: hasLostRecords(archived) };
    }
    const version = findRecordId(archived, offset);
    const canRepeat = skipped.some(({ start, end }) => start <= offset && offset < end);
    return { version, offset: splitVersion(version).offset, canRepeat };
  }

  /** Returns where the archive can have the records of a range. A restore can have divided it in two. */
  listRegions({ first, last }: VersionRange): { readonly versions: VersionRange; readonly offsets: Range }[] {
    return [first, last].map((exported) => {
      const { version, offset } = this.find(exported);
      return {
        versions: { first: version + first - exported, last: version + last - exported },
        offsets: { min: offset + Number(first - exported), max: offset + Number(last - exported) },
      };
    });
  }

  #findLogOffset(exported: bigint): number | undefined {
    const { branch, offset } = splitVersion(exported);
    const found = this.#histories.exported.branches.find(
      ({ number, start, end, shift }) => number === branch && start <= offset + shift && offset + shift < end,
    );
    return found !== undefined && this.#isSameTopic ? offset + found.shift : undefined;
  }
}
