// Checks the JSON Schema compatibility rules against a third-party validator.
//
//   random schema --random edits--> second schema --> verdicts in both directions
//   random values for each schema --> @cfworker/json-schema --> does the reader reject a writer's value?
//
// Each value also compares Moldau's validator with the third-party one.

import { type Schema, Validator } from '@cfworker/json-schema';
import { SeededRandom } from '@moldau/runtime/simulated';
import { DataError } from '../src/data/data-error.ts';
import { isPlainObject } from '../src/data/schema.ts';
import { jsonSchemaLanguage } from '../src/json-schema/json-schema-language.ts';
import { createJsonValidator } from '../src/json-schema/json-schema-validator.ts';
import type { CompatibilityPolicy } from '../src/language.ts';

type Node = Record<string, unknown>;

const VALUES_PER_SCHEMA = 30;
const NAMES = ['a', 'b', 'c', 'ab'];
const NUMBERS = [-1, 0, 0.5, 1, 1.5, 2, 3, 4, 6];
const STRINGS = ['', 'a', 'b', 'ab', 'ba', 'abc', '2020-01-01'];
const SCALARS = [null, true, false, ...NUMBERS, ...STRINGS];
const SCALARS_BY_TYPE: Readonly<Record<string, readonly unknown[]>> = {
  null: [null],
  boolean: [true, false],
  string: STRINGS,
  number: NUMBERS,
  integer: NUMBERS,
  array: [[], [1], ['a', 'a']],
  object: [{}, { a: 1 }, { b: 'a' }],
};
const PATTERNS = ['^a', '^b', 'b$', '^.$'];
const TYPES = ['object', 'object', 'object', 'array', 'string', 'number', 'integer', 'boolean', 'null'];

export interface SoundnessReport {
  /** Pairs of a writer and a reader whose texts differ. */
  pairs: number;
  /** Compatible pairs for which at least one value of the writer was checked. */
  compatible: number;
  /** The values that were valid for the writers of those pairs. */
  checkedValues: number;
  incompatible: number;
  /** Incompatible pairs for which a generated value shows the incompatibility. */
  confirmedIncompatible: number;
  /** Compatible pairs for which the reader rejects a value of the writer. */
  readonly counterexamples: string[];
  /** Values on which the two validators disagree. */
  readonly disagreements: string[];
}

export function checkSoundness(options: {
  seed: number;
  schemas: number;
  policy: CompatibilityPolicy;
}): SoundnessReport {
  const generator = new SchemaGenerator(new SeededRandom(options.seed));
  const report: SoundnessReport = {
    pairs: 0,
    compatible: 0,
    checkedValues: 0,
    incompatible: 0,
    confirmedIncompatible: 0,
    counterexamples: [],
    disagreements: [],
  };
  for (let count = 0; count < options.schemas; count++) {
    const original = generator.document();
    const documents = [original, generator.edit(original)];
    const values = documents.flatMap((document) =>
      Array.from({ length: VALUES_PER_SCHEMA }, () => generator.value(document, document)),
    );
    const [first, second] = documents.map((document) => judge(document, values, report)) as [Judged, Judged];
    if (first.text === second.text) continue;
    for (const [writer, reader] of [
      [first, second],
      [second, first],
    ] as const) {
      report.pairs++;
      const rejected = values.findIndex((_, index) => writer.isValid[index]! && !reader.isValid[index]!);
      if (jsonSchemaLanguage.compare(writer.parsed, reader.parsed, 'BACKWARD', options.policy).length > 0) {
        report.incompatible++;
        if (rejected >= 0) report.confirmedIncompatible++;
        continue;
      }
      const written = writer.isValid.filter(Boolean).length;
      report.checkedValues += written;
      if (written > 0) report.compatible++;
      if (rejected >= 0)
        report.counterexamples.push(
          `writer ${writer.text} reader ${reader.text} value ${JSON.stringify(values[rejected])}`,
        );
    }
  }
  return report;
}

interface Judged {
  readonly text: string;
  readonly parsed: ReturnType<typeof jsonSchemaLanguage.parse>;
  readonly isValid: readonly boolean[];
}

function judge(document: Node, values: readonly unknown[], report: SoundnessReport): Judged {
  const source = { text: JSON.stringify(document), references: [] };
  const thirdParty = new Validator(JSON.parse(source.text, isolateUnevaluated) as Schema, '2020-12');
  const own = createJsonValidator(source);
  const isValid = values.map((value) => thirdParty.validate(value).valid);
  // An error is slow to create, so only some of the values are compared.
  for (let index = 0; index < values.length; index += 5) {
    const text = JSON.stringify(values[index]);
    let isAccepted = true;
    try {
      own(text);
    } catch (error) {
      if (!(error instanceof DataError)) throw error;
      isAccepted = false;
    }
    if (isAccepted !== isValid[index])
      report.disagreements.push(`schema ${source.text} value ${text} ours ${isAccepted}`);
  }
  return { text: source.text, parsed: jsonSchemaLanguage.parse(source, { isNew: true }), isValid };
}

/**
 * Moves a subschema with an `unevaluated*` keyword into an equivalent `if`. Everywhere else, the third-party
 * validator wrongly counts what the parent schema has evaluated (JSON Schema Core 2020-12, section 11).
 */
function isolateUnevaluated(_key: string, node: unknown): unknown {
  if (!isPlainObject(node) || !('unevaluatedProperties' in node || 'unevaluatedItems' in node)) return node;
  const { $schema, $defs, ...keywords } = node;
  return { $schema, $defs, if: keywords, else: false };
}

/** Where a subschema is. A reference is allowed only below a property or an item, where it cannot loop. */
interface Place {
  readonly depth: number;
  readonly canRefer: boolean;
}

class SchemaGenerator {
  readonly #random: SeededRandom;
  /** The generated subschemas, for edit(). */
  #nodes: (readonly [Node, Place])[] = [];

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  /** Returns a schema that allows some values. Random keywords often contradict each other. */
  document(): Node {
    for (;;) {
      this.#nodes = [];
      const root = this.#node({ depth: 0, canRefer: false });
      const isShared = JSON.stringify(root).includes('$defs');
      root.$defs = { shared: isShared ? this.#node({ depth: 1, canRefer: false }) : { type: 'string' } };
      root.$schema = 'https://json-schema.org/draft/2020-12/schema';
      const validator = new Validator(structuredClone(root) as Schema, '2020-12');
      if ([1, 2, 3].some(() => validator.validate(this.value(root, root)).valid)) return root;
    }
  }

  /** Returns a copy of the most recent document in which one to three keywords differ. */
  edit(document: Node): Node {
    const [copy, nodes] = structuredClone([document, this.#nodes] as const);
    for (let edits = this.#pick([1, 1, 2, 3]); edits > 0; edits--) {
      const [node, place] = this.#pick(nodes);
      const generators = this.#keywords(node, place);
      const present = Object.keys(generators).filter((keyword) => keyword in node);
      const keyword = this.#pick(
        present.length > 0 && this.#random.chance(0.7) ? present : Object.keys(generators),
      );
      const [old, fresh] = [node[keyword], generators[keyword]!()];
      const action = this.#random.integer(4);
      if (action === 0) delete node[keyword];
      else if (action === 1 && Array.isArray(old) && Array.isArray(fresh))
        node[keyword] = [...new Set([...old, ...fresh])];
      else if (action === 2 && Array.isArray(old) && old.length > 1) node[keyword] = old.slice(1);
      else if (keyword === 'properties') node[keyword] = { ...(fresh as Node), ...(old as Node) };
      else node[keyword] = fresh;
    }
    return copy;
  }

  /** Returns a value that often satisfies the schema, and often misses it narrowly. */
  value(schema: unknown, root: Node, depth = 0): unknown {
    if (depth > 6) return this.#pick(SCALARS);
    const node = isPlainObject(schema) ? schema : {};
    if (typeof node.$ref === 'string')
      return this.value(node.$ref === '#' ? root : (root.$defs as Node).shared, root, depth + 1);
    if ('const' in node) return node.const;
    if (Array.isArray(node.enum)) return this.#pick(node.enum);
    const branches = [node.anyOf, node.oneOf, node.allOf, node.if, node.then, node.else]
      .flat()
      .filter(isPlainObject);
    if (branches.length > 0 && this.#random.chance(0.7))
      return this.value(this.#pick(branches), root, depth + 1);
    const type = this.#pick([node.type ?? TYPES].flat());
    if (type === 'string') return this.#pick(STRINGS);
    if (type === 'number' || type === 'integer') return this.#pick(NUMBERS);
    if (type === 'array')
      return Array.from({ length: this.#random.integer(4) }, (_, index) =>
        this.value(
          (node.prefixItems as unknown[] | undefined)?.[index] ?? node.items ?? node.contains,
          root,
          depth + 2,
        ),
      );
    if (type !== 'object') return this.#pick([null, true, false]);
    const { properties = {}, required = [] } = node as { properties?: Node; required?: string[] };
    const names = [...NAMES, 'bb', 'z'].filter(
      (name) => required.includes(name) || this.#random.chance(name in properties ? 0.6 : 0.12),
    );
    return Object.fromEntries(
      names.map((name) => [name, this.value(properties[name] ?? node.additionalProperties, root, depth + 2)]),
    );
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.integer(items.length)]!;
  }

  #some<T>(create: () => T): T[] {
    return [...new Set(Array.from({ length: 1 + this.#random.integer(3) }, create))];
  }

  #schema(place: Place): unknown {
    if (this.#random.chance(0.06)) return this.#random.chance(0.5);
    if (place.canRefer && this.#random.chance(0.15)) return { $ref: this.#pick(['#', '#/$defs/shared']) };
    return this.#node(place);
  }

  #node(place: Place): Node {
    const node: Node = this.#random.chance(0.8)
      ? { type: this.#pick(place.depth < 2 ? TYPES : TYPES.slice(2)) }
      : {};
    this.#nodes.push([node, place]);
    if (place.depth >= 3 || this.#random.chance(place.depth * 0.25)) return node;
    const generators = this.#keywords(node, place);
    const keywords = this.#some(() => this.#pick(Object.keys(generators)));
    if (node.type === 'object')
      keywords.push(
        ...['properties', 'required', 'additionalProperties'].filter(() => this.#random.chance(0.55)),
      );
    for (const keyword of new Set(keywords)) node[keyword] = generators[keyword]!();
    if ('if' in node) for (const keyword of ['then', 'else']) node[keyword] ??= generators.if!();
    return node;
  }

  /** Returns a generator for each keyword that suits the node's type. */
  #keywords({ type }: Node, { depth, canRefer }: Place): Record<string, () => unknown> {
    const inPlace = (): unknown => this.#schema({ depth: depth + 1, canRefer });
    const nested = (): unknown => this.#schema({ depth: depth + 1, canRefer: true });
    const closedOrNested = (): unknown => (this.#random.chance(0.6) ? false : nested());
    const count = (): number => this.#random.integer(4);
    const number = (): number => this.#pick(NUMBERS);
    const names = (): string[] => this.#some(() => this.#pick(NAMES));
    const mapOf = (keys: string[], create: () => unknown): Node =>
      Object.fromEntries(keys.map((key) => [key, create()]));
    const variant = (): Node => {
      const node = {
        type: 'object',
        properties: { ...mapOf(names(), nested), a: { const: this.#pick(STRINGS) } },
        required: ['a'],
      };
      this.#nodes.push([node, { depth: depth + 1, canRefer }]);
      return node;
    };
    const numeric = {
      minimum: number,
      maximum: number,
      exclusiveMinimum: number,
      exclusiveMaximum: number,
      multipleOf: () => this.#pick([0.5, 1, 2, 3]),
    };
    const byType: Record<string, Record<string, () => unknown>> = {
      number: numeric,
      integer: numeric,
      string: {
        minLength: count,
        maxLength: count,
        pattern: () => this.#pick(PATTERNS),
        format: () => 'date',
      },
      array: {
        items: nested,
        prefixItems: () => this.#some(nested),
        unevaluatedItems: closedOrNested,
        contains: nested,
        minContains: count,
        maxContains: count,
        minItems: count,
        maxItems: count,
        uniqueItems: () => true,
      },
      object: {
        properties: () => mapOf(names(), nested),
        patternProperties: () =>
          mapOf(
            this.#some(() => this.#pick(PATTERNS)),
            nested,
          ),
        additionalProperties: closedOrNested,
        unevaluatedProperties: closedOrNested,
        propertyNames: () =>
          this.#pick([{ enum: names() }, { maxLength: 1 }, { pattern: this.#pick(PATTERNS) }]),
        required: names,
        minProperties: count,
        maxProperties: count,
        dependentRequired: () => mapOf(names(), names),
        dependentSchemas: () => mapOf([this.#pick(NAMES)], inPlace),
      },
    };
    const combinators = {
      anyOf: () => this.#some(this.#random.chance(0.3) ? variant : inPlace),
      oneOf: () => this.#some(this.#random.chance(0.3) ? variant : inPlace),
      allOf: () => this.#some(inPlace),
      not: inPlace,
      if: inPlace,
    };
    const general = {
      type: () => this.#some(() => this.#pick(TYPES)),
      enum: () => this.#some(() => this.#pick(SCALARS_BY_TYPE[String(type)] ?? SCALARS)),
    };
    if (typeof type !== 'string')
      return { ...general, ...combinators, ...(this.#random.chance(0.3) ? byType.object : {}) };
    return this.#random.chance(0.25)
      ? { ...general, ...combinators, ...byType[type] }
      : (byType[type] ?? general);
  }
}
