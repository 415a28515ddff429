// Declares the TypeScript types of a JSON Schema, from the graph that the validator uses.
//
// A subschema gets a name if it is a definition, has `properties`, or is used more than once. Every cycle
// therefore passes through a name, and the output is linear in the size of the schema.
//
// Invariant: the type allows every valid value. It ignores the keywords that TypeScript cannot express, such
// as `pattern`, `minimum`, `not` and `if`.

import { isNumeric } from '../data/exact-number.ts';
import { compileSchema } from '../json-schema/compile-schema.ts';
import { ALL_KINDS, type JsonObject, Kind, kindOf } from '../json-schema/json-instance.ts';
import { inPlaceSubschemas, type SchemaNode } from '../json-schema/schema-node.ts';
import { InvalidSchemaError, type SchemaSource } from '../language.ts';
import {
  arrayOf,
  intersection,
  objectOf,
  type ObjectShape,
  stringLiteral,
  tupleOf,
  type Type,
  type TypeFile,
  type TypeOptions,
  union,
  UNKNOWN,
} from './type-file.ts';

const NUMBER_KINDS = Kind.integer | Kind.fraction;
/** Matches the location of a definition or of a referenced document, and captures its name. */
const NAMED_LOCATION = /\/(?:definitions|\$defs)\/([^/]+)$|([^/#]+?)(?:\.schema)?(?:\.json)?#$/;

export function declareJsonSchemaTypes(file: TypeFile, source: SchemaSource, options: TypeOptions): void {
  new JsonSchemaTypes(file, source, options).declareRoot();
}

class JsonSchemaTypes {
  readonly #file: TypeFile;
  readonly #options: TypeOptions;
  readonly #root: SchemaNode;
  readonly #objects: ReadonlyMap<SchemaNode, JsonObject>;
  readonly #shared = new Set<SchemaNode>();
  readonly #kinds = new Map<SchemaNode, number>();

  constructor(file: TypeFile, source: SchemaSource, options: TypeOptions) {
    const { root, schemaObjects } = compileSchema(source, { isNew: false });
    this.#file = file;
    this.#options = options;
    this.#root = root;
    this.#objects = new Map(Array.from(schemaObjects, ([object, node]) => [node, object]));
    const visited = new Set([root]);
    for (const node of visited) {
      if (node.defect !== undefined) throw new InvalidSchemaError(node.defect);
      for (const child of subschemas(node)) (visited.has(child) ? this.#shared : visited).add(child);
    }
  }

  declareRoot(): void {
    this.#declare(this.#root, [this.#options.name, this.#text(this.#root, 'title')]);
  }

  #declare(node: SchemaNode, names: readonly (string | undefined)[]): Type {
    return this.#file.declare(node, {
      names,
      doc: this.#text(node, 'description'),
      build: (name) =>
        this.#isInterface(node) ? this.#shape(node, name) : this.#expand(node, name, ALL_KINDS),
    });
  }

  /**
   * @param name the name for an anonymous object type, such as `Order.customer`
   * @param kinds the kinds that the enclosing schemas allow for the same value
   */
  #typeOf(node: SchemaNode | undefined, name: string, kinds = ALL_KINDS): Type {
    if (node === undefined) return UNKNOWN;
    // `true` and `false` have no annotations.
    if (node.annotations === undefined) return node.kinds === 0 ? [] : UNKNOWN;
    const [, definition, document] = NAMED_LOCATION.exec(node.annotations.location) ?? [];
    const isNamed =
      (definition ?? document) !== undefined || this.#shared.has(node) || this.#isInterface(node);
    if (!isNamed) return this.#expand(node, name, kinds);
    const title = this.#text(node, 'title');
    return this.#declare(node, [definition, title, document, name]);
  }

  #isInterface(node: SchemaNode): boolean {
    const hasCombinator = (node.allOf ?? node.anyOf ?? node.oneOf ?? node.values) !== undefined;
    return node.kinds === Kind.object && node.properties !== undefined && !hasCombinator;
  }

  #expand(node: SchemaNode, name: string, enclosingKinds: number): Type {
    const kinds = enclosingKinds & this.#possibleKinds(node);
    const { values, allOf = [] } = node;
    if (values !== undefined)
      return union(
        ...[...values.values()].filter((value) => kindOf(value) & kinds).map((value) => this.#literal(value)),
      );
    const parts = [
      ...allOf.map((part) => this.#typeOf(part, `${name}.part`, kinds)),
      ...alternativeLists(node).map((list) =>
        union(...list.map((part) => this.#typeOf(part, `${name}.option`, kinds))),
      ),
    ];
    const hasShape = [
      node.properties,
      node.required,
      node.patternProperties,
      node.additionalProperties,
      node.items,
      node.prefixItems,
    ].some(Boolean);
    const narrowsKinds = (this.#combinedKinds(node) & ~node.kinds) !== 0;
    return intersection(hasShape || narrowsKinds ? [this.#ownType(node, name, kinds), ...parts] : parts);
  }

  /** Returns the type that a node's own keywords describe, without its combinators. */
  #ownType(node: SchemaNode, name: string, kinds: number): Type {
    const object = (): Type =>
      node.properties === undefined
        ? objectOf(this.#shape(node, name))
        : this.#file.declare(node.properties, {
            names: [name, `${name}.object`],
            build: () => this.#shape(node, name),
          });
    return union(
      kinds & Kind.object ? object() : [],
      kinds & Kind.array ? this.#array(node, name) : [],
      kinds & Kind.string ? ['string'] : [],
      kinds & NUMBER_KINDS ? this.#number(node) : [],
      kinds & Kind.boolean ? ['boolean'] : [],
      kinds & Kind.null ? ['null'] : [],
    );
  }

  #shape(node: SchemaNode, name: string): ObjectShape {
    const required = new Set(node.required);
    const unevaluated = inPlaceSubschemas(node).length === 0 ? node.unevaluatedProperties : undefined;
    const others = [node.additionalProperties ?? unevaluated, ...(node.patternProperties?.values() ?? [])];
    const rest = union(...others.map((other) => this.#typeOf(other, `${name}.value`)));
    const properties = Array.from(new Set([...(node.properties?.keys() ?? []), ...required]), (key) => {
      const schema = node.properties?.get(key);
      return {
        name: key,
        type: schema === undefined ? UNKNOWN : this.#typeOf(schema, `${name}.${key}`),
        isOptional: !required.has(key),
        doc: schema && this.#text(schema, 'description'),
      };
    });
    return { properties, rest };
  }

  #array({ prefixItems = [], items, minItems = 0 }: SchemaNode, name: string): Type {
    const rest = this.#typeOf(items, `${name}.item`);
    if (prefixItems.length === 0) return arrayOf(rest);
    return tupleOf(
      prefixItems.map((item) => this.#typeOf(item, `${name}.item`)),
      minItems,
      rest,
    );
  }

  /** The codec returns a bigint for an integer that a `number` cannot hold. */
  #number({ minimum, maximum }: Pick<SchemaNode, 'minimum' | 'maximum'>): Type {
    const isSafe = [minimum, maximum].every(
      (bound) => Math.abs(Number(bound?.value)) <= Number.MAX_SAFE_INTEGER,
    );
    return isSafe || this.#options.longs === 'number' ? ['number'] : ['number', 'bigint'];
  }

  #literal(value: unknown): Type {
    if (typeof value === 'string') return [stringLiteral(value)];
    if (isNumeric(value))
      return Math.abs(Number(value)) <= Number.MAX_SAFE_INTEGER ? [String(Number(value))] : this.#number({});
    if (Array.isArray(value))
      return tupleOf(
        value.map((item) => this.#literal(item)),
        value.length,
        [],
      );
    if (typeof value !== 'object' || value === null) return [JSON.stringify(value)];
    return objectOf({
      properties: Object.entries(value).map(([name, item]) => ({ name, type: this.#literal(item) })),
    });
  }

  #possibleKinds(node: SchemaNode): number {
    if (!this.#kinds.has(node)) this.#kinds.set(node, node.kinds & this.#combinedKinds(node));
    return this.#kinds.get(node)!;
  }

  /** Returns the kinds that a node's combinators allow. */
  #combinedKinds(node: SchemaNode): number {
    let kinds = ALL_KINDS;
    for (const part of node.allOf ?? []) kinds &= this.#possibleKinds(part);
    for (const list of alternativeLists(node))
      kinds &= list.reduce((sum, part) => sum | this.#possibleKinds(part), 0);
    return kinds;
  }

  #text(node: SchemaNode, keyword: 'title' | 'description'): string | undefined {
    const text = this.#objects.get(node)?.[keyword];
    return typeof text === 'string' ? text : undefined;
  }
}

function alternativeLists({ anyOf, oneOf }: SchemaNode): (readonly SchemaNode[])[] {
  return [anyOf, oneOf].filter((list) => list !== undefined);
}

/** Returns the subschemas that can contribute to a node's type. */
function subschemas(node: SchemaNode): SchemaNode[] {
  return [
    ...(node.allOf ?? []),
    ...alternativeLists(node).flat(),
    ...(node.properties?.values() ?? []),
    ...(node.patternProperties?.values() ?? []),
    ...(node.prefixItems ?? []),
    node.additionalProperties,
    node.unevaluatedProperties,
    node.items,
  ].filter((child) => child !== undefined);
}
