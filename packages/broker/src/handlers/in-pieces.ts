// Splits a request with many elements (partitions, groups, ACLs) into chunks, and yields to the event loop
// between them. Also removes duplicate elements.
//
//   request        a [0 1 2], b [0], a [2 3]
//   deduplicated   a [0 1 2 3], b [0]
//   chunks         a [0 1 2]  |  a [3], b [0]
//   response       a [0 1 2 3], b [0]
//
// A handler sees each chunk as an ordinary request.
//
// Invariants:
// - A request that fits in one chunk and has no duplicates reaches its handler unchanged.
// - Response elements are ordered by their first occurrence in the request.
import type { Turns } from '../fairness/turns.ts';
import type { AnyApi, Services } from './services.ts';

/** One level of nested arrays, such as topics or partitions. */
export interface Level {
  readonly asked: string;
  /** The name of the corresponding array in the response. */
  readonly answered: string;
  /**
   * The fields that identify an element. If empty, the element is its own key. If undefined, responses are
   * matched by position and duplicates are kept.
   */
  readonly by: readonly string[] | undefined;
  /** The fields that identify a response element above the last level, if they differ from `keyFields`. */
  readonly answeredBy?: readonly string[];
}

export interface Pieces {
  readonly levels: readonly Level[];
  /** Elements per chunk. Choose about as many as the handler processes in a millisecond. */
  readonly size: number;
  /**
   * The name of an array inside the last-level elements that adds to their cost. Every
   * `INNER_ITEMS_PER_ELEMENT` items count as one element.
   */
  readonly inner?: string;
  /**
   * Set if the handler rejects duplicates. A duplicated element is then passed to it exactly twice. Otherwise
   * the last occurrence wins.
   */
  readonly refusesRepeated?: boolean;
  /**
   * Checks limits on the request as a whole. Returns a function that builds the error response for each
   * chunk, or undefined if the request is within the limits.
   */
  readonly refusal?: (services: Services, request: never) => ((piece: never) => object) | undefined;
}

type Struct = Record<string, unknown>;
type Handle = (request: Struct) => Struct | undefined | Promise<Struct | undefined>;

/** The number of elements processed between yields. */
const STEP = 500;
/** An element whose inner array has up to this many items counts as one element. */
const LIGHT = 20;

/** An element above the last level, together with its deduplicated children. */
class Parent {
  readonly element: Struct;
  readonly below: Elements = new Map();
  constructor(element: Struct) {
    this.element = element;
  }
}
class Twice {
  readonly element: unknown;
  constructor(element: unknown) {
    this.element = element;
  }
}
/** Elements by key. */
type Elements = Map<unknown, unknown>;

/**
 * Wraps an API so that its requests are handled in chunks.
 *
 * @param specs one per request layout, if that differs between versions. The first whose array is non-empty
 *   is used.
 */
export function answeredInPieces(api: AnyApi, ways: readonly Pieces[]): AnyApi {
  const { request, response } = api;
  return {
    request,
    response,
    handle(services, context, whole) {
      const pieces = ways.find(({ levels }) => countOf(whole as Struct, levels.slice(0, 1), 1) > 0);
      if (pieces === undefined) return api.handle(services, context, whole);
      const handle = pieces.refusal?.(services, whole as never) as Handle | undefined;
      return inPieces(
        pieces,
        whole as Struct,
        handle ?? ((piece) => api.handle(services, context, piece) as ReturnType<Handle>),
        services.turns,
        context.connection,
      );
    },
  };
}

/** Calls `handle` for each chunk of the request and merges the responses. */
export function inPieces(
  pieces: Pieces,
  request: Struct,
  handle: Handle,
  turns: Turns,
  owner: object,
): Struct | undefined | Promise<Struct | undefined> {
  const count = countOf(request, pieces.levels, pieces.size);
  if (count <= 1) return handle(request);
  if (count <= pieces.size) {
    const tidied: Elements = new Map();
    const tidy = tidying(pieces, request, 0, tidied);
    while (tidy.next().done !== true);
    if (sizeOf(tidied) === count && sizeOf(tidied, pieces.inner) <= pieces.size) return handle(request);
  }
  return eachPiece(pieces, request, handle, turns, owner);
}

async function eachPiece(
  pieces: Pieces,
  request: Struct,
  handle: Handle,
  turns: Turns,
  owner: object,
): Promise<Struct | undefined> {
  const tidied: Elements = new Map();
  for (const _ of tidying(pieces, request, 0, tidied)) await turns.pause(owner);
  const joined = new Joined(pieces.levels);
  for (const piece of cut(pieces, request, tidied)) {
    await turns.pause(owner);
    const answer = await handle(piece);
    if (answer === undefined) return undefined;
    joined.add(answer);
    if (typeof answer['errorCode'] === 'number' && answer['errorCode'] !== 0) break;
  }
  return joined.answer;
}

/** Counts last-level elements, and higher elements that have no children. May stop counting above `limit`. */
function countOf(request: Struct, levels: readonly Level[], enough: number): number {
  const [level, ...below] = levels;
  const elements = request[(level as Level).asked];
  if (!Array.isArray(elements)) return 0;
  if (below.length === 0) return elements.length;
  let count = 0;
  for (const element of elements) {
    count += Math.max(1, countOf(element as Struct, below, enough));
    if (count > enough) break;
  }
  return count;
}

function sizeOf(elements: Elements, inner?: string): number {
  let size = 0;
  for (const element of elements.values())
    size += element instanceof Parent ? Math.max(1, sizeOf(element.below, inner)) : weightOf(element, inner);
  return size;
}

function weightOf(element: unknown, inner: string | undefined): number {
  if (inner === undefined || element instanceof Parent || element instanceof Twice) return 1;
  return Math.max(1, ((element as Struct)[inner] as readonly unknown[]).length / LIGHT);
}

/** Adds the elements at `depth` to `into`, without duplicates. Yields periodically. */
function* tidying(pieces: Pieces, parent: Struct, depth: number, into: Elements): Generator<undefined, void> {
  const { asked, by } = pieces.levels[depth] as Level;
  const below = pieces.levels[depth + 1];
  const elements = parent[asked] as readonly unknown[];
  for (const [index, element] of elements.entries()) {
    if (index % STEP === STEP - 1) yield;
    const key = by === undefined ? into.size : keyOf(element, by);
    if (below === undefined || !Array.isArray((element as Struct)[below.asked])) {
      into.set(key, pieces.refusesRepeated === true && into.has(key) ? new Twice(element) : element);
      continue;
    }
    const known = into.get(key);
    if (known === undefined && staysWhole(pieces, element as Struct, depth)) {
      into.set(key, element);
      continue;
    }
    let parent = known;
    if (!(parent instanceof Parent)) {
      parent = new Parent((known ?? element) as Struct);
      into.set(key, parent);
      if (Array.isArray((known as Struct | undefined)?.[below.asked]))
        yield* tidying(pieces, known as Struct, depth + 1, (parent as Parent).below);
    }
    yield* tidying(pieces, element as Struct, depth + 1, (parent as Parent).below);
  }
}

/**
 * Fast path: most topics in a large request have one partition, so there is nothing to deduplicate or split.
 */
function staysWhole({ levels, inner }: Pieces, element: Struct, depth: number): boolean {
  const below = (levels[depth + 1] as Level).asked;
  return (
    inner === undefined && depth + 2 === levels.length && (element[below] as readonly unknown[]).length === 1
  );
}

/** Yields copies of `request` that together contain all the elements. */
function* cut({ levels, size, inner }: Pieces, request: Struct, elements: Elements): Generator<Struct, void> {
  /** The chunk being built, followed by the current element of each enclosing level. */
  let open: Struct[] = [withNone(request, 0)];
  let count = 0;
  yield* walk(elements, 0);
  yield open[0] as Struct;

  function* walk(these: Elements, depth: number): Generator<Struct, void> {
    for (const element of these.values()) {
      if (count >= size) {
        yield open[0] as Struct;
        count = 0;
        open = open.slice(0, depth + 1).map(withNone);
        for (const [at, goesOn] of open.slice(1).entries()) listOf(at).push(goesOn);
      }
      count += weightOf(element, inner);
      if (element instanceof Twice) listOf(depth).push(element.element, element.element);
      else if (!(element instanceof Parent)) listOf(depth).push(element);
      else {
        open[depth + 1] = withNone(element.element, depth + 1);
        listOf(depth).push(open[depth + 1]);
        yield* walk(element.below, depth + 1);
      }
    }
  }

  function listOf(depth: number): unknown[] {
    return (open[depth] as Struct)[(levels[depth] as Level).asked] as unknown[];
  }

  function withNone(element: Struct, depth: number): Struct {
    return { ...element, [(levels[depth] as Level).asked]: [] };
  }
}

/** Merges the chunks' responses, combining entries with the same key. */
class Joined {
  readonly #levels: readonly Level[];
  /** An index by key for each response array above the last level. */
  readonly #known = new WeakMap<object, Map<unknown, Struct>>();
  /** The merged response. Its top-level fields come from the last chunk. */
  answer: Struct | undefined;

  constructor(levels: readonly Level[]) {
    this.#levels = levels;
  }

  add(next: Struct): void {
    const { answered } = this.#levels[0] as Level;
    const all = (this.answer?.[answered] ?? []) as unknown[];
    this.#join(all, next[answered] as readonly unknown[], 0);
    this.answer = { ...next, [answered]: all };
  }

  #join(all: unknown[], more: readonly unknown[], depth: number): void {
    const below = this.#levels[depth + 1];
    if (below === undefined) {
      for (const element of more) all.push(element);
      return;
    }
    const { by = [], answeredBy = by } = this.#levels[depth] as Level;
    let known = this.#known.get(all);
    if (known === undefined) {
      known = new Map((all as Struct[]).map((element) => [keyOf(element, answeredBy), element]));
      this.#known.set(all, known);
    }
    for (const element of more as readonly Struct[]) {
      const key = keyOf(element, answeredBy);
      const before = known.get(key);
      if (before === undefined) {
        known.set(key, element);
        all.push(element);
      } else this.#join(before[below.answered] as unknown[], element[below.answered] as unknown[], depth + 1);
    }
  }
}

function keyOf(element: unknown, by: readonly string[]): unknown {
  if (by.length === 0) return element;
  if (by.length === 1) return plain((element as Struct)[by[0] as string]);
  return JSON.stringify(by.map((field) => plain((element as Struct)[field])));
}

/** Converts a value to one that can be compared with ===. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array)
    return Buffer.from(value.buffer, value.byteOffset, value.length).toString('latin1');
  return typeof value === 'object' && value !== null ? JSON.stringify(value) : value;
}
