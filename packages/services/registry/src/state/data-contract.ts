// Computes the metadata and the rule set of a new version. Each is merged from three layers:
//
//   the config's default  <  the request, or else the previous version  <  the config's override

import { compact, type Config, isEmpty, type Metadata, type RuleSet, type SchemaContent } from './model.ts';

/** A metadata property that holds the version number. The registry replaces the value of a request. */
const VERSION_PROPERTY = 'confluent:version';
/** A metadata property that lists names, separated by commas, which no top-level field may have. */
const RESERVED_PROPERTY = 'confluent:reserved';

export type Contract = Pick<SchemaContent, 'metadata' | 'ruleSet'>;

/** Returns the version that the metadata names, if any. */
export function namedVersion(metadata: Metadata | undefined): number | undefined {
  const version = Number(metadata?.properties?.[VERSION_PROPERTY]);
  return version > 0 ? version : undefined;
}

export function mergeContract(config: Config, specific: Contract, version: number): Contract {
  const metadata = [config.defaultMetadata, specific.metadata, config.overrideMetadata].reduce(mergeMetadata);
  const ruleSet = [config.defaultRuleSet, specific.ruleSet, config.overrideRuleSet].reduce(mergeRuleSets);
  if (metadata?.properties?.[VERSION_PROPERTY] !== undefined)
    metadata.properties[VERSION_PROPERTY] = `${version}`;
  return {
    metadata: isEmpty(metadata) ? undefined : metadata,
    ruleSet: isEmpty(ruleSet) ? undefined : ruleSet,
  };
}

/**
 * Returns a test for whether a stored contract is the requested one, before or after merging.
 *
 * A request without metadata or a rule set matches any. Otherwise, a producer that registers its schema at
 * startup would create a version whenever the contract has changed.
 */
export function contractMatcher(config: Config, request: Contract): (stored: Contract) => boolean {
  // A request with a value such as "0" asks for the property, so it matches only versions that have it.
  const needsVersion =
    request.metadata?.properties?.[VERSION_PROPERTY] !== undefined &&
    namedVersion(request.metadata) === undefined;
  const keyOf = (part: Metadata | RuleSet | undefined): string => {
    const { [VERSION_PROPERTY]: version, ...properties } = (part as Metadata | undefined)?.properties ?? {};
    return JSON.stringify([compact({ ...part, properties }), needsVersion && version !== undefined]);
  };
  const tests = (['metadata', 'ruleSet'] as const)
    .filter((part) => request[part] !== undefined)
    .map((part) => {
      const keys = [keyOf(request[part]), keyOf(mergeContract(config, request, 0)[part])];
      return (stored: Contract) => keys.includes(keyOf(stored[part]));
    });
  return (stored) => tests.every((test) => test(stored));
}

/** Returns a message for each field with a reserved name, and for each name that is no longer reserved. */
export function findReservedViolations(
  fieldNames: readonly string[],
  metadata: Metadata | undefined,
  previous: Metadata | undefined,
): string[] {
  const [reserved, reservedBefore] = [reservedNames(metadata), reservedNames(previous)];
  const used = fieldNames.filter((name) => reserved.has(name));
  return [
    ...used.map(
      (name) => `${name}: ${RESERVED_PROPERTY} reserves this name. Rename the field. (RESERVED_FIELD_USED)`,
    ),
    ...Array.from(
      reservedBefore.difference(reserved),
      (name) => `${name}: The name was removed from ${RESERVED_PROPERTY}. Keep it. (RESERVED_FIELD_REMOVED)`,
    ),
  ];
}

function reservedNames(metadata: Metadata | undefined): Set<string> {
  const names = metadata?.properties?.[RESERVED_PROPERTY]?.split(',') ?? [];
  return new Set(names.map((name) => name.trim()).filter((name) => name !== ''));
}

/** Compares two metadata objects or two rule sets. An empty one equals a missing one. */
export const isSameValue = (a: object | undefined, b: object | undefined): boolean =>
  a === b || JSON.stringify(a ?? {}) === JSON.stringify(b ?? {});

function mergeMetadata(base: Metadata | undefined, top: Metadata | undefined): Metadata {
  return compact({
    tags: compact({ ...base?.tags, ...top?.tags }) as Record<string, string[]>,
    properties: compact({ ...base?.properties, ...top?.properties }) as Record<string, string>,
    sensitive: [...new Set([...(base?.sensitive ?? []), ...(top?.sensitive ?? [])])].sort(),
  });
}

/** A rule of `top` replaces the rule of `base` that has the same name. */
function mergeRuleSets(base: RuleSet | undefined, top: RuleSet | undefined): RuleSet {
  const merge = (phase: 'migrationRules' | 'domainRules' | 'encodingRules'): { name: string }[] => {
    const topRules = top?.[phase] ?? [];
    const replaced = new Set(topRules.map(({ name }) => name));
    return [...(base?.[phase] ?? []).filter(({ name }) => !replaced.has(name)), ...topRules];
  };
  return compact({
    migrationRules: merge('migrationRules'),
    domainRules: merge('domainRules'),
    encodingRules: merge('encodingRules'),
    enableAt: top?.enableAt ?? base?.enableAt,
  });
}
