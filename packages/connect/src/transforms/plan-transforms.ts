// Validates a connector's transforms and predicates, and composes them into one function:
//
//     transforms: mask, drop                      applied in this order
//     transforms.mask.type: MaskField$Value       followed by the transform's configs
//     transforms.drop.type: Filter
//     transforms.drop.predicate: tests            applied only if the predicate is true (false with `negate:
//                                                 true`)
//     predicates: tests
//     predicates.tests.type: TopicNameMatches

import type { CheckOptions, GivenSettings } from '../settings/check-settings.ts';
import { checkSection } from '../settings/check-section.ts';
import { closestName } from '../settings/closest-name.ts';
import { flag, list, optional, type SettingsOf, text } from '../settings/setting.ts';
import { TRANSFORMS } from './known-transforms.ts';
import { type Predicate, PREDICATES } from './predicates.ts';
import type { Part, Transform } from './transform.ts';

export const TRANSFORM_SETTINGS = {
  transforms: list(
    'aliases of the transforms to apply to each record, in order; each needs transforms.NAME.type',
    { default: [] },
  ),
  predicates: list('aliases of the predicates that transforms can use; each needs predicates.NAME.type', {
    default: [],
  }),
};

/** The configs that every transform has. */
export const OF_ALL_TRANSFORMS = {
  type: text('the name or Java class of the transform'),
  predicate: optional(text('the alias of a predicate that selects the records to transform. Default: all records')),
  negate: flag('whether to transform the records for which the predicate is false instead', { default: false }),
};

const CLASSES = /^org\.apache\.kafka\.connect\.transforms\.(?:predicates\.)?/;

export interface NamedSteps {
  readonly transforms: readonly string[];
  readonly predicates: readonly string[];
}

/** Returns undefined if no transforms are configured. Appends validation errors to `errors`. */
export function planTransforms(
  { transforms, predicates }: NamedSteps,
  given: GivenSettings,
  options: CheckOptions,
  problems: string[],
): Transform | undefined {
  const conditions = new Map(
    predicates.map((name) => [name, planPredicate(`predicates.${name}.`, given, options, problems)]),
  );
  const steps = transforms.map((name) =>
    planStep(`transforms.${name}.`, given, conditions, options, problems),
  );
  for (const name of Object.keys(given)) {
    const [kind, own] = name.split('.');
    const known = kind === 'transforms' ? transforms : kind === 'predicates' ? predicates : undefined;
    if (own === undefined || known?.includes(own) !== false) continue;
    if (options.passOver === undefined)
      problems.push(`${options.of}: "${name}" refers to ${own}, which is not listed in "${kind}". Add it there.`);
    else options.passOver(`"${name}" has no effect: ${own} is not listed in "${kind}".`);
  }
  if (steps.length === 0) return undefined;
  return (record) => {
    let at: ReturnType<Transform> = record;
    for (const step of steps) if (at !== undefined) at = step(at);
    return at;
  };
}

function planPredicate(
  prefix: string,
  given: GivenSettings,
  options: CheckOptions,
  problems: string[],
): Predicate {
  const { type } = OF_ALL_TRANSFORMS;
  const name = typeOf(given, prefix);
  const found = PREDICATES.find((each) => each.name === name);
  if (found === undefined) {
    problems.push(
      unknown(
        `${prefix}type`,
        name,
        PREDICATES.map((each) => each.name),
        options,
      ),
    );
    return () => false;
  }
  const before = problems.length;
  const settings = checkSection(
    prefix,
    { ...found, settings: { type, ...found.settings } },
    given,
    options,
    problems,
  );
  return problems.length === before ? found.open(settings) : () => false;
}

function planStep(
  prefix: string,
  given: GivenSettings,
  conditions: ReadonlyMap<string, Predicate>,
  options: CheckOptions,
  problems: string[],
): Transform {
  const [name, part] = typeOf(given, prefix).split('$');
  const found = TRANSFORMS.find((each) => each.name === name || each.className === name);
  if (found === undefined || found.ofParts !== (part === 'Key' || part === 'Value')) {
    const names = TRANSFORMS.flatMap((each) =>
      each.ofParts ? [`${each.name}$Value`, `${each.name}$Key`] : [each.name],
    );
    problems.push(unknown(`${prefix}type`, name!, names, options));
    return (record) => record;
  }
  const before = problems.length;
  // kafka-transforms.test.ts compares the configs of Kafka's own transforms with their ConfigDefs.
  const complete = found.className === undefined;
  const all = { ...found, complete, settings: { ...found.settings, ...OF_ALL_TRANSFORMS } };
  const settings = checkSection(prefix, all, given, options, problems);
  const { predicate, negate } = settings as SettingsOf<typeof OF_ALL_TRANSFORMS>;
  const condition = predicate === undefined ? undefined : conditions.get(predicate);
  if (predicate !== undefined && condition === undefined)
    problems.push(`${options.of}: "${prefix}predicate" is "${predicate}", which is not listed in "predicates".`);
  if (predicate === undefined && negate)
    problems.push(`${options.of}: "${prefix}negate" needs "${prefix}predicate".`);
  if (problems.length > before) return (record) => record;
  const transform = found.open(settings, part === 'Key' ? ('key' satisfies Part) : 'value');
  if (condition === undefined) return transform;
  return (record) => (condition(record) === negate ? record : transform(record));
}

/** Returns the configured type without Kafka's package name, or '' if it is not set. */
function typeOf(given: GivenSettings, prefix: string): string {
  const type = given[`${prefix}type`];
  return typeof type === 'string' ? type.replace(CLASSES, '') : '';
}

function unknown(setting: string, name: string, names: readonly string[], { of }: CheckOptions): string {
  if (name === '') return `${of}: "${setting}" is missing. It must be one of ${names.join(', ')}.`;
  const meant = names.find((each) => each.startsWith(`${name}$`)) ?? closestName(name, names);
  return `${of}: "${setting}" is "${name}", which is not a known type. ` + `${meant === undefined ? `Use one of ${names.join(', ')}.` : `Did you mean "${meant}"?`}`;
}
