import { StoredDeliveryState, type StateBatch } from '../coordinator/share/stored-batches.ts';
import {
  AcknowledgeType,
  type AcknowledgedBatch,
  type DeliveryLimits,
  type ArchivedRange,
  type OffsetRange,
  type StateChange,
} from './delivery.ts';
import type { Span } from './spans.ts';

/** Collects the state changes of acknowledgements and coalesces them into state batches for one write. */
export class StateChangeBuilder implements StateChange {
  readonly stored: StateBatch[] = [];
  readonly archived: ArchivedRange[] = [];
  readonly #writeId: number;
  readonly #limits: DeliveryLimits;

  constructor(writeId: number, limits: DeliveryLimits) {
    this.#writeId = writeId;
    this.#limits = limits;
  }

  /** Records the acknowledgement and returns the span with its pending change. */
  acknowledge(span: Span, type: number, deliveryCount: number): Span {
    const { firstOffset, lastOffset } = span;
    const isExhausted = type === AcknowledgeType.RELEASE && deliveryCount >= this.#limits.deliveryCountLimit;
    if (isExhausted || type === AcknowledgeType.REJECT)
      this.archived.push({
        firstOffset,
        lastOffset,
        deliveryCount,
        reason: isExhausted ? 'exhausted' : 'rejected',
      });
    const deliveryState = isExhausted ? StoredDeliveryState.ARCHIVED : toDeliveryState(type);
    const last = this.stored.at(-1);
    if (
      last?.lastOffset === firstOffset - 1 &&
      last.deliveryState === deliveryState &&
      last.deliveryCount === deliveryCount
    )
      this.stored[this.stored.length - 1] = { ...last, lastOffset };
    else this.stored.push({ firstOffset, lastOffset, deliveryState, deliveryCount });
    const to = deliveryState === StoredDeliveryState.AVAILABLE ? 'available' : 'done';
    return { ...span, change: { writeId: this.#writeId, to, deliveryCount } };
  }
}

function toDeliveryState(type: number): StoredDeliveryState {
  if (type === AcknowledgeType.ACCEPT) return StoredDeliveryState.ACKNOWLEDGED;
  return type === AcknowledgeType.RELEASE ? StoredDeliveryState.AVAILABLE : StoredDeliveryState.ARCHIVED;
}

/** Splits an acknowledgement batch into runs of offsets with the same type. */
export function splitIntoRuns({
  firstOffset,
  lastOffset,
  acknowledgeTypes,
}: AcknowledgedBatch): (OffsetRange & { readonly type: number })[] {
  const [only = AcknowledgeType.GAP] = acknowledgeTypes;
  if (acknowledgeTypes.length <= 1) return [{ firstOffset, lastOffset, type: only }];
  const runs: { firstOffset: number; lastOffset: number; type: number }[] = [];
  for (const [at, type] of acknowledgeTypes.entries()) {
    const last = runs.at(-1);
    if (last?.type === type) last.lastOffset++;
    else runs.push({ firstOffset: firstOffset + at, lastOffset: firstOffset + at, type });
  }
  return runs;
}
