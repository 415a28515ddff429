// Validates the Kafka Connect runtime configs for which this runtime has only one behaviour.
//
// Invariants: an invalid value is an error. A value that requests different behaviour causes a warning. None
// of these configs can change which records are delivered, or their content.

import { type CheckOptions, checkSettings, type GivenSettings } from './check-settings.ts';
import { choice, flag, optional, type Setting, text, whole } from './setting.ts';

/**
 * Each entry has a definition, whose `doc` describes the fixed behaviour, and the value that selects that
 * behaviour.
 */
type FixedConfigs = Readonly<Record<string, readonly [setting: Setting, fixed: unknown]>>;

function fixedConfigs(kind: 'sink' | 'source', connector?: string): FixedConfigs {
  const common: FixedConfigs = {
    name: [text(`the connector is named "${connector}"`), connector],
    'config.action.reload': [
      choice('placeholders are resolved only when the connector starts', ['none', 'restart']),
      'none',
    ],
  };
  if (kind === 'source') return { ...common, 'tasks.max': [whole('a source has one task', { min: 1 }), 1] };
  return {
    ...common,
    'errors.log.enable': [flag('skipped records are always logged'), true],
    'errors.log.include.messages': [
      flag("the log has a record's topic, partition and offset, but not its content"),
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
  given: GivenSettings,
  options: CheckOptions,
  problems: string[],
): readonly string[] {
  return Object.entries(fixedConfigs(kind, options.of)).flatMap(([name, [setting, fixed]]) => {
    const value = checkSettings({ [name]: optional(setting) }, { [name]: given[name] }, options, problems)[
      name
    ];
    return value === undefined || value === fixed ? [] : [`"${name}" has no effect: ${setting.doc}.`];
  });
}
