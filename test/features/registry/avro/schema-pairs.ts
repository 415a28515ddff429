// Generates pairs of Avro schemas: a random schema, and the same schema after a few random edits. Named types
// are shared objects, so an edit affects every use, and records can be recursive. A few schemas are invalid.

import type { SeededRandom } from '@moldau/runtime/simulated';

const PRIMITIVES = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'];
const NAMES = ['A', 'B', 'C', 'D', 'E', 'F', 'G', 'H', 'Ä', 'map'];
const FIELD_NAMES = ['a', 'b', 'c', 'd', 'e', 'f', 'g', '__proto__'];
const SYMBOLS = ['V', 'W', 'X', 'Y', 'Z'];
const LOGICAL_TYPES: Readonly<Record<string, string>> = {
  int: '"logicalType":"date"',
  long: '"logicalType":"timestamp-micros"',
  string: '"logicalType":"uuid"',
  bytes: '"scale":2,"logicalType":"decimal","precision":9',
};
const STRINGS = ['""', '"é\\u001f\\n/\\"😀"', '"V"'];
const FLOATS = ['0', '1.50', '-0.0', '1e3', '12345678.9', '1E-5', '0.001'];
const DEFAULTS: Readonly<Record<string, readonly string[]>> = {
  null: ['null'],
  boolean: ['true', 'false'],
  int: ['0', '-2147483648'],
  long: ['9223372036854775807', '-1'],
  float: FLOATS,
  double: FLOATS,
  array: ['[]'],
  map: ['{}'],
};
const ATTRIBUTES = ['"x":{"b":[1.0,null],"2":true,"1":"y"}', '"big":9223372036854775807', '"doc":"d\\t"'];
const WRONG_VALUES = ['null', '1.0', '2147483648', '9223372036854775808', '"NaN"', '"2"', '[1]', 'true'];

/** One shape for all kinds of type, so that an edit can change the kind. */
interface Type {
  kind: string;
  name: string;
  namespace: string;
  aliases: string[];
  size: number;
  symbols: string[];
  defaultSymbol?: string | undefined;
  /** The fields of a record, the branches of a union, or the element of an array or a map. */
  slots: Slot[];
}

interface Slot {
  type: Type;
  name: string;
  aliases: string[];
  hasDefault: boolean;
}

const isNamed = ({ kind }: Type): boolean => ['record', 'enum', 'fixed'].includes(kind);
const fullName = ({ namespace, name }: Type): string => (namespace === '' ? name : `${namespace}.${name}`);

/** Returns the texts of a schema before and after the edits. */
export function generatePair(random: SeededRandom): [string, string] {
  const generator = new Generator(random);
  const before = generator.text();
  for (let edits = 1 + random.integer(3); edits > 0; edits--) generator.edit();
  return [before, generator.text()];
}

class Generator {
  readonly #random: SeededRandom;
  readonly #namespaces: readonly string[];
  readonly #named: Type[] = [];
  readonly #root: Slot;

  constructor(random: SeededRandom) {
    this.#random = random;
    this.#namespaces = random.chance(0.3) ? [''] : ['p', 'p', 'p.q'];
    this.#root = this.#slot(this.#type(3, random.chance(0.8) ? 'record' : undefined), []);
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.integer(items.length)]!;
  }

  #unused(names: readonly string[], used: readonly string[]): string {
    const free = names.filter((name) => !used.includes(name));
    if (this.#random.chance(0.002)) return this.#pick(['1a', 'a-b', '', ...used]);
    return free.length === 0 ? `${names[0]}${this.#random.integer(1000)}` : this.#pick(free);
  }

  /** Two namespaces can have a type with the same name. */
  #rename(type: Type): void {
    type.namespace = this.#pick(this.#namespaces);
    const siblings = this.#named.filter(({ namespace }) => namespace === type.namespace);
    type.name = this.#unused(
      NAMES,
      siblings.map(({ name }) => name),
    );
  }

  #slot(type: Type, siblings: readonly Slot[]): Slot {
    const name = this.#unused(
      FIELD_NAMES,
      siblings.map((slot) => slot.name),
    );
    return { type, name, aliases: [], hasDefault: this.#random.chance(0.4) };
  }

  #type(depth: number, wanted?: string): Type {
    if (wanted === undefined && this.#named.length > 0 && this.#random.chance(0.15))
      return this.#pick(this.#named);
    const complex =
      depth > 0 ? ['record', 'union', 'union', 'array', 'map', 'enum', 'fixed'] : ['enum', 'fixed'];
    const kind = wanted ?? this.#pick(this.#random.chance(0.5) ? PRIMITIVES : complex);
    const symbols = SYMBOLS.slice(0, 1 + this.#random.integer(4));
    const type: Type = {
      kind,
      name: '',
      namespace: '',
      aliases: [],
      size: this.#random.integer(3),
      symbols,
      slots: [],
    };
    if (this.#random.chance(0.25)) type.defaultSymbol = symbols[0];
    if (isNamed(type)) {
      this.#rename(type);
      this.#named.push(type);
    }
    const count =
      { record: this.#random.integer(5), union: this.#random.integer(5), array: 1, map: 1 }[kind] ?? 0;
    for (let index = 0; index < count; index++) this.#addSlot(type, depth - 1);
    return type;
  }

  #addSlot(parent: Type, depth: number): void {
    const type = this.#type(depth);
    const conflicts =
      type.kind === 'union' ||
      parent.slots.some((slot) => slot.type === type || (!isNamed(type) && slot.type.kind === type.kind));
    if (parent.kind === 'union' && conflicts && this.#random.chance(0.99)) return;
    parent.slots.splice(this.#random.integer(parent.slots.length + 1), 0, this.#slot(type, parent.slots));
  }

  edit(): void {
    const slots = new Set([this.#root]);
    for (const { type } of slots) for (const slot of type.slots) slots.add(slot);
    const rare = [...slots].filter(({ type }) => type.kind === 'enum' || type.kind === 'fixed');
    const slot = this.#pick(rare.length > 0 && this.#random.chance(0.3) ? rare : [...slots]);
    const { type } = slot;
    const remove = (items: unknown[]): unknown => items.splice(this.#random.integer(items.length || 1), 1);
    const edits: (() => unknown)[] = [
      () => (slot.type = this.#random.chance(0.7) ? this.#type(0, this.#pick(PRIMITIVES)) : this.#type(1)),
      () => (slot.hasDefault = !slot.hasDefault),
      () => {
        if (this.#random.chance(0.7)) slot.aliases.push(slot.name);
        slot.name = `${slot.name}2`;
        if (this.#random.chance(0.2)) slot.aliases.push(this.#pick(FIELD_NAMES));
      },
    ];
    if (type.kind === 'union') edits.push(() => (slot.type = type.slots[0]?.type ?? type));
    else edits.push(() => (slot.type = { ...type, kind: 'union', slots: [this.#slot(type, [])] }));
    if (type.kind === 'record' || type.kind === 'union')
      edits.push(
        () => this.#addSlot(type, 1),
        () => remove(type.slots),
        () => type.slots.reverse(),
      );
    if (type.kind === 'fixed')
      edits.push(
        () => type.size++,
        () => (type.size = this.#random.integer(3)),
      );
    if (type.kind === 'enum')
      edits.push(
        () => type.symbols.push(this.#unused(SYMBOLS, type.symbols)),
        () => remove(type.symbols),
        () => (type.symbols = SYMBOLS.filter(() => this.#random.chance(0.6))),
        () => (type.defaultSymbol = type.defaultSymbol === undefined ? type.symbols[0] : undefined),
      );
    if (isNamed(type))
      edits.push(() => {
        if (this.#random.chance(0.5)) type.aliases.push(this.#pick([type.name, fullName(type)]));
        if (this.#random.chance(0.8)) this.#rename(type);
        else type.namespace = this.#pick(this.#namespaces);
      });
    this.#pick(edits)();
  }

  text(): string {
    return this.#text(this.#root.type, '', new Set());
  }

  /** Joins attributes in a random order, and sometimes adds one. */
  #object(attributes: readonly (string | false | undefined)[]): string {
    const parts = attributes.filter((part) => typeof part === 'string');
    if (this.#random.chance(0.1)) parts.push(this.#pick(ATTRIBUTES));
    return `{${(this.#random.chance(0.3) ? parts.reverse() : parts).join(', ')}}`;
  }

  #text(type: Type, enclosing: string, defined: Set<Type>): string {
    const { kind, name, namespace, slots } = type;
    const head = `"type":"${kind}"`;
    if (kind === 'union')
      return `[${slots.map((slot) => this.#text(slot.type, enclosing, defined)).join(',')}]`;
    if (kind === 'array' || kind === 'map')
      return this.#object([
        head,
        `"${kind === 'map' ? 'values' : 'items'}":${this.#text(slots[0]!.type, enclosing, defined)}`,
      ]);
    if (!isNamed(type))
      return this.#random.chance(0.8) ? `"${kind}"` : this.#object([head, LOGICAL_TYPES[kind]]);
    const isShort = namespace === enclosing && this.#random.chance(0.5);
    if (defined.has(type)) return `"${isShort ? name : fullName(type)}"`;
    defined.add(type);
    const qualified = this.#pick([
      `"name":"${fullName(type)}"`,
      `"namespace":"${namespace}","name":"${name}"`,
    ]);
    return this.#object([
      head,
      isShort ? `"name":"${name}"` : qualified,
      type.aliases.length > 0 && `"aliases":${JSON.stringify(type.aliases)}`,
      kind === 'fixed' && `"size":${type.size}`,
      kind === 'enum' && `"symbols":${JSON.stringify(type.symbols)}`,
      kind === 'enum' && type.defaultSymbol !== undefined && `"default":"${type.defaultSymbol}"`,
      kind === 'record' &&
        `"fields":[${slots.map((slot) => this.#field(slot, namespace, defined)).join(',')}]`,
    ]);
  }

  #field({ name, type, aliases, hasDefault }: Slot, namespace: string, defined: Set<Type>): string {
    const value = this.#random.chance(0.005) ? this.#pick(WRONG_VALUES) : this.#value(type);
    return this.#object([
      `"name":"${name}"`,
      `"type":${this.#text(type, namespace, defined)}`,
      hasDefault && value !== undefined && `"default":${value}`,
      aliases.length > 0 && `"aliases":${JSON.stringify(aliases)}`,
      this.#random.chance(0.05) && `"order":"${this.#pick(['ascending', 'descending', 'ignore'])}"`,
    ]);
  }

  /**
   * Returns a value of a type as JSON, or undefined for a record that could be recursive. Java 1.12.1 rejects
   * an object as the default of a type that contains the enclosing record. The specification allows it.
   */
  #value({ kind, slots }: Type): string | undefined {
    if (kind === 'union') {
      const values = slots.map(({ type }) => this.#value(type));
      const value = values[this.#random.integer(values.length || 1)];
      return value?.startsWith('{') && values.includes(undefined) ? undefined : value;
    }
    if (kind !== 'record') return this.#pick(DEFAULTS[kind] ?? STRINGS);
    if (slots.some(({ type }) => type.slots.length > 0)) return undefined;
    return `{${slots.map(({ name, type }) => `"${name}":${this.#value(type) ?? 'null'}`).join(',')}}`;
  }
}
