// The built-in predicates, which select the records that a transform applies to (KIP-585).

import { type ConfigDef, type ParsedConfig, nonEmptyString } from '../settings/setting.ts';
import { javaPattern, anchored } from './java-pattern.ts';
import type { DataRecord } from './transform.ts';

export type Predicate = (record: DataRecord) => boolean;

export interface PredicateDefinition<S extends ConfigDef = ConfigDef> {
  readonly name: string;
  readonly doc: string;
  readonly configDef: S;
  check?(configDef: ParsedConfig<S>): readonly string[];
  open(configDef: ParsedConfig<S>): Predicate;
}

function definePredicate<const S extends ConfigDef>(
  definition: { readonly configDef: S } & Omit<PredicateDefinition<NoInfer<S>>, 'configDef'>,
): PredicateDefinition<S> {
  return definition;
}

export const PREDICATES: readonly PredicateDefinition[] = [
  definePredicate({
    name: 'HasHeaderKey',
    doc: 'matches records that have a header with the given name',
    configDef: { name: nonEmptyString("the header's name") },
    open:
      ({ name }) =>
      ({ headers }) =>
        headers.some(([item]) => item === name),
  }),
  definePredicate({
    name: 'RecordIsTombstone',
    doc: 'matches records whose value is null',
    configDef: {},
    open:
      () =>
      ({ value }) =>
        value.value === null,
  }),
  definePredicate({
    name: 'TopicNameMatches',
    doc: 'matches records whose topic matches a pattern',
    configDef: { pattern: nonEmptyString('a regular expression that must match the entire topic name') },
    check: ({ pattern }) =>
      javaPattern(pattern) === undefined ? ['"pattern" is not a valid or supported regular expression.'] : [],
    open({ pattern }) {
      const fullMatch = anchored(javaPattern(pattern)!);
      return ({ topic }) => fullMatch.test(topic);
    },
  }),
];
