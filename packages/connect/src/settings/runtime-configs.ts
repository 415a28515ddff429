// Validates the Kafka Connect runtime configs for which this runtime has only one behaviour.
//
// Invariants: an invalid value is an error. A value that requests different behaviour causes a warning. None
// of these configs can change which records are delivered, or their content.

import { type ValidationOptions, parseConfig, type RawConfig } from './check-settings.ts';
import { oneOf, boolean, optional, type ConfigKey, nonEmptyString, integer } from './setting.ts';

/**
 * Each entry has a definition, whose `doc` describes the fixed behaviour, and the value that selects that
 * behaviour.
 */
type FixedConfigs = Readonly<Record<string, readonly [definition: ConfigKey, fixed: unknown]>>;

function fixedConfigs(kind: 'sink' | 'source', connector?: string): FixedConfigs {
  const common: FixedConfigs = {
    name: [nonEmptyString(`the connector is named "${connector}"`), connector],
    'config.action.reload': [
      oneOf('placeholders are resolved only when the connector starts', ['none', 'restart']),
      'none',
    ],
  };
  if (kind === 'source') return { ...common, 'tasks.max': [integer('a source has one task', { min: 1 }), 1] };
  return {
    ...common,
    'errors.log.enable': [boolean('skipped records are always logged'), true],
    'errors.log.include.messages': [
      boolean("the log has a record's topic, partition and offset, but not its content"),
      false,
    ],
  };
}

/** Returns the names of these configs, in the form of `ValidationOptions.ignoredConfigs`. */
export function runtimeConfigNames(kind: 'sink' | 'source'): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(fixedConfigs(kind)).map(([name, [{ doc }]]) => [name, doc]));
}

/** Returns warnings, and appends validation errors to `errors`. */
export function checkRuntimeConfigs(
  kind: 'sink' | 'source',
  raw: RawConfig,
  options: ValidationOptions,
  errors: string[],
): readonly string[] {
  return Object.entries(fixedConfigs(kind, options.connector)).flatMap(([name, [definition, fixed]]) => {
    const value = parseConfig({ [name]: optional(definition) }, { [name]: raw[name] }, options, errors)[
      name
    ];
    return value === undefined || value === fixed ? [] : [`"${name}" has no effect: ${definition.doc}.`];
  });
}
