// Tracks which records were acknowledged to producers and which were consumed.
//
// A record is identified by (producer, sequence). A producer sends its sequences in order, to partition
// `sequence % partitions`. The ledger uses fixed-size bit sets, so any memory growth during a run comes from
// the client.
//
// Invariants: a record is marked acknowledged only when its send promise resolves, and seen only when a
// consumer receives it.

/** The size of the producer and sequence fields at the start of a record value. */
const ID_BYTES = 8;

export class Ledger {
  readonly producers: number;
  readonly capacity: number;
  readonly #acknowledged: Uint8Array;
  readonly #seen: Uint8Array;
  acknowledged = 0;
  /** The number of distinct records seen. */
  seen = 0;
  /** The number of duplicate deliveries. */
  repeated = 0;

  /** @param capacity the maximum number of sequences per producer */
  constructor(producers: number, capacity: number) {
    this.producers = producers;
    this.capacity = capacity;
    this.#acknowledged = new Uint8Array(Math.ceil((producers * capacity) / 8));
    this.#seen = new Uint8Array(this.#acknowledged.length);
  }

  acknowledge(producer: number, sequence: number): void {
    if (setBit(this.#acknowledged, this.#index(producer, sequence))) this.acknowledged += 1;
  }

  markSeen(producer: number, sequence: number): void {
    if (setBit(this.#seen, this.#index(producer, sequence))) this.seen += 1;
    else this.repeated += 1;
  }

  /** Returns the records that were acknowledged but not seen. */
  missing(): { readonly producer: number; readonly sequence: number }[] {
    const missing = [];
    for (const [at, byte] of this.#acknowledged.entries()) {
      let bits = byte & ~(this.#seen[at] as number);
      for (let bit = 0; bits !== 0; bit++, bits >>= 1) {
        const index = at * 8 + bit;
        if ((bits & 1) === 1)
          missing.push({ producer: Math.floor(index / this.capacity), sequence: index % this.capacity });
      }
    }
    return missing;
  }

  /** Returns a copy that has the same acknowledgements and no seen records. */
  withNothingSeen(): Ledger {
    const copy = new Ledger(this.producers, this.capacity);
    copy.#acknowledged.set(this.#acknowledged);
    copy.acknowledged = this.acknowledged;
    return copy;
  }

  #index(producer: number, sequence: number): number {
    if (producer >= this.producers || sequence >= this.capacity)
      throw new RangeError(`no record ${producer}/${sequence} was sent`);
    return producer * this.capacity + sequence;
  }
}

/** Sets a bit and returns true if it was clear. */
function setBit(bits: Uint8Array, index: number): boolean {
  const mask = 1 << (index & 7);
  const before = bits[index >> 3] as number;
  bits[index >> 3] = before | mask;
  return (before & mask) === 0;
}

export function encodeValue(producer: number, sequence: number, bytes: number): Uint8Array {
  const value = Buffer.alloc(Math.max(ID_BYTES, bytes), '.');
  value.writeUInt32BE(producer, 0);
  value.writeUInt32BE(sequence, 4);
  return value;
}

export function decodeValue(value: Uint8Array): { readonly producer: number; readonly sequence: number } {
  const view = new DataView(value.buffer, value.byteOffset, value.byteLength);
  return { producer: view.getUint32(0), sequence: view.getUint32(4) };
}
