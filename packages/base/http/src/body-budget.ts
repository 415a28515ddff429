// Reads JSON request bodies within a memory budget. The size of a body says little about its cost: 16 MiB of
// `{},` become a gigabyte of objects. So a body is charged its estimated size in the heap while it arrives,
// before anything parses it.
//
// Invariants:
// - An owner never holds more of the budget than remains free, so one owner can take at most half.
// - A small body is always accepted. The limit on requests bounds the total of those.
import { HttpError } from './http-error.ts';

const SMALL_BODY_COST = 32 * 1024;
/** The memory of a Buffer object. A client can send each byte in a chunk of its own. */
const CHUNK_COST = 256;
const [QUOTE, BACKSLASH, COMMA, OPEN_ARRAY, OPEN_OBJECT] = Buffer.from('"\\,[{');

export interface BodyCosts {
  readonly budgetBytes: number;
  /** The memory that handling a request needs for each byte of its body. */
  readonly perByte: number;
  /** The additional memory for each JSON value, in bytes. */
  readonly perValue: number;
}

export interface IncomingBody {
  /** A user, or the address of a client that has not authenticated. */
  readonly owner: string;
  readonly chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
  /** The Content-Length header, or 0. */
  readonly declaredBytes: number;
  readonly maxBytes: number;
}

/** Counts a body of which this much is known. It throws if the body is too large. */
type Charge = (bytes: number, values: number, chunks: number) => void;

export class BodyBudget {
  readonly #costs: BodyCosts;
  readonly #usedByOwner = new Map<string, number>();
  #used = 0;

  constructor(costs: BodyCosts) {
    this.#costs = costs;
  }

  /**
   * Reads the body, and counts it until `handle` has settled.
   *
   * @throws HttpError 400 if the body is incomplete, 413 if it is too large, or 429 if it does not fit now
   */
  async run<Result>(incoming: IncomingBody, handle: (body: Buffer) => Promise<Result>): Promise<Result> {
    const { owner, maxBytes } = incoming;
    const { perByte, perValue } = this.#costs;
    let held = 0;
    const charge: Charge = (bytes, values, chunks) => {
      if (bytes > maxBytes)
        throw new HttpError(413, `The request body exceeds the limit of ${maxBytes} bytes.`);
      const cost = perByte * bytes + perValue * values + CHUNK_COST * chunks;
      if (cost > SMALL_BODY_COST) this.#check(owner, cost, cost - held);
      this.#count(owner, cost - held);
      held = cost;
    };
    try {
      return await handle(await read(incoming, charge));
    } finally {
      this.#count(owner, -held);
    }
  }

  #check(owner: string, cost: number, added: number): void {
    const { budgetBytes } = this.#costs;
    const toMib = (bytes: number): number => Math.ceil(bytes / 2 ** 20);
    if (cost > budgetBytes / 2)
      throw new HttpError(
        413,
        `The request body would need at least ${toMib(cost)} MiB of memory, but the limit is ` +
          `${toMib(budgetBytes / 2)} MiB. Split it into several requests.`,
      );
    if ((this.#usedByOwner.get(owner) ?? 0) + added > budgetBytes - this.#used - added)
      throw new HttpError(429, 'Too many request bodies are in progress. Retry in a moment.');
  }

  #count(owner: string, bytes: number): void {
    this.#used += bytes;
    const own = (this.#usedByOwner.get(owner) ?? 0) + bytes;
    if (own === 0) this.#usedByOwner.delete(owner);
    else this.#usedByOwner.set(owner, own);
  }
}

async function read({ chunks, declaredBytes }: IncomingBody, charge: Charge): Promise<Buffer> {
  charge(declaredBytes, 0, 0);
  const [received, counter] = [[] as Uint8Array[], new JsonValueCounter()];
  let bytes = 0;
  try {
    for await (const chunk of chunks) {
      bytes += chunk.length;
      charge(Math.max(bytes, declaredBytes), counter.add(chunk), received.push(chunk));
    }
  } catch (error) {
    throw error instanceof HttpError ? error : new HttpError(400, 'The request body is incomplete.');
  }
  return Buffer.concat(received);
}

/** Finds an upper bound for the number of nested values that a parser creates, even for invalid JSON. */
class JsonValueCounter {
  #count = 0;
  #isInString = false;
  /** 1 if the previous chunk ended with a backslash that escapes the next byte, else 0. */
  #skip = 0;

  /** Returns the count so far. */
  add(chunk: Uint8Array): number {
    let i = this.#skip;
    for (; i < chunk.length; i++) {
      const byte = chunk[i];
      if (byte === QUOTE) this.#isInString = !this.#isInString;
      else if (this.#isInString) i += byte === BACKSLASH ? 1 : 0;
      else if (byte === COMMA || byte === OPEN_ARRAY || byte === OPEN_OBJECT) this.#count += 1;
    }
    this.#skip = i - chunk.length;
    return this.#count;
  }
}
