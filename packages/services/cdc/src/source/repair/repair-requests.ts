// Passes a repair request from `moldau cdc verify` to the running source. The request is one of the source's
// offsets, so only a principal that may change those can make one.
//
// Invariant: the source deletes a request in the transaction that stores its repair in the plan.

import type { SourcePartition, SourceTransaction, SourceTransactions } from '@moldau/connect/toolkit';
import { isObject, parseJson } from '@moldau/schemas/data/json';
import type { SnapshotPlan } from '../snapshot/snapshot-plan.ts';

export type RepairRequest = {
  readonly id: string;
  readonly oid: number;
  /** See `PendingTable`. */
  readonly extraKeys: readonly string[];
};

export class RepairRequests {
  readonly #offsets: Pick<SourceTransactions, 'getLatest'>;
  readonly #partition: SourcePartition;
  /** The offsets can still show a request after its deletion. */
  #last: { readonly id: string; readonly state: 'planned' | 'deleted' } | undefined;

  constructor(offsets: Pick<SourceTransactions, 'getLatest'>, topicPrefix: string) {
    this.#offsets = offsets;
    this.#partition = toRequestPartition(topicPrefix);
  }

  /** Adds the repair of a new request to the plan. */
  apply(plan: SnapshotPlan): void {
    const request = this.#offsets.getLatest(this.#partition);
    if (!isRequest(request) || request.id === this.#last?.id) return;
    plan.request(({ oid }) => oid === request.oid, 'repair');
    const pending = plan.pending.find(({ oid }) => oid === request.oid);
    if (pending !== undefined) pending.extraKeys = request.extraKeys;
    plan.isChanged = true;
    this.#last = { id: request.id, state: 'planned' };
  }

  /** Call it in each transaction, after the position has been set. */
  acknowledge(tx: Pick<SourceTransaction, 'setOffset'>): void {
    if (this.#last?.state !== 'planned') return;
    tx.setOffset(this.#partition, null);
    this.#last = { ...this.#last, state: 'deleted' };
  }
}

export function toRequestPartition(topicPrefix: string): SourcePartition {
  return { server: topicPrefix, state: 'request' };
}

function isRequest(value: unknown): value is RepairRequest {
  if (!isObject(value) || typeof value.id !== 'string' || typeof value.oid !== 'number') return false;
  return Array.isArray(value.extraKeys) && value.extraKeys.every(isJson);
}

function isJson(text: unknown): boolean {
  try {
    return typeof text === 'string' && isObject(parseJson(text));
  } catch {
    return false;
  }
}
