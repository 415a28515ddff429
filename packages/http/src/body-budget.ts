// Reads JSON request bodies within a memory budget. The size of a body says little about its cost: 16 MiB of
// `{},` become a gigabyte of objects. So a body is charged its size while it arrives, and its estimated size
// in the heap before anything parses it.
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
    let held = 0;
    const charge = (bytes: number, cost: number): void => {
      if (bytes > maxBytes)
        throw new HttpError(413, `The request body exceeds the limit of ${maxBytes} bytes.`);
      if (cost <= held) return;
      if (cost > SMALL_BODY_COST) this.#check(owner, cost, cost - held);
      this.#count(owner, cost - held);
      held = cost;
    };
    try {
      const body = await read(incoming, charge);
      const { perByte, perValue } = this.#costs;
      charge(body.length, perByte * body.length + perValue * countJsonValues(body));
      return await handle(body);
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
        `The request body would need about ${toMib(cost)} MiB of memory, but the limit is ` +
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

async function read(
  { chunks, declaredBytes }: IncomingBody,
  charge: (bytes: number, cost: number) => void,
): Promise<Buffer> {
  charge(declaredBytes, declaredBytes);
  const received: Uint8Array[] = [];
  let bytes = 0;
  try {
    for await (const chunk of chunks) {
      bytes += chunk.length;
      charge(bytes, bytes + CHUNK_COST * received.push(chunk));
    }
  } catch (error) {
    throw error instanceof HttpError ? error : new HttpError(400, 'The request body is incomplete.');
  }
  return Buffer.concat(received);
}

/** Returns an upper bound for the number of nested values that a parser creates, even for invalid JSON. */
function countJsonValues(json: Uint8Array): number {
  let [count, isInString] = [0, false];
  for (let i = 0; i < json.length; i++) {
    const byte = json[i];
    if (byte === QUOTE) isInString = !isInString;
    else if (isInString) i += Number(byte === BACKSLASH);
    else if (byte === COMMA || byte === OPEN_ARRAY || byte === OPEN_OBJECT) count += 1;
  }
  return count;
}
