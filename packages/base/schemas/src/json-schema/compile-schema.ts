// Compiles the text of a JSON Schema and its references to a graph of SchemaNodes.
//
//   parse each document --> read keywords, collect $id and anchors --> resolve $ref --> check the expansion
//
// A new schema is rejected for any problem. In a stored schema, a malformed keyword is ignored, and a node
// that cannot be evaluated gets a `defect`.
//
// Invariant: a URI is only an identifier. Nothing is ever fetched.

import { DataError, describeValue } from '../data/data-error.ts';
import { parseJson } from '../data/json.ts';
import { isPlainObject } from '../data/schema.ts';
import { valueKey } from '../data/value-key.ts';
import { InvalidSchemaError, type SchemaSource } from '../language.ts';
import { ALL_KINDS, type JsonObject } from './json-instance.ts';
import { type Draft, KeywordReader } from './keyword-reader.ts';
import { findMetaSchema } from './meta-schemas.ts';
import { findCatastrophicRepetition } from './pattern/catastrophic-repetition.ts';
import { Pattern } from './pattern/pattern.ts';
import { ANYTHING, inPlaceSubschemas, NOTHING, type SchemaNode } from './schema-node.ts';

const MAX_SUBSCHEMAS = 50_000;
/** The total length of a schema's distinct patterns. It bounds the time and memory to compile them. */
const MAX_PATTERN_CHARACTERS = 100_000;
/** The number of subschemas that apply to one value through references and combinators. */
const MAX_EXPANSION = 50_000;
/** The length of a chain of references and combinators that apply to one value. */
const MAX_CHAIN_LENGTH = 100;
const MAX_URI_LENGTH = 2000;
const MAX_LOCATION_LENGTH = 200;
/** The base URI of a schema without `$id`. */
const DEFAULT_BASE = 'moldau://registry/';

const DRAFTS: readonly (readonly [string, Draft])[] = [
  ['draft-04', 4],
  ['draft-06', 6],
  ['draft-07', 7],
  ['2019-09', 2019],
  ['2020-12', 2020],
];

export interface CompiledSchema {
  readonly root: SchemaNode;
  /** The parsed JSON of the schema, without its references. */
  readonly document: unknown;
  /** The JSON objects that are schemas, as opposed to constants or maps of names. */
  readonly schemaObjects: ReadonlyMap<JsonObject, SchemaNode>;
  readonly hasDynamicReferences: boolean;
}

/** A document, or a subschema that has its own `$id`. */
interface Resource {
  readonly uri: string;
  readonly root: unknown;
  readonly location: string;
  readonly draft: Draft;
  /** Whether the keywords next to `$ref` apply, as they do since draft 2019-09. */
  readonly appliesRefSiblings: boolean;
  /** Whether a problem causes an error. */
  readonly isStrict: boolean;
  /** For a part of a standard meta-schema, the URI of the whole meta-schema. */
  readonly dialect?: string | undefined;
  readonly anchors: Map<string, SchemaNode>;
  readonly dynamicAnchors: Map<string, SchemaNode>;
}

interface Reference {
  readonly node: SchemaNode;
  readonly keyword: string;
  readonly text: string;
  readonly resource: Resource;
}

/** @throws InvalidSchemaError */
export function compileSchema(source: SchemaSource, options: { readonly isNew: boolean }): CompiledSchema {
  return new SchemaCompiler(options.isNew).compile(source);
}

class SchemaCompiler {
  readonly #isNew: boolean;
  readonly #nodes = new Map<JsonObject, SchemaNode>();
  readonly #resources = new Map<string, Resource>();
  readonly #resourcesByReferenceName = new Map<string, Resource>();
  readonly #references: Reference[] = [];
  readonly #dynamicAnchorCounts = new Map<string, number>();
  readonly #patterns = new Map<string, Pattern>();
  #patternCharacters = 0;

  constructor(isNew: boolean) {
    this.#isNew = isNew;
  }

  compile({ text, references }: SchemaSource): CompiledSchema {
    const main = this.#addDocument(text, '', DEFAULT_BASE, this.#isNew);
    const root = this.#node(main.root, main, main.location);
    for (const { name, text: referenced } of references) {
      const uri = resolveUri(name, main.uri)?.uri ?? DEFAULT_BASE + encodeURIComponent(name.toWellFormed());
      const resource = this.#addDocument(referenced, name, uri, false);
      this.#resourcesByReferenceName.set(name.replace(/#$/, ''), resource);
      this.#node(resource.root, resource, resource.location);
    }
    // Resolving a reference can compile more subschemas, which appends to the array.
    for (const reference of this.#references) this.#resolve(reference);
    const expansions = new Map<SchemaNode, Expansion | undefined>();
    for (const node of this.#nodes.values()) this.#measureExpansion(node, expansions, 0);
    return {
      root,
      document: main.root,
      schemaObjects: this.#nodes,
      hasDynamicReferences: this.#references.some(({ node }) => node.dynamicRef !== undefined),
    };
  }

  #addDocument(text: string, name: string, uri: string, isStrict: boolean, dialect?: string): Resource {
    const root = parseDocument(text, name);
    const schema = isPlainObject(root) ? root : {};
    const draft = DRAFTS.find(
      ([id]) => typeof schema.$schema === 'string' && schema.$schema.includes(id),
    )?.[1];
    const id = draft === 4 ? schema.id : schema.$id;
    const resource: Resource = {
      uri: (typeof id === 'string' ? resolveUri(id, uri)?.uri : undefined) ?? uri,
      root,
      location: `${name}#`,
      draft,
      // pydantic writes draft 2020-12 without `$schema`. It can be recognized by `$defs`.
      appliesRefSiblings: draft === undefined ? Object.hasOwn(schema, '$defs') : draft >= 2019,
      isStrict,
      dialect,
      anchors: new Map(),
      dynamicAnchors: new Map(),
    };
    for (const key of [uri, resource.uri]) if (!this.#resources.has(key)) this.#resources.set(key, resource);
    return resource;
  }

  #node(value: unknown, parent: Resource, location: string): SchemaNode {
    if (typeof value === 'boolean') return value ? ANYTHING : NOTHING;
    if (!isPlainObject(value)) {
      if (!parent.isStrict) return ANYTHING;
      throw invalid(
        location,
        `Expected a schema (an object or a boolean), but found ${describeValue(value)}.`,
      );
    }
    const known = this.#nodes.get(value);
    if (known !== undefined) return known;
    if (this.#nodes.size >= MAX_SUBSCHEMAS)
      throw invalid(location, `The schema has more than ${MAX_SUBSCHEMAS} subschemas. Use a smaller schema.`);

    let resource = parent;
    let patternDefect: string | undefined;
    const reject = (keyword: string, problem: string): void => {
      if (parent.isStrict) throw invalid(`${location}/${keyword}`, problem);
    };
    const keywords = new KeywordReader(value, {
      draft: parent.draft,
      reject,
      subschema: (item, ...path) => this.#node(item, resource, appendPath(location, path)),
      pattern: (source, keyword) => {
        const pattern = this.#pattern(source, parent.isStrict);
        if (pattern instanceof Pattern) return pattern;
        reject(keyword, pattern);
        patternDefect = pattern;
        return undefined;
      },
    });
    keywords.string('$schema');
    const isOnlyReference = keywords.string('$ref') !== undefined && !parent.appliesRefSiblings;
    const id = isOnlyReference ? undefined : keywords.string(parent.draft === 4 ? 'id' : '$id');
    const target = id === undefined ? undefined : resolveUri(id, parent.uri);
    if (target !== undefined && target.uri !== parent.uri && value !== parent.root) {
      resource = {
        ...parent,
        uri: target.uri,
        root: value,
        location,
        anchors: new Map(),
        dynamicAnchors: new Map(),
      };
      const other = this.#resources.get(target.uri);
      // TypeBox repeats a schema, including its `$id`, wherever it is used.
      if (other === undefined) this.#resources.set(target.uri, resource);
      else if (parent.isStrict && withoutAnnotations(other.root) !== withoutAnnotations(value))
        reject('$id', `A different schema at ${other.location} has the same id. Give each a unique id.`);
    }

    const { dynamicAnchors } = resource;
    const node: SchemaNode = {
      kinds: ALL_KINDS,
      annotations: { location, hasDefault: Object.hasOwn(value, 'default'), dynamicAnchors },
    };
    this.#nodes.set(value, node);
    this.#addAnchors(node, keywords, resource, target?.fragment);
    for (const keyword of ['definitions', '$defs']) keywords.subschemaMap(keyword);
    const constraints = keywords.constraints();
    if (!isOnlyReference) {
      // Absent keywords are left out, to keep the node small.
      for (const field of Object.keys(constraints) as (keyof SchemaNode)[])
        if (constraints[field] !== undefined) Object.assign(node, { [field]: constraints[field] });
      if (patternDefect !== undefined) node.defect = patternDefect;
    }
    for (const keyword of ['$ref', '$dynamicRef', '$recursiveRef']) {
      const text = keywords.string(keyword);
      if (text !== undefined) this.#references.push({ node, keyword, text, resource });
    }
    return node;
  }

  #addAnchors(node: SchemaNode, keywords: KeywordReader, resource: Resource, idFragment?: string): void {
    const dynamic = keywords.get('$recursiveAnchor') === true ? '' : keywords.string('$dynamicAnchor');
    for (const name of [idFragment, keywords.string('$anchor'), dynamic])
      if (name !== undefined && !resource.anchors.has(name)) resource.anchors.set(name, node);
    if (dynamic === undefined || resource.dynamicAnchors.has(dynamic)) return;
    resource.dynamicAnchors.set(dynamic, node);
    if (resource.dialect !== undefined) return;
    this.#dynamicAnchorCounts.set(dynamic, (this.#dynamicAnchorCounts.get(dynamic) ?? 0) + 1);
  }

  /** Returns the pattern, or the reason why it cannot be used. */
  #pattern(source: string, isStrict: boolean): Pattern | string {
    const known = this.#patterns.get(source);
    if (known !== undefined) return known;
    this.#patternCharacters += source.length;
    if (this.#patternCharacters > MAX_PATTERN_CHARACTERS)
      return `The patterns have more than ${MAX_PATTERN_CHARACTERS} characters in total. Use fewer patterns.`;
    let pattern: Pattern;
    try {
      pattern = new Pattern(source);
    } catch (error) {
      if (!(error instanceof SyntaxError)) throw error;
      const reason = error.message.slice(error.message.lastIndexOf(': ') + 1).trim();
      return `${describeValue(source)} is not a supported ECMAScript regular expression: ${reason}.`;
    }
    const repetition = isStrict && !pattern.isLinear ? findCatastrophicRepetition(pattern) : undefined;
    if (repetition !== undefined)
      return (
        `The repetition ${describeValue(repetition)} can match the same text in many ways, which takes ` +
        'exponential time in a pattern that is this large or has a lookaround, a backreference or a ' +
        'Unicode property. Rewrite it so that each character can match only one part, ' +
        'for example "a+( a+)*" instead of "(a+ ?)+".'
      );
    this.#patterns.set(source, pattern);
    return pattern;
  }

  #resolve({ node, keyword, text: written, resource: from }: Reference): void {
    // Unless the schema extends a standard meta-schema, the dynamic references in that have one target.
    const isFixed =
      from.dialect !== undefined && keyword !== '$ref' && !this.#dynamicAnchorCounts.has(written.slice(1));
    const text = isFixed ? from.dialect : written;
    const [name = ''] = text.split('#', 1);
    const absolute = resolveUri(text, from.uri);
    const resource =
      name === ''
        ? from
        : (this.#resources.get(absolute?.uri ?? '') ??
          this.#resourcesByReferenceName.get(name) ??
          this.#addMetaSchema(absolute?.uri));
    const fragment = decodeFragment(text.slice(name.length + 1));
    const target = resource && this.#find(resource, fragment);
    if (resource === undefined || target === undefined) {
      node.defect =
        resource === undefined
          ? `The reference ${describeValue(text)} is not in the schema's "references". Schemas are never ` +
            'downloaded. Register the referenced schema, and list it in "references" under that name.'
          : `The reference ${describeValue(text)} points to no schema. Correct it, or add the definition.`;
      if (from.isStrict) throw invalid(`${node.annotations!.location}/${keyword}`, node.defect);
      return;
    }
    const isDynamic =
      keyword !== '$ref' &&
      !isFixed &&
      resource.dynamicAnchors.get(fragment) === target &&
      (resource.dialect !== undefined || this.#dynamicAnchorCounts.get(fragment)! > 1);
    if (isDynamic) node.dynamicRef = { anchor: fragment, fallback: target };
    else node.allOf = [target, ...(node.allOf ?? [])];
  }

  #addMetaSchema(uri = ''): Resource | undefined {
    const found = findMetaSchema(uri);
    if (found === undefined) return undefined;
    const resource = this.#addDocument(found.text, uri, uri, false, found.dialect);
    this.#node(resource.root, resource, resource.location);
    return resource;
  }

  #find(resource: Resource, fragment: string): SchemaNode | undefined {
    if (fragment !== '' && !fragment.startsWith('/')) return resource.anchors.get(fragment);
    let value = resource.root;
    for (const step of fragment.split('/').slice(1)) {
      const key = step.replaceAll('~1', '/').replaceAll('~0', '~');
      if (!(isPlainObject(value) || Array.isArray(value)) || !Object.hasOwn(value, key)) return undefined;
      value = (value as JsonObject)[key];
    }
    if (!isPlainObject(value) && typeof value !== 'boolean') return undefined;
    return this.#node(value, resource, shorten(resource.location + fragment));
  }

  /** @param expansions has undefined for the nodes on the current path */
  #measureExpansion(
    node: SchemaNode,
    expansions: Map<SchemaNode, Expansion | undefined>,
    depth: number,
  ): Expansion {
    const known = expansions.get(node);
    if (known !== undefined) return known;
    expansions.set(node, undefined);
    let count = 1;
    let height = 0;
    let defect: string | undefined;
    for (const child of inPlaceSubschemas(node)) {
      if (expansions.has(child) && expansions.get(child) === undefined) {
        defect =
          'The schema refers to itself in a cycle that validation can never leave. A recursive reference ' +
          'must be inside a property or an array item.';
        break;
      }
      const inner =
        depth < MAX_CHAIN_LENGTH ? this.#measureExpansion(child, expansions, depth + 1) : undefined;
      count += inner?.count ?? 0;
      height = Math.max(height, (inner?.height ?? MAX_CHAIN_LENGTH) + 1);
    }
    if (height > MAX_CHAIN_LENGTH)
      defect ??= `References and combinators are nested more than ${MAX_CHAIN_LENGTH} levels deep. Flatten them.`;
    if (count > MAX_EXPANSION)
      defect ??=
        `References and combinators apply more than ${MAX_EXPANSION} subschemas to one value. ` +
        'Remove repeated references.';
    if (defect !== undefined) {
      if (this.#isNew) throw invalid(node.annotations?.location ?? '#', defect);
      for (const field of ['allOf', 'anyOf', 'oneOf', 'not', 'conditional', 'dependentSchemas'] as const)
        delete node[field];
      node.defect = defect;
    }
    const expansion = defect === undefined ? { count, height } : { count: 1, height: 0 };
    expansions.set(node, expansion);
    return expansion;
  }
}

/** The size and the height of the tree of subschemas that apply to the same value as a node. */
interface Expansion {
  readonly count: number;
  readonly height: number;
}

function parseDocument(text: string, name: string): unknown {
  const subject = name === '' ? 'The JSON Schema' : `The referenced JSON Schema ${describeValue(name)}`;
  let root: unknown;
  try {
    root = parseJson(text);
  } catch (error) {
    if (!(error instanceof DataError)) throw error;
    throw new InvalidSchemaError(`${subject} cannot be parsed. ${error.message}`, { cause: error });
  }
  if (isPlainObject(root) || typeof root === 'boolean') return root;
  throw new InvalidSchemaError(`${subject} must be an object or a boolean, but is ${describeValue(root)}.`);
}

function withoutAnnotations(schema: unknown): string {
  return valueKey({ ...(schema as JsonObject), title: null, description: null, default: null });
}

function resolveUri(text: string, base: string): { uri: string; fragment: string } | undefined {
  const url = URL.parse(text, base);
  if (url === null || url.href.length > MAX_URI_LENGTH) return undefined;
  const fragment = decodeFragment(url.hash.slice(1));
  url.hash = '';
  return { uri: url.href, fragment };
}

/** Some generators do not encode `%`, so a fragment that is not valid percent-encoding is used as it is. */
function decodeFragment(fragment: string): string {
  try {
    return decodeURIComponent(fragment);
  } catch {
    return fragment;
  }
}

function appendPath(location: string, path: readonly string[]): string {
  return shorten(`${location}/${path.join('/')}`);
}

function shorten(location: string): string {
  return location.length > MAX_LOCATION_LENGTH
    ? `...${location.slice(-MAX_LOCATION_LENGTH).toWellFormed()}`
    : location;
}

function invalid(location: string, problem: string): InvalidSchemaError {
  return new InvalidSchemaError(`The JSON Schema is invalid at ${location}. ${problem}`);
}
