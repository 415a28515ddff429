// The built-in predicates, which select the records that a transform applies to (KIP-585).

import { type Settings, type SettingsOf, text } from '../settings/setting.ts';
import { javaPattern, wholeOf } from './java-pattern.ts';
import type { DataRecord } from './transform.ts';

export type Predicate = (record: DataRecord) => boolean;

export interface PredicateDefinition<S extends Settings = Settings> {
  readonly name: string;
  readonly doc: string;
  readonly settings: S;
  check?(settings: SettingsOf<S>): readonly string[];
  open(settings: SettingsOf<S>): Predicate;
}

function definePredicate<const S extends Settings>(
  definition: { readonly settings: S } & Omit<PredicateDefinition<NoInfer<S>>, 'settings'>,
): PredicateDefinition<S> {
  return definition;
}

export const PREDICATES: readonly PredicateDefinition[] = [
  definePredicate({
    name: 'HasHeaderKey',
    doc: 'matches records that have a header with the given name',
    settings: { name: text("the header's name") },
    open:
      ({ name }) =>
      ({ headers }) =>
        headers.some(([each]) => each === name),
  }),
  definePredicate({
    name: 'RecordIsTombstone',
    doc: 'matches records whose value is null',
    settings: {},
    open:
      () =>
      ({ value }) =>
        value.value === null,
  }),
  definePredicate({
    name: 'TopicNameMatches',
    doc: 'matches records whose topic matches a pattern',
    settings: { pattern: text('a regular expression that must match the entire topic name') },
    check: ({ pattern }) =>
      javaPattern(pattern) === undefined ? ['"pattern" is not a valid or supported regular expression.'] : [],
    open({ pattern }) {
      const whole = wholeOf(javaPattern(pattern)!);
      return ({ topic }) => whole.test(topic);
    },
  }),
];
