// Decodes the numeric values from OpenTelemetry's MetricsData (v1) Protocol Buffers message. These fields are
// read (field numbers in parentheses):
//
//   MetricsData       resource metrics (1)
//   ResourceMetrics   scope metrics (2)
//   ScopeMetrics      metrics (2)
//   Metric            name (1), gauge (5) or sum (7)
//   Gauge, Sum        data points (1); a sum also has a temporality (2)
//   data point        double (4) or integer (6), attributes (7), flags (8)
// Kafka clients push only gauges and sums. Histograms and summaries are counted as skipped.
// The fields are read with protobufjs's wire reader, because its generated decoders cannot limit the number
// of fields. Import this module lazily, so that the library is loaded only when a client pushes.
// Invariants: for any input, decoding terminates and either returns points or throws ProtobufError.
import protobuf from 'protobufjs/minimal.js';

export class ProtobufError extends Error {
  override readonly name = 'ProtobufError';
}

const VARINT = 0;
const I64 = 1;
const LEN = 2;
const START_GROUP = 3;

/**
 * The number of fields that can still be read. A message and its nested messages share one budget. The limit
 * is needed because a field can be as small as two bytes on the wire but still costs time and memory.
 */
interface FieldBudget {
  remaining: number;
}

/** Iterates over the fields of one message. Call `next`, then either read the value or `skip` it. */
class Fields {
  readonly #reader: protobuf.Reader;
  readonly #budget: FieldBudget;
  /** The number and wire type of the current field. */
  number = 0;
  wireType = 0;

  constructor(bytes: Uint8Array, budget: FieldBudget) {
    this.#reader = protobuf.Reader.create(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength));
    this.#budget = budget;
  }

  /** Moves to the next field. Returns false at the end. */
  next(): boolean {
    if (this.#reader.pos >= this.#reader.len) return false;
    if (this.#budget.remaining-- === 0) throw new ProtobufError('the message has too many fields');
    const tag = this.#reader.tag();
    this.number = tag >>> 3;
    this.wireType = tag & 7;
    // OTLP does not use protobuf groups, and skipping a group would read fields without counting them against
    // the budget.
    if (this.number === 0 || this.wireType === START_GROUP) throw new ProtobufError(`invalid tag ${tag}`);
    return true;
  }

  /** Checks the wire type and returns the reader, positioned at the value. */
  value(wireType: number): protobuf.Reader {
    if (this.wireType === wireType) return this.#reader;
    throw new ProtobufError(`field ${this.number} has wire type ${this.wireType}, not ${wireType}`);
  }

  skip(): void {
    this.#reader.skipType(this.wireType);
  }
}

/** Converts a 64-bit integer to a number, which loses precision above 2^53. */
const toNumber = (long: protobuf.Long, unsigned: boolean): number =>
  protobuf.util.LongBits.from(long).toNumber(unsigned);

/** One data point of a metric. */
export interface MetricPoint {
  readonly name: string;
  /** The point's attributes, sorted by name. */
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
  /** The number of data points that were neither gauges nor sums, had no value, or exceeded `maxPoints`. */
  readonly skipped: number;
}

/**
 * The maximum number of fields per push, including nested fields. It is enough for the metrics of thousands
 * of partitions. Each field costs up to a microsecond of event loop time.
 */
export const MAX_FIELDS_PER_PUSH = 100_000;

const DELTA = 1;
const NO_RECORDED_VALUE = 1;

/**
 * Decodes up to `maxPoints` data points from a MetricsData message.
 * @throws ProtobufError if the bytes are not a valid message
 */
export function decodeMetrics(bytes: Uint8Array, maxPoints: number): DecodedMetrics {
  const budget = { remaining: MAX_FIELDS_PER_PUSH };
  const decoder = new MetricsDecoder(maxPoints, budget);
  try {
    for (const resource of messagesIn(bytes, 1, budget))
      for (const scope of messagesIn(resource, 2, budget))
        for (const metric of messagesIn(scope, 2, budget)) decoder.readMetric(metric);
  } catch (cause) {
    // protobufjs has no error class of its own.
    throw cause instanceof ProtobufError ? cause : new ProtobufError((cause as Error).message, { cause });
  }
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

  readMetric(bytes: Uint8Array): void {
    const fields = new Fields(bytes, this.#budget);
    let name = '';
    // Collect the gauges and sums before decoding them, because the metric's name can come after them.
    const found: { readonly isSum: boolean; readonly body: Uint8Array }[] = [];
    while (fields.next()) {
      if (fields.number === 1) name = fields.value(LEN).string();
      else if (fields.number === 5 || fields.number === 7)
        found.push({ isSum: fields.number === 7, body: fields.value(LEN).bytes() });
      else if (fields.number >= 9 && fields.number <= 11) this.#skipPoints(fields.value(LEN).bytes());
      else fields.skip();
    }
    for (const { isSum, body } of found) this.#readPoints(name, isSum, body);
  }

  #readPoints(name: string, isSum: boolean, body: Uint8Array): void {
    const kind = isSum ? (temporality(body, this.#budget) === DELTA ? 'delta' : 'total') : 'gauge';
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
  const fields = new Fields(sum, budget);
  let found = 0;
  while (fields.next()) {
    if (fields.number === 2) found = fields.value(VARINT).uint32();
    else fields.skip();
  }
  return found;
}

/** Decodes one data point. Returns undefined if it has no value. */
function readPoint(
  bytes: Uint8Array,
  budget: FieldBudget,
): Pick<MetricPoint, 'attributes' | 'value'> | undefined {
  const fields = new Fields(bytes, budget);
  let value: number | undefined;
  let flags = 0;
  const attributes: [string, string][] = [];
  while (fields.next()) {
    if (fields.number === 4) value = fields.value(I64).double();
    else if (fields.number === 6) value = toNumber(fields.value(I64).sfixed64(), false);
    else if (fields.number === 7) attributes.push(readAttribute(fields.value(LEN).bytes(), budget));
    else if (fields.number === 8 && fields.wireType === VARINT) flags = fields.value(VARINT).uint32();
    else fields.skip();
  }
  if (value === undefined || flags % 2 === NO_RECORDED_VALUE) return undefined;
  return { attributes: attributes.sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0)), value };
}

function readAttribute(bytes: Uint8Array, budget: FieldBudget): [string, string] {
  const fields = new Fields(bytes, budget);
  let [key, value] = ['', ''];
  while (fields.next()) {
    if (fields.number === 1) key = fields.value(LEN).string();
    else if (fields.number === 2) value = readAnyValue(fields.value(LEN).bytes(), budget);
    else fields.skip();
  }
  return [key, value];
}

/**
 * Reads an attribute value (AnyValue) as a string. Arrays and maps, which Kafka clients do not use in
 * attributes, become empty strings.
 */
function readAnyValue(bytes: Uint8Array, budget: FieldBudget): string {
  const fields = new Fields(bytes, budget);
  let text = '';
  while (fields.next()) {
    if (fields.number === 1) text = fields.value(LEN).string();
    else if (fields.number === 2) text = String(fields.value(VARINT).bool());
    else if (fields.number === 3) text = String(toNumber(fields.value(VARINT).uint64(), true));
    else if (fields.number === 4) text = String(fields.value(I64).double());
    else fields.skip();
  }
  return text;
}

/** Yields the embedded messages that have the given field number. */
function* messagesIn(bytes: Uint8Array, number: number, budget: FieldBudget): IterableIterator<Uint8Array> {
  const fields = new Fields(bytes, budget);
  while (fields.next()) {
    if (fields.number === number) yield fields.value(LEN).bytes();
    else fields.skip();
  }
}
