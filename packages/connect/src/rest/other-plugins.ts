// The converters, transforms and predicates that `/connector-plugins` lists in addition to connectors, by
// Java class name.

import { CONVERTERS } from '../converters/known-converters.ts';
import type { Settings } from '../settings/setting.ts';
import { TRANSFORMS } from '../transforms/known-transforms.ts';
import { PREDICATES } from '../transforms/predicates.ts';

export interface OtherPlugin {
  readonly class: string;
  readonly type: 'converter' | 'transformation' | 'predicate';
  readonly settings: Settings;
}

const PACKAGE = 'org.apache.kafka.connect.transforms';

export const OTHER_PLUGINS: readonly OtherPlugin[] = [
  ...CONVERTERS.flatMap(({ name, classes, settings }) =>
    (classes.length === 0 ? [name] : classes).map((each) => ({
      class: each,
      type: 'converter' as const,
      settings,
    })),
  ),
  ...TRANSFORMS.flatMap(({ name, className = `${PACKAGE}.${name}`, ofParts, settings }) =>
    (ofParts ? ['$Key', '$Value'] : ['']).map((part) => ({
      class: `${className}${part}`,
      type: 'transformation' as const,
      settings,
    })),
  ),
  ...PREDICATES.map(({ name, settings }) => ({
    class: `${PACKAGE}.predicates.${name}`,
    type: 'predicate' as const,
    settings,
  })),
];

/** Finds a plugin by its full or simple class name. */
export function otherPlugin(name: string): OtherPlugin | undefined {
  return OTHER_PLUGINS.find((each) => each.class === name || each.class.endsWith(`.${name}`));
}
