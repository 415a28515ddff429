// A span is a range of adjacent records with the same delivery state. A span list is sorted, has no gaps, and
// merges equal neighbours.
import { binarySearch } from '@moldau/primitives';
import type { ArchivedRange, OffsetRange } from './delivery.ts';

export type SettledState = 'available' | 'done' | ArchivedRange['reason'];

export interface Span extends OffsetRange {
  readonly state: SettledState | 'acquired';
  readonly deliveryCount: number;
  /**
   * The size, in records, of the range that these records were first delivered in. After several failed
   * deliveries, only a fraction of this many records is delivered at a time (see `throttledSize`).
   */
  readonly firstDeliverySize: number;
  /** The member that holds the records. Meaningful only while the span is acquired. */
  readonly memberId: string;
  /** When the acquisition lock expires. In an available span, when the release backoff ends, or 0. */
  readonly lockedUntilMs: number;
  /**
   * The pending state change, including the ID of the write that persists it. Undefined if no change is
   * pending.
   */
  readonly change: SpanChange | undefined;
}

interface SpanChange {
  readonly writeId: number;
  readonly to: SettledState;
  readonly deliveryCount: number;
  /** When the release backoff ends, or 0 if there is none. */
  readonly lockedUntilMs: number;
}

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

  /** Counts the records in the spans for which `matches` returns true. */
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
      if (span.firstOffset < firstOffset)
        appendMerging(changed, trim(span, span.firstOffset, firstOffset - 1));
      if (span.lastOffset >= firstOffset && span.firstOffset <= lastOffset)
        appendMerging(changed, change(trim(span, firstOffset, lastOffset)));
      if (span.lastOffset > lastOffset) appendMerging(changed, trim(span, lastOffset + 1, span.lastOffset));
    }
    this.#spans.splice(from, index - from, ...changed);
  }

  /** Returns the index of the span that contains the offset, or of the first span after it. */
  #indexOf(offset: number): number {
    return binarySearch(0, this.#spans.length, (index) => this.#spans[index]!.lastOffset < offset);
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
    last.change?.lockedUntilMs === span.change?.lockedUntilMs &&
    last.change?.deliveryCount === span.change?.deliveryCount;
  if (canMerge) spans[spans.length - 1] = { ...last, lastOffset: span.lastOffset };
  else spans.push(span);
}
