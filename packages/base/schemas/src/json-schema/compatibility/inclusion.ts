// Decides whether a reader's schema allows every value that a writer's schema allows.
//
//   writer --> cases without alternatives (writer-cases.ts) --+
//                                                             +--> each case against each part of the reader
//   reader --> keywords (keyword-rules.ts), combinators ------+
//
// Invariants:
// - Under LOSSLESS, the check is sound: if it finds no problem, the reader allows all of the writer's values.
//   It is not complete, so it can report a problem although no value shows it.
// - The work is bounded by MAX_STEPS.

import { describeValue } from '../../data/data-error.ts';
import { valueKey } from '../../data/value-key.ts';
import type { CompatibilityPolicy } from '../../language.ts';
import { describeKinds } from '../json-instance.ts';
import { allowsAnything, conjunctsOf, type SchemaNode } from '../schema-node.ts';
import { StepBudget } from '../step-budget.ts';
import { checkKeywords, type RuleContext } from './keyword-rules.ts';
import { NodeEquivalence } from './node-equivalence.ts';
import { NO_PROBLEMS, type Problem, problem } from './problem.ts';
import { RecursiveMemo } from './recursive-memo.ts';
import { unevaluatedForReader } from './unevaluated.ts';
import { type WriterCase, WriterCases } from './writer-cases.ts';

const MAX_STEPS = 10_000_000;
const MAX_PROBLEMS = 20;

/** @throws StepLimitError */
export function findProblems(
  writer: SchemaNode,
  reader: SchemaNode,
  policy: CompatibilityPolicy,
): readonly Problem[] {
  return new Inclusion(policy).check([writer], reader);
}

class Inclusion implements RuleContext {
  readonly isLenient: boolean;
  /** Confluent's registry treats `oneOf` as `anyOf`, and ignores that a value can match two alternatives. */
  readonly #checksOverlap: boolean;
  readonly budget = new StepBudget(MAX_STEPS);
  readonly #equivalence = new NodeEquivalence(this.budget);
  readonly cases = new WriterCases(this.budget, this.#equivalence);
  readonly #memo = new RecursiveMemo(NO_PROBLEMS);

  constructor(policy: CompatibilityPolicy) {
    this.isLenient = policy === 'LENIENT';
    this.#checksOverlap = policy === 'LOSSLESS';
  }

  check(writers: readonly SchemaNode[], reader: SchemaNode): readonly Problem[] {
    this.budget.spend(10);
    if (allowsAnything(reader) || this.#hasEquivalent(writers, reader)) return NO_PROBLEMS;
    return this.#memo.get(`${this.cases.keyOf(writers)} ${this.#equivalence.idOf(reader)}`, () =>
      merge(this.cases.of(writers).flatMap((writer) => this.#checkCase(writer, reader))),
    );
  }

  checkWithin(writer: WriterCase, conditions: readonly SchemaNode[], reader: SchemaNode): readonly Problem[] {
    return this.cases.of(conditions, writer).flatMap((part) => this.#checkCase(part, reader));
  }

  #hasEquivalent(nodes: readonly SchemaNode[], node: SchemaNode): boolean {
    return nodes.some((item) => this.#equivalence.areEquivalent(item, node));
  }

  #checkCase(writer: WriterCase, reader: SchemaNode): readonly Problem[] {
    this.budget.spend(10);
    if (this.#hasEquivalent(writer.nodes, reader)) return NO_PROBLEMS;
    const problems = this.#applyRules(writer, reader);
    this.budget.spend(problems.length);
    const location = reader.annotations?.location;
    if (location === undefined) return problems;
    return problems.map((item) => ({ origin: `${location} ${item.code} ${item.path}`, ...item }));
  }

  #applyRules(writer: WriterCase, reader: SchemaNode): readonly Problem[] {
    if (reader.defect !== undefined) return problem({ code: 'UNUSABLE_SCHEMA', defect: reader.defect });
    if (writer.values !== undefined) {
      const values = writer.values.filter((value) => !this.cases.isReadable(value, writer.nodes, reader));
      if (values.length === 0) return NO_PROBLEMS;
      if (this.#mayAllowKind(reader, writer.kind)) return problem({ code: 'ENUM_ARRAY_NARROWED', values });
    }
    if ((reader.kinds & writer.kind) === 0 || writer.values !== undefined)
      return problem({ code: 'TYPE_NARROWED', kinds: writer.kind });
    if (reader.values !== undefined)
      return problem({ code: 'SUBSCHEMA_CHANGED', keyword: reader.values.size === 1 ? 'const' : 'enum' });
    const { allOf = [], anyOf, oneOf, not, conditional } = reader;
    const rewritten = unevaluatedForReader(reader, (node) => this.#includes(node, writer), this.budget);
    return [
      ...[reader, ...rewritten].flatMap((node) => checkKeywords(this, writer, node)),
      ...allOf.flatMap((node) => this.#checkCase(writer, node)),
      ...(anyOf === undefined ? [] : this.#checkAlternatives(writer, anyOf, false)),
      ...(oneOf === undefined ? [] : this.#checkAlternatives(writer, oneOf, this.#checksOverlap)),
      ...(not === undefined || this.#excludes(not, writer)
        ? []
        : problem({ code: 'SUBSCHEMA_CHANGED', keyword: 'not' })),
      ...(conditional === undefined ? [] : this.#checkConditional(writer, conditional)),
    ];
  }

  /** Returns true if `node` certainly allows all values of the case. */
  #includes(node: SchemaNode, writer: WriterCase): boolean {
    return this.#checkCase(writer, node).length === 0;
  }

  /** Returns true if `node` certainly allows no value of the case. */
  #excludes(node: SchemaNode, writer: WriterCase): boolean {
    return (
      this.cases.isDisjoint(writer, node) ||
      this.#hasEquivalent(writer.excluded, node) ||
      writer.excluded.some((excluded) => this.check([node], excluded).length === 0)
    );
  }

  #mayAllowKind(node: SchemaNode, kind: number): boolean {
    this.budget.spend(1);
    const allows = (item: SchemaNode): boolean => this.#mayAllowKind(item, kind);
    return (
      (node.kinds & kind) !== 0 &&
      (node.allOf?.every(allows) ?? true) &&
      (node.anyOf?.some(allows) ?? true) &&
      (node.oneOf?.some(allows) ?? true)
    );
  }

  #checkAlternatives(
    writer: WriterCase,
    all: readonly SchemaNode[],
    mustBeOnly: boolean,
  ): readonly Problem[] {
    const alternatives = all.filter((node) => this.#mayAllowKind(node, writer.kind));
    if (alternatives.length === 0) return problem({ code: 'TYPE_NARROWED', kinds: writer.kind });
    const candidates = alternatives.filter((node) => !this.cases.hasOtherDiscriminator(writer, node));
    let fewest: readonly Problem[] | undefined;
    for (const [index, candidate] of candidates.entries()) {
      let problems = this.#checkCase(writer, candidate);
      if (
        mustBeOnly &&
        problems.length === 0 &&
        !candidates.every((node, i) => i === index || this.#excludes(node, writer))
      )
        problems = problem({ code: 'ONE_OF_ALTERNATIVES_OVERLAP' });
      if (problems.length === 0) return NO_PROBLEMS;
      // The alternative with the fewest problems is probably the one that was edited.
      if (fewest === undefined || problems.length < fewest.length) fewest = problems;
    }
    return fewest ?? problem({ code: 'SUM_TYPE_NARROWED', alternative: describeCase(writer) });
  }

  #checkConditional(
    writer: WriterCase,
    { test, ifTrue, ifFalse }: NonNullable<SchemaNode['conditional']>,
  ): Problem[] {
    const same = writer.nodes
      .flatMap((node) => node.conditional ?? [])
      .filter((conditional) => this.#equivalence.areEquivalent(conditional.test, test));
    const problems = [
      ...(this.#excludes(test, writer)
        ? []
        : this.checkWithin(writer, [test, ...same.map((item) => item.ifTrue)], ifTrue)),
      ...(this.#includes(test, writer)
        ? []
        : this.checkWithin(
            writer,
            same.map((item) => item.ifFalse),
            ifFalse,
          )),
    ];
    return same.length > 0 || problems.length === 0
      ? problems
      : problem({ code: 'SUBSCHEMA_CHANGED', keyword: 'if' });
  }
}

/** Names an alternative by its discriminator, as in `"kind": "circle"`. */
function describeCase({ kind, nodes }: WriterCase): string {
  for (const [name, schema] of nodes.flatMap(({ properties = [] }) => [...properties])) {
    const values = conjunctsOf(schema)
      .values()
      .find((node) => node.values?.size === 1)?.values;
    if (values !== undefined) return `${describeValue(name)}: ${describeValue([...values.values()][0])}`;
  }
  return `this ${describeKinds(kind)}`;
}

/** Combines the types and the values that are rejected at one path, and keeps one path for each cause. */
function merge(problems: readonly Problem[]): readonly Problem[] {
  const merged = new Map<string, Problem>();
  for (const item of problems) {
    const isCombined = item.code === 'TYPE_NARROWED' || item.code === 'ENUM_ARRAY_NARROWED';
    const key = isCombined ? `${item.code} ${item.path}` : valueKey({ ...item, origin: null });
    const known = merged.get(key);
    if (known === undefined) {
      if (merged.size < MAX_PROBLEMS) merged.set(key, item);
    } else if (known.code === 'TYPE_NARROWED' && item.code === known.code)
      merged.set(key, { ...known, kinds: known.kinds | item.kinds });
    else if (known.code === 'ENUM_ARRAY_NARROWED' && item.code === known.code)
      merged.set(key, { ...known, values: [...new Set([...known.values, ...item.values])] });
  }
  if (merged.size === 0) return NO_PROBLEMS;
  const byCause = Map.groupBy(merged.values(), (item) =>
    item.origin === undefined ? item : valueKey({ ...item, path: null }),
  );
  return [...byCause.values()].map((same) => same.reduce((a, b) => (b.path.length < a.path.length ? b : a)));
}
