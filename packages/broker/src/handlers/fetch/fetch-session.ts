// A fetch session (KIP-227) remembers a consumer's partitions, so that requests and responses contain only
// changes.
//
//   client                                     broker
//   full fetch, id 0, epoch 0      -------->   creates session 7     --> all partitions, session id 7
//   id 7, epoch 1, changes only    -------->   updates the session   --> changed partitions only
//   id 7, epoch 2 ...
//   id 7, epoch -1                 -------->   closes the session    --> all partitions
//
// Invariants:
// - A partition that returned data moves to the back, so no partition starves.
// - Each epoch is accepted once.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { FetchRequest } from '@moldau/protocol/generated/fetch.ts';
import { TOPIC_IDS_VERSION, type FetchTargets } from './fetch-targets.ts';

export const INITIAL_EPOCH = 0;
export const FINAL_EPOCH = -1;
const MAX_EPOCH = 0x7fff_ffff;

export class FetchSession {
  readonly id: number;
  readonly usesTopicIds: boolean;
  readonly targets: FetchTargets;
  #epoch = 1;
  createdMs: number;
  lastUsedMs: number;

  constructor(id: number, usesTopicIds: boolean, targets: FetchTargets, nowMs: number) {
    this.id = id;
    this.usesTopicIds = usesTopicIds;
    this.targets = targets;
    this.createdMs = nowMs;
    this.lastUsedMs = nowMs;
  }

  /** The epoch that the next request must carry. */
  get epoch(): number {
    return this.#epoch;
  }

  /**
   * Validates an incremental request and advances the epoch. On NONE, the caller applies the request to
   * `targets`. On an error, the client must start a new session.
   */
  accept(request: FetchRequest, version: number, nowMs: number): ErrorCode {
    if (request.sessionEpoch !== this.#epoch) return ErrorCode.INVALID_FETCH_SESSION_EPOCH;
    if (this.usesTopicIds !== version >= TOPIC_IDS_VERSION) return ErrorCode.FETCH_SESSION_TOPIC_ID_ERROR;
    this.#epoch = this.#epoch === MAX_EPOCH ? 1 : this.#epoch + 1;
    this.lastUsedMs = nowMs;
    return ErrorCode.NONE;
  }
}
