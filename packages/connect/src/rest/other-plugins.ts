// The converters, transforms and predicates that `/connector-plugins` lists in addition to connectors, by
// Java class name.

import { CONVERTERS } from '../converters/known-converters.ts';
import type { ConfigDef } from '../settings/setting.ts';
import { TRANSFORMS } from '../transforms/known-transforms.ts';
import { PREDICATES } from '../transforms/predicates.ts';

export interface OtherPlugin {
  readonly class: string;
  readonly type: 'converter' | 'transformation' | 'predicate';
  readonly configDef: ConfigDef;
}

const PACKAGE = 'org.apache.kafka.connect.transforms';

export const OTHER_PLUGINS: readonly OtherPlugin[] = [
  ...CONVERTERS.flatMap(({ name, classes, configDef }) =>
    (classes.length === 0 ? [name] : classes).map((item) => ({
      class: item,
      type: 'converter' as const,
      configDef,
    })),
  ),
  ...TRANSFORMS.flatMap(({ name, className = `${PACKAGE}.${name}`, hasKeyValueVariants, configDef }) =>
    (hasKeyValueVariants ? ['$Key', '$Value'] : ['']).map((part) => ({
      class: `${className}${part}`,
      type: 'transformation' as const,
      configDef,
    })),
  ),
  ...PREDICATES.map(({ name, configDef }) => ({
    class: `${PACKAGE}.predicates.${name}`,
    type: 'predicate' as const,
    configDef,
  })),
];

/** Finds a plugin by its full or simple class name. */
export function findOtherPlugin(name: string): OtherPlugin | undefined {
  return OTHER_PLUGINS.find((item) => item.class === name || item.class.endsWith(`.${name}`));
}
