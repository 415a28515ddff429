// Checks the keywords of one reader node that concern one kind of value. Combinators are in inclusion.ts.
//
// Invariant: under STRICT, a check returns no problem only if the reader's keywords allow every value of the
// writer's case. LENIENT differs in three places, each marked with `isLenient`.

import { describeValue } from '../../data/data-error.ts';
import { ALL_KINDS, isMultipleOf, Kind } from '../json-instance.ts';
import { propertySchemas } from '../json-schema-validator.ts';
import type { Pattern } from '../pattern/pattern.ts';
import { allowsAnything, ANYTHING, type Bound, conjunctsOf, type SchemaNode } from '../schema-node.ts';
import type { StepBudget } from '../step-budget.ts';
import { impliesBound, strictestBound } from './number-range.ts';
import { below, type Problem, problem, propertyStep } from './problem.ts';
import { requiredNames, strictestLimit, type WriterCase, type WriterCases } from './writer-cases.ts';

const STRING: SchemaNode = { kinds: Kind.string };

export interface RuleContext {
  readonly isLenient: boolean;
  readonly budget: StepBudget;
  readonly cases: WriterCases;
  /** Returns why `reader` may reject a value that all `writers` allow. */
  check(writers: readonly SchemaNode[], reader: SchemaNode): readonly Problem[];
  /** Returns why `reader` may reject a value of the case that all `conditions` allow. */
  checkWithin(writer: WriterCase, conditions: readonly SchemaNode[], reader: SchemaNode): readonly Problem[];
}

export function checkKeywords(context: RuleContext, writer: WriterCase, reader: SchemaNode): Problem[] {
  if (writer.kind === Kind.string) return checkString(writer, reader);
  if (writer.kind === Kind.array) return checkArray(context, writer, reader);
  if (writer.kind === Kind.object) return new ObjectRules(context, writer, reader).check();
  return checkNumber(writer, reader);
}

function narrowed(keyword: string, writer: unknown, reader: unknown): Problem[] {
  return problem({
    code: 'CONSTRAINT_NARROWED',
    keyword,
    writer: writer === undefined ? undefined : describeValue(writer),
    reader: describeValue(reader),
  });
}

/** @param implied a limit that follows from the writer's other keywords */
function checkLimit(
  { nodes }: WriterCase,
  reader: SchemaNode,
  keyword: Parameters<typeof strictestLimit>[1],
  implied?: number,
): Problem[] {
  const wanted = reader[keyword];
  if (wanted === undefined) return [];
  const given = strictestLimit(nodes, keyword);
  const isSatisfied = (limit: number | undefined): boolean =>
    keyword.startsWith('min') ? (limit ?? 0) >= wanted : (limit ?? Infinity) <= wanted;
  return isSatisfied(given) || isSatisfied(implied) ? [] : narrowed(keyword, given, wanted);
}

function checkNumber({ kind, nodes }: WriterCase, reader: SchemaNode): Problem[] {
  const problems: Problem[] = [];
  for (const side of ['minimum', 'maximum'] as const) {
    const wanted = reader[side];
    const given = strictestBound(nodes, side);
    if (wanted === undefined || impliesBound(given, wanted, side, kind)) continue;
    const text = ({ value, isExclusive }: Bound): string =>
      describeValue(value) + (isExclusive ? ' (exclusive)' : '');
    problems.push(
      ...problem({
        code: 'CONSTRAINT_NARROWED',
        keyword: side,
        writer: given && text(given),
        reader: text(wanted),
      }),
    );
  }
  const { multipleOf } = reader;
  if (multipleOf === undefined) return problems;
  const steps = nodes.flatMap((node) => node.multipleOf ?? []);
  if (![...steps, ...(kind === Kind.integer ? [1] : [])].some((step) => isMultipleOf(step, multipleOf)))
    problems.push(...narrowed('multipleOf', steps[0], multipleOf));
  return problems;
}

function checkString(writer: WriterCase, reader: SchemaNode): Problem[] {
  const checkSame = (keyword: string, read: (node: SchemaNode) => string | undefined): Problem[] => {
    const wanted = read(reader);
    const given = writer.nodes.flatMap((node) => read(node) ?? []);
    return wanted === undefined || given.includes(wanted) ? [] : narrowed(keyword, given[0], wanted);
  };
  return [
    ...checkLimit(writer, reader, 'minLength'),
    ...checkLimit(writer, reader, 'maxLength'),
    ...checkSame('pattern', (node) => node.pattern?.source),
    ...checkSame('format', (node) => node.format),
  ];
}

function checkArray(context: RuleContext, writer: WriterCase, reader: SchemaNode): Problem[] {
  const { nodes } = writer;
  const itemSchemas = (index: number): SchemaNode[] =>
    nodes.flatMap((node) => node.prefixItems?.[index] ?? node.items ?? []);
  // All items from this index on have the same schemas.
  const tupleLength = [...nodes, reader].reduce(
    (longest, node) => Math.max(longest, node.prefixItems?.length ?? 0),
    0,
  );
  let maxItems = strictestLimit(nodes, 'maxItems') ?? Infinity;
  const problems: Problem[] = [];
  for (let index = 0; index <= tupleLength && index < maxItems; index++) {
    context.budget.spend(nodes.length);
    const wanted = reader.prefixItems?.[index] ?? reader.items;
    if (context.cases.isEmpty(itemSchemas(index))) maxItems = index;
    else if (wanted !== undefined)
      problems.push(
        ...below(index < tupleLength ? `[${index}]` : '[]', context.check(itemSchemas(index), wanted)),
      );
  }
  problems.push(
    ...checkLimit(writer, reader, 'minItems'),
    ...checkLimit(writer, reader, 'maxItems', maxItems),
  );
  if (reader.uniqueItems === true && maxItems > 1 && !nodes.some((node) => node.uniqueItems === true))
    problems.push(...narrowed('uniqueItems', undefined, true));

  const { contains, minContains = 1, maxContains = Infinity } = reader;
  if (contains === undefined) return problems;
  const hasEnough = (node: SchemaNode): boolean =>
    node.contains !== undefined &&
    (node.minContains ?? 1) >= minContains &&
    context.check([node.contains], contains).length === 0;
  const hasFewEnough = (node: SchemaNode): boolean =>
    node.contains !== undefined &&
    (node.maxContains ?? Infinity) <= maxContains &&
    context.check([contains], node.contains).length === 0;
  if ((minContains > 0 && !nodes.some(hasEnough)) || (maxContains < maxItems && !nodes.some(hasFewEnough)))
    problems.push(...problem({ code: 'SUBSCHEMA_CHANGED', keyword: 'contains' }));
  return problems;
}

function hasDefault(schema: SchemaNode | undefined): boolean {
  return (
    schema !== undefined &&
    conjunctsOf(schema)
      .values()
      .some((node) => node.annotations?.hasDefault === true)
  );
}

class ObjectRules {
  readonly #context: RuleContext;
  readonly #writer: WriterCase;
  readonly #reader: SchemaNode;
  readonly #required: ReadonlySet<string>;
  /** The names that the writer's schema mentions. */
  readonly #declared: ReadonlySet<string>;
  /** Whether the writer's objects can have properties with other names. */
  readonly #hasUndeclared: boolean;

  constructor(context: RuleContext, writer: WriterCase, reader: SchemaNode) {
    this.#context = context;
    this.#writer = writer;
    this.#reader = reader;
    this.#required = requiredNames(writer.nodes);
    const nameCases = context.cases.of(this.#nameSchemas());
    const listedNames = nameCases.flatMap(({ values = [] }) => values as string[]);
    const names = writer.nodes.flatMap((node) => [...(node.properties?.keys() ?? [])]);
    this.#declared = new Set([...names, ...this.#required, ...listedNames]);
    context.budget.spend(this.#declared.size);
    const isClosed = (node: SchemaNode): boolean =>
      undeclaredSchemas(node, () => true).every((schema) => context.cases.isEmpty([schema]));
    this.#hasUndeclared =
      nameCases.some(({ values }) => values === undefined) && !writer.nodes.some(isClosed);
  }

  check(): Problem[] {
    const reader = this.#reader;
    const names = new Set([...this.#declared, ...(reader.properties?.keys() ?? [])]);
    const written = [...names].filter((name) => this.#canHave(name));
    return [
      ...written.flatMap((name) => below(propertyStep(name), this.#checkProperty(name))),
      ...(reader.required ?? []).flatMap((name) => below(propertyStep(name), this.#checkRequired(name))),
      ...(this.#hasUndeclared ? this.#checkUndeclared() : []),
      ...this.#checkNames(written),
      ...checkLimit(this.#writer, reader, 'minProperties', this.#required.size),
      ...checkLimit(this.#writer, reader, 'maxProperties', this.#hasUndeclared ? undefined : written.length),
      ...this.#checkDependencies(),
    ];
  }

  #nameSchemas(): SchemaNode[] {
    return [STRING, ...this.#writer.nodes.flatMap((node) => node.propertyNames ?? [])];
  }

  #canHave(name: string): boolean {
    const { cases } = this.#context;
    return !cases.isEmpty(cases.propertySchemas(this.#writer, name));
  }

  #checkProperty(name: string): readonly Problem[] {
    const context = this.#context;
    const given = context.cases.propertySchemas(this.#writer, name);
    const wanted = propertySchemas(this.#reader, name, context.budget);
    const problems = wanted.flatMap((schema) => context.check(given, schema));
    if (problems.length === 0) return problems;
    if (!this.#declared.has(name) && given.every(allowsAnything))
      return context.isLenient ? [] : problem({ code: 'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL' });
    const isUnknownToReader =
      this.#reader.properties?.has(name) !== true && wanted.every(({ kinds }) => kinds === 0);
    if (!isUnknownToReader) return problems;
    if (this.#required.has(name) && !given.some(hasDefault))
      return problem({ code: 'REQUIRED_PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL' });
    return context.isLenient ? [] : problem({ code: 'PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL' });
  }

  #checkRequired(name: string): Problem[] {
    if (this.#required.has(name)) return [];
    // zod lists a property with a default as required, although its parser does not need the property.
    if (this.#context.isLenient && hasDefault(this.#reader.properties?.get(name))) return [];
    return problem({
      code: this.#declared.has(name) ? 'REQUIRED_ATTRIBUTE_ADDED' : 'REQUIRED_PROPERTY_ADDED',
    });
  }

  /** Checks the properties whose names neither schema declares. */
  #checkUndeclared(): Problem[] {
    const { patternProperties = new Map<Pattern, SchemaNode>(), additionalProperties } = this.#reader;
    const problems = [...patternProperties].flatMap(([pattern, wanted]) =>
      below(
        `[/${pattern.source}/]`,
        this.#checkAnyNode(wanted, (node) => {
          const same = node.patternProperties?.entries().find(([{ source }]) => source === pattern.source);
          return same ? [same[1]] : undeclaredSchemas(node, (other) => !other.isDisjointFrom(pattern));
        }),
      ),
    );
    if (additionalProperties === undefined) return problems;
    const readerPatterns = new Set(patternProperties.keys().map(({ source }) => source));
    const additional = this.#checkAnyNode(additionalProperties, (node) =>
      undeclaredSchemas(node, ({ source }) => !readerPatterns.has(source)),
    );
    if (additional.length > 0 && additionalProperties.kinds === 0)
      return [...problems, ...problem({ code: 'ADDITIONAL_PROPERTIES_REMOVED' })];
    return [...problems, ...below('.*', additional)];
  }

  /**
   * All nodes of the writer constrain each property, so it is enough that one node implies `wanted`.
   *
   * @param candidates returns the schemas of which the property's value satisfies at least one
   */
  #checkAnyNode(wanted: SchemaNode, candidates: (node: SchemaNode) => SchemaNode[]): readonly Problem[] {
    const { budget } = this.#context;
    const constraining = this.#writer.nodes.filter(
      (node) => node.patternProperties ?? node.additionalProperties,
    );
    let problems: readonly Problem[] = [];
    for (const node of constraining.length > 0 ? constraining : [{ kinds: ALL_KINDS }]) {
      budget.spend(1 + (node.patternProperties?.size ?? 0));
      problems = candidates(node).flatMap((schema) => this.#context.check([schema], wanted));
      if (problems.length === 0) break;
    }
    return problems;
  }

  #checkNames(written: readonly string[]): Problem[] {
    const { propertyNames } = this.#reader;
    if (propertyNames === undefined) return [];
    const given = this.#nameSchemas();
    const isAllowed = this.#hasUndeclared
      ? this.#context.check(given, propertyNames).length === 0
      : written.every((name) => this.#context.cases.isReadable(name, given, propertyNames));
    return isAllowed ? [] : problem({ code: 'SUBSCHEMA_CHANGED', keyword: 'propertyNames' });
  }

  #checkDependencies(): Problem[] {
    const { nodes } = this.#writer;
    const problems: Problem[] = [];
    for (const [name, wanted] of this.#reader.dependentRequired ?? []) {
      const given = new Set([name, ...nodes.flatMap((node) => node.dependentRequired?.get(name) ?? [])]);
      if (this.#canHave(name) && !wanted.every((item) => given.has(item) || this.#required.has(item)))
        problems.push(
          ...problem({ code: 'SUBSCHEMA_CHANGED', keyword: 'dependentRequired' }, propertyStep(name)),
        );
    }
    for (const [name, wanted] of this.#reader.dependentSchemas ?? []) {
      const given = nodes.flatMap((node) => node.dependentSchemas?.get(name) ?? []);
      if (this.#canHave(name) && this.#context.checkWithin(this.#writer, given, wanted).length > 0)
        problems.push(
          ...problem({ code: 'SUBSCHEMA_CHANGED', keyword: 'dependentSchemas' }, propertyStep(name)),
        );
    }
    return problems;
  }
}

/** Returns the schemas that can apply to a property that `node` does not declare. */
function undeclaredSchemas(node: SchemaNode, canMatch: (pattern: Pattern) => boolean): SchemaNode[] {
  const matching = [...(node.patternProperties ?? [])].filter(([pattern]) => canMatch(pattern));
  return [...matching.map(([, schema]) => schema), node.additionalProperties ?? ANYTHING];
}
