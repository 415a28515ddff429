// Decodes the numeric values from OpenTelemetry's MetricsData (v1) Protocol Buffers message. The field
// numbers are:
//
//   MetricsData > ResourceMetrics 1 > ScopeMetrics 2 > Metric 2: name 1, gauge 5 | sum 7
//   gauge or sum > data point 1: attributes 7, double 4 | integer 6, flags 8
//
// Kafka clients push only gauges and sums. Histograms and summaries are counted as skipped.

// A minimal Protocol Buffers reader for OTLP metrics. Fields may come in any order, and unknown fields can be
// skipped.
//
//   message:  [tag][value] [tag][value] ...       tag: (field number << 3) | wire type, a varint
//   types:    0 varint    1 eight bytes    2 length, then that many bytes    5 four bytes
//
// Invariants: for any input, reading terminates and either yields fields or throws ProtobufError.

export class ProtobufError extends Error {
  override readonly name = 'ProtobufError';
}

export const WireType = { VARINT: 0, I64: 1, LEN: 2, I32: 5 } as const;

/** A 64-bit varint has at most ten bytes. */
const MAX_VARINT_BYTES = 10;

/**
 * The number of fields that may still be read, shared by a message and its nested messages. A field can be as
 * small as two bytes, but costs time and memory.
 */
export interface FieldBudget {
  remaining: number;
}

/** Iterates over the fields of one message. Call `next`, then either the matching `read` method or `skip`. */
export class ProtobufReader {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #budget: FieldBudget;
  #position = 0;
  /** The number and wire type of the current field. */
  field = 0;
  wireType = 0;

  constructor(bytes: Uint8Array, budget: FieldBudget) {
    this.#bytes = bytes;
    this.#budget = budget;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  }

  /** Moves to the next field. Returns false at the end. */
  next(): boolean {
    if (this.#position >= this.#bytes.length) return false;
    if (this.#budget.remaining === 0) throw new ProtobufError('the message has too many fields');
    this.#budget.remaining -= 1;
    const tag = this.#varint();
    this.field = Math.floor(tag / 8);
    this.wireType = tag % 8;
    if (this.field === 0) throw new ProtobufError('invalid field number 0');
    return true;
  }

  /** Loses precision above 2^53. Negative values are read as unsigned. */
  readVarint(): number {
    this.#expect(WireType.VARINT);
    return this.#varint();
  }

  readDouble(): number {
    this.#expect(WireType.I64);
    return this.#view.getFloat64(this.#advance(8), true);
  }

  /** Reads a signed 64-bit integer. Loses precision above 2^53. */
  readFixed64(): number {
    this.#expect(WireType.I64);
    return Number(this.#view.getBigInt64(this.#advance(8), true));
  }

  /** Returns a view, not a copy. */
  readBytes(): Uint8Array {
    this.#expect(WireType.LEN);
    const length = this.#varint();
    const start = this.#advance(length);
    return this.#bytes.subarray(start, start + length);
  }

  readString(): string {
    const bytes = this.readBytes();
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8');
  }

  skip(): void {
    switch (this.wireType) {
      case WireType.VARINT:
        this.#varint();
        break;
      case WireType.I64:
        this.#advance(8);
        break;
      case WireType.LEN:
        this.#advance(this.#varint());
        break;
      case WireType.I32:
        this.#advance(4);
        break;
      default:
        throw new ProtobufError(`invalid wire type ${this.wireType}`);
    }
  }

  #expect(wireType: number): void {
    if (this.wireType !== wireType)
      throw new ProtobufError(`field ${this.field} has wire type ${this.wireType}, not ${wireType}`);
  }

  #varint(): number {
    let value = 0;
    let scale = 1;
    for (let count = 0; count < MAX_VARINT_BYTES; count++) {
      const byte = this.#bytes[this.#advance(1)] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
      scale *= 128;
    }
    throw new ProtobufError(`a varint has more than ${MAX_VARINT_BYTES} bytes`);
  }

  /** Advances by `count` bytes and returns their start position. */
  #advance(count: number): number {
    const start = this.#position;
    if (count > this.#bytes.length - start)
      throw new ProtobufError(
        `${count} bytes are needed at position ${start}, but only ${this.#bytes.length - start} remain`,
      );
    this.#position = start + count;
    return start;
  }
}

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
