// A span is a range of adjacent records with the same delivery state. A span list is sorted, has no gaps, and
// merges equal neighbours.
import type { OffsetRange } from './delivery.ts';

export interface Span extends OffsetRange {
  readonly state: 'available' | 'acquired' | 'done';
  readonly deliveryCount: number;
  /** Size of the range in which these records were first delivered. Throttling is relative to it. */
  readonly firstDeliverySize: number;
  /** Meaningful only while the span is acquired. */
  readonly memberId: string;
  readonly lockedUntilMs: number;
  /** The pending state change, and the write that persists it. */
  readonly change: SpanChange | undefined;
}

export interface SpanChange {
  readonly writeId: number;
  readonly to: 'available' | 'done';
  readonly deliveryCount: number;
}

const IDLE = { memberId: '', lockedUntilMs: 0, change: undefined } as const;

export const available = (deliveryCount: number) => ({ ...IDLE, state: 'available', deliveryCount }) as const;
/** Done spans drop their delivery count, so that adjacent ones always merge. */
export const DONE = { ...IDLE, state: 'done', deliveryCount: 0, firstDeliverySize: 0 } as const;

export const isAvailable = ({ state, change }: Span): boolean =>
  state === 'available' && change === undefined;

export const rangeLength = ({ firstOffset, lastOffset }: OffsetRange): number => lastOffset - firstOffset + 1;

export class SpanList {
  #spans: Span[] = [];

  get size(): number {
    return this.#spans.length;
  }

  get first(): Span | undefined {
    return this.#spans[0];
  }

  get last(): Span | undefined {
    return this.#spans.at(-1);
  }

  /** Returns a snapshot, so the list can be modified during iteration. */
  all(): readonly Span[] {
    return [...this.#spans];
  }

  find(matches: (span: Span) => boolean): Span | undefined {
    return this.#spans.find(matches);
  }

  /** Counts the records in matching spans. */
  count(matches: (span: Span) => boolean): number {
    let count = 0;
    for (const span of this.#spans) if (matches(span)) count += rangeLength(span);
    return count;
  }

  /** Appends a span that directly follows the last one. */
  add(span: Span): void {
    appendMerging(this.#spans, span);
  }

  removeFirst(): void {
    this.#spans.shift();
  }

  removeBefore(offset: number): void {
    this.#spans = this.within(offset, Infinity);
  }

  /** Returns the spans that overlap the range, trimmed to it. */
  within(firstOffset: number, lastOffset: number): Span[] {
    const found: Span[] = [];
    for (let index = this.#indexOf(firstOffset); index < this.#spans.length; index++) {
      const span = this.#spans[index] as Span;
      if (span.firstOffset > lastOffset) break;
      found.push(trim(span, firstOffset, lastOffset));
    }
    return found;
  }

  /** Applies `change` to the records in the range, splitting and merging spans as needed. */
  update({ firstOffset, lastOffset }: OffsetRange, change: (span: Span) => Span): void {
    const from = Math.max(0, this.#indexOf(firstOffset) - 1);
    const changed: Span[] = [];
    let index = from;
    for (; index < this.#spans.length; index++) {
      const span = this.#spans[index] as Span;
      if (span.firstOffset > lastOffset + 1) break;
      if (span.firstOffset < firstOffset) appendMerging(changed, trim(span, span.firstOffset, firstOffset - 1));
      if (span.lastOffset >= firstOffset && span.firstOffset <= lastOffset)
        appendMerging(changed, change(trim(span, firstOffset, lastOffset)));
      if (span.lastOffset > lastOffset) appendMerging(changed, trim(span, lastOffset + 1, span.lastOffset));
    }
    this.#spans.splice(from, index - from, ...changed);
  }

  /** Returns the index of the span that contains the offset, or of the first span after it. */
  #indexOf(offset: number): number {
    let low = 0;
    let high = this.#spans.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#spans[middle] as Span).lastOffset < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

const trim = (span: Span, firstOffset: number, lastOffset: number): Span => ({
  ...span,
  firstOffset: Math.max(span.firstOffset, firstOffset),
  lastOffset: Math.min(span.lastOffset, lastOffset),
});

function appendMerging(spans: Span[], span: Span): void {
  const last = spans.at(-1);
  const canMerge =
    last?.state === span.state &&
    last.deliveryCount === span.deliveryCount &&
    last.firstDeliverySize === span.firstDeliverySize &&
    last.memberId === span.memberId &&
    last.lockedUntilMs === span.lockedUntilMs &&
    last.change?.writeId === span.change?.writeId &&
    last.change?.to === span.change?.to &&
    last.change?.deliveryCount === span.change?.deliveryCount;
  if (canMerge) spans[spans.length - 1] = { ...last, lastOffset: span.lastOffset };
  else spans.push(span);
}
