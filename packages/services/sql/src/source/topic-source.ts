// Everything that a query can ask of a cluster. The caller implements it with its own client, so the query's
// process has no credentials and no connection.
//
// Invariants:
// - Arguments and results survive a structured clone. A failure is a QueryError.
// - One source serves one query. The first description of a topic fixes its ends.

import type { Position } from '@moldau/archive-format/archive-table';
import type { DataFile } from '@moldau/archive-format/manifests';
import type { TableSchema } from '@moldau/archive-format/table-schema';

export interface TopicSource {
  /** Returns the names of the topics that the caller may describe. */
  listTopics(): Promise<readonly string[]>;
  describeTopic(topic: string): Promise<TopicExtent>;
  /** Returns, by partition, the first offset whose timestamp is at least `timeMs`, or the end. */
  findOffsets(topic: string, timeMs: number): Promise<readonly number[]>;
  /** Returns whether the topic's configs keep every record since `timeMs`. False if they are unknown. */
  retainsSince(topic: string, timeMs: number): Promise<boolean>;
  /** Returns the next committed batches of some of the ranges, up to a size. The caller may free them. */
  fetch(topic: string, ranges: readonly OffsetRange[]): Promise<readonly FetchedBatches[]>;
  /** Returns the histories as their sink would store them if it read the topic now. */
  followHistories(topic: string, stored: readonly StoredHistory[]): Promise<FollowedHistories>;
  /** Returns, by partition, the first offset that a sink without a commit must deliver. */
  findSinkStarts(topic: string): Promise<ReadonlyMap<number, number>>;
  /** Returns the body of a GET request to the schema registry, or undefined if there is no such resource. */
  readRegistry(path: string): Promise<string | undefined>;
  /**
   * Returns the ArchiveSummary, or with `files` their local paths.
   *
   * @param directory where the query's process can read copies of the files. Only its parent passes it.
   */
  readArchive(topic: string, request: ArchiveRequest, directory?: string): Promise<unknown>;
}

export interface ArchiveRequest {
  /** Undefined for the archive of the topic's connector. */
  readonly url: string | undefined;
  /** Indexes into `ArchiveSummary.files`. */
  readonly files?: readonly number[] | undefined;
}

/** The version of an archive that a query reads. */
export interface ArchiveSummary {
  readonly schema: TableSchema;
  readonly files: readonly DataFile[];
  /** By partition. */
  readonly positions: ReadonlyMap<number, Position>;
  readonly retainedSinceMs: number;
  /** A notice, if another tool has deleted or added rows. */
  readonly changedRows: string | undefined;
}

export interface TopicExtent {
  /** By partition. The end is the last stable offset. */
  readonly ranges: readonly OffsetRange[];
}

/** What a sink has stored for one partition. */
export interface StoredHistory {
  readonly partition: number;
  readonly next: number;
  /** Opaque. */
  readonly history: string | undefined;
}

/** By partition, unless the topic lacks it. */
export type FollowedHistories = ReadonlyMap<number, string>;

export interface OffsetRange {
  readonly partition: number;
  readonly start: number;
  /** Exclusive. */
  readonly end: number;
}

export interface FetchedBatches {
  readonly partition: number;
  /** Batches with valid checksums, without aborted ones and markers. They can exceed the range. */
  readonly batches: Uint8Array;
  readonly nextOffset: number;
  /** Set if compaction can have removed records here. Their replacements are before this offset. */
  readonly supersededBefore?: number | undefined;
}
