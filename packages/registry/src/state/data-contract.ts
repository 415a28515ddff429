// Computes the metadata and the rule set of a new version. Each is merged from three layers:
//
//   the config's default  <  the request, or else the previous version  <  the config's override

import { compact, type Config, isEmpty, type Metadata, type RuleSet, type SchemaContent } from './model.ts';

/** A metadata property that holds the version number. A positive value in a request must be the next one. */
const VERSION_PROPERTY = 'confluent:version';

export type Contract = Pick<SchemaContent, 'metadata' | 'ruleSet'>;

/** Returns the version that the metadata demands, if any. */
export function demandedVersion(metadata: Metadata | undefined): number | undefined {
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
  const keyOf = (part: object | undefined): string =>
    JSON.stringify(part ?? {}, (name, value: unknown) => (name === VERSION_PROPERTY ? '' : value));
  const tests = (['metadata', 'ruleSet'] as const)
    .filter((part) => request[part] !== undefined)
    .map((part) => {
      const keys = [keyOf(request[part]), keyOf(mergeContract(config, request, 0)[part])];
      return (stored: Contract) => keys.includes(keyOf(stored[part]));
    });
  return (stored) => tests.every((test) => test(stored));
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
