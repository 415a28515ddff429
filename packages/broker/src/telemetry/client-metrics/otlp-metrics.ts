// Decodes the numeric values from OpenTelemetry's MetricsData (v1) Protocol Buffers message. The field
// numbers are:
//
//   MetricsData > ResourceMetrics 1 > ScopeMetrics 2 > Metric 2: name 1, gauge 5 | sum 7
//   gauge or sum > data point 1: attributes 7, double 4 | integer 6, flags 8
//
// Kafka clients push only gauges and sums. Histograms and summaries are counted as skipped.
import { ProtobufReader, type FieldBudget } from './protobuf-reader.ts';

/** One data point of a metric. */
export interface MetricPoint {
  readonly name: string;
  /** Sorted by name. */
  readonly attributes: readonly (readonly [name: string, value: string])[];
  /**
   * `gauge` is the current value, `total` a sum since the client started, and `delta` the increase since the
   * last push.
   */
  readonly kind: 'gauge' | 'total' | 'delta';
  readonly value: number;
}

export interface DecodedMetrics {
  readonly points: readonly MetricPoint[];
  /** The number of data points that were of another type, had no value, or exceeded `maxPoints`. */
  readonly skipped: number;
}

/**
 * The limit on fields per push, at any depth. It allows for thousands of partitions. Each field costs up to a
 * microsecond of event loop time.
 */
export const MAX_FIELDS_PER_PUSH = 100_000;

const DELTA = 1;
const NO_RECORDED_VALUE = 1;

/** @throws ProtobufError if the bytes are not a valid message */
export function decodeMetrics(bytes: Uint8Array, maxPoints: number): DecodedMetrics {
  const budget = { remaining: MAX_FIELDS_PER_PUSH };
  const decoder = new MetricsDecoder(maxPoints, budget);
  for (const resource of messagesIn(bytes, 1, budget))
    for (const scope of messagesIn(resource, 2, budget))
      for (const metric of messagesIn(scope, 2, budget)) decoder.metric(metric);
  return { points: decoder.points, skipped: decoder.skipped };
}

class MetricsDecoder {
  readonly points: MetricPoint[] = [];
  skipped = 0;
  readonly #maxPoints: number;
  readonly #budget: FieldBudget;

  constructor(maxPoints: number, budget: FieldBudget) {
    this.#maxPoints = maxPoints;
    this.#budget = budget;
  }

  metric(bytes: Uint8Array): void {
    const reader = new ProtobufReader(bytes, this.#budget);
    let name = '';
    // The name may follow the values.
    const found: { readonly sum: boolean; readonly body: Uint8Array }[] = [];
    while (reader.next()) {
      if (reader.field === 1) name = reader.readString();
      else if (reader.field === 5 || reader.field === 7)
        found.push({ sum: reader.field === 7, body: reader.readBytes() });
      else if (reader.field >= 9 && reader.field <= 11) this.#skipPoints(reader.readBytes());
      else reader.skip();
    }
    for (const { sum, body } of found) this.#points(name, sum, body);
  }

  #points(name: string, sum: boolean, body: Uint8Array): void {
    const kind = sum ? (temporality(body, this.#budget) === DELTA ? 'delta' : 'total') : 'gauge';
    for (const point of messagesIn(body, 1, this.#budget)) {
      const read = this.points.length < this.#maxPoints ? readPoint(point, this.#budget) : undefined;
      if (read === undefined) this.skipped += 1;
      else this.points.push({ name, kind, ...read });
    }
  }

  #skipPoints(body: Uint8Array): void {
    for (const _point of messagesIn(body, 1, this.#budget)) this.skipped += 1;
  }
}

function temporality(sum: Uint8Array, budget: FieldBudget): number {
  const reader = new ProtobufReader(sum, budget);
  let found = 0;
  while (reader.next()) {
    if (reader.field === 2) found = reader.readVarint();
    else reader.skip();
  }
  return found;
}

/** Returns undefined if the data point has no value. */
function readPoint(
  bytes: Uint8Array,
  budget: FieldBudget,
): Pick<MetricPoint, 'attributes' | 'value'> | undefined {
  const reader = new ProtobufReader(bytes, budget);
  let value: number | undefined;
  let flags = 0;
  const attributes: [string, string][] = [];
  while (reader.next()) {
    if (reader.field === 4) value = reader.readDouble();
    else if (reader.field === 6) value = reader.readFixed64();
    else if (reader.field === 7) attributes.push(readAttribute(reader.readBytes(), budget));
    else if (reader.field === 8 && reader.wireType === 0) flags = reader.readVarint();
    else reader.skip();
  }
  if (value === undefined || flags % 2 === NO_RECORDED_VALUE) return undefined;
  return { attributes: attributes.sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0)), value };
}

function readAttribute(bytes: Uint8Array, budget: FieldBudget): [string, string] {
  const reader = new ProtobufReader(bytes, budget);
  let [key, value] = ['', ''];
  while (reader.next()) {
    if (reader.field === 1) key = reader.readString();
    else if (reader.field === 2) value = readAnyValue(reader.readBytes(), budget);
    else reader.skip();
  }
  return [key, value];
}

/** Reads an AnyValue as a string. Arrays and maps, which clients do not use here, become empty strings. */
function readAnyValue(bytes: Uint8Array, budget: FieldBudget): string {
  const reader = new ProtobufReader(bytes, budget);
  let text = '';
  while (reader.next()) {
    if (reader.field === 1) text = reader.readString();
    else if (reader.field === 2) text = String(reader.readVarint() !== 0);
    else if (reader.field === 3) text = String(reader.readVarint());
    else if (reader.field === 4) text = String(reader.readDouble());
    else reader.skip();
  }
  return text;
}

/** Yields the embedded messages that have the given field number. */
function* messagesIn(bytes: Uint8Array, number: number, budget: FieldBudget): IterableIterator<Uint8Array> {
  const reader = new ProtobufReader(bytes, budget);
  while (reader.next()) {
    if (reader.field === number) yield reader.readBytes();
    else reader.skip();
  }
}
