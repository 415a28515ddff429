// Finds an id in the forms in which keys and values carry it.
//
// Invariants:
// - An id matches only as a whole: 123 matches neither 1234, 123.5 nor -123.
// - Numbers are compared by their digits, so 64-bit integers are exact.
import { isEnvelope } from '@moldau/change-events';
import { numberText, parseExactJson } from '@moldau/client/record-lines';
import { isJsonEnvelope } from '@moldau/schemas/data/json-envelope';

const INTEGER = /^(?:0|-?[1-9]\d*)$/;
const UUID = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i;
/** What may precede the id in a name such as `order-123`. */
const PREFIX = /^\p{L}[\p{L}_:/.-]*[-_:/#]$/u;
const ID_WORD = /(?:^|[._-])(?:id|key|no|number|ref)s?$/i;
const ID_SUFFIX = /[a-z\d](?:Id|ID|Key|No|Number|Ref)s?$/;
const MAX_PATH_LENGTH = 200;

export class KeyMatcher {
  readonly #id: string;
  readonly #isInteger: boolean;
  readonly #binaryForms: Buffer[] = [];

  constructor(id: string) {
    this.#id = id;
    this.#isInteger = INTEGER.test(id);
    if (UUID.test(id)) this.#binaryForms.push(Buffer.from(id.replaceAll('-', ''), 'hex'));
    for (const bits of this.#isInteger ? [32, 64] : []) {
      const unsigned = BigInt.asUintN(bits, BigInt(id));
      if (BigInt.asIntN(bits, unsigned) === BigInt(id))
        this.#binaryForms.push(Buffer.from(unsigned.toString(16).padStart(bits / 4, '0'), 'hex'));
    }
  }

  /** Whether the bytes are the id as a signed big-endian integer, or as a binary UUID. */
  matchesBinary(bytes: Uint8Array): boolean {
    return this.#binaryForms.some((form) => form.length === bytes.length && form.equals(bytes));
  }

  /** Whether the text is the id, alone or after a prefix of words. */
  matchesName(text: string): boolean {
    return text === this.#id || (text.endsWith(this.#id) && PREFIX.test(text.slice(0, -this.#id.length)));
  }

  /** Whether the text is worth parsing. JSON can escape any character, but writers do not escape digits. */
  mayContain(text: string): boolean {
    return text.includes(this.#id) || (!this.#isInteger && text.includes('\\'));
  }

  /**
   * Returns the path of a field that holds the id, or '' if the whole text does. `isId` is false for a number
   * in a field such as `amount`, where it is probably a coincidence.
   *
   * @throws RangeError if the text has too many JSON values or nesting levels
   */
  find(text: string): { readonly field: string; readonly isId: boolean } | undefined {
    if (!this.mayContain(text)) return undefined;
    if (this.matchesName(text)) return { field: '', isId: true };
    const json = parsePayload(text);
    // The metadata of a change event has ids of its own, such as `source.txId`.
    const content = isEnvelope(json) ? { after: json.after, before: json.before } : json;
    let other: string | undefined;
    for (const field of this.#matchingFields(content, '')) {
      if (!this.#isInteger || field === '' || ID_WORD.test(field) || ID_SUFFIX.test(field))
        return { field, isId: true };
      other ??= field;
    }
    return other === undefined ? undefined : { field: other, isId: false };
  }

  *#matchingFields(json: unknown, path: string): Generator<string> {
    const text = typeof json === 'string' ? json : numberText(json);
    if (text !== undefined) {
      if (this.matchesName(text)) yield path;
    } else if (Array.isArray(json)) {
      for (const item of json) yield* this.#matchingFields(item, path);
    } else {
      for (const [name, value] of Object.entries(json ?? {}))
        yield* this.#matchingFields(value, (path === '' ? name : `${path}.${name}`).slice(-MAX_PATH_LENGTH));
    }
  }
}

/**
 * Parses JSON, and removes the envelope of Connect's JsonConverter. Returns undefined for other text.
 *
 * @throws RangeError if the text has too many JSON values or nesting levels
 */
export function parsePayload(text: string): unknown {
  try {
    const json = parseExactJson(text);
    return isJsonEnvelope(json) ? json.payload : json;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}
