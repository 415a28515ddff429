// Validates a complete configuration and turns it into a plan: the connectors to run, each with a typed
// config. Planning opens no connections and reads no records.

import { hasPlaceholder } from '@moldau/primitives/config-providers.ts';
import { type ConnectorAccess, pathProblems } from './connector-access.ts';
import type { ConnectorDefinition, SinkDefinition, SourceDefinition } from './connector.ts';
import { findConnector, hasOtherName } from './known-connectors.ts';
import { outsideConversion, planConversion, type PlannedConversion } from './plan-conversion.ts';
import {
  checkSettings,
  type GivenSettings,
  HIDDEN,
  SettingsError,
  settingText,
} from './settings/check-settings.ts';
import { separateForeignConfigs } from './settings/foreign-configs.ts';
import { checkRuntimeConfigs, runtimeConfigNames } from './settings/runtime-configs.ts';
import type { Settings, SettingsOf } from './settings/setting.ts';
import { SINK_SETTINGS, sinkProblems, type SinkSettings, withOwnNames } from './sink/sink-settings.ts';
import { SOURCE_SETTINGS } from './source/source-settings.ts';

interface Planned {
  readonly name: string;
  /** Warnings about configs that have no effect. */
  readonly passedOver: readonly string[];
  readonly conversion: PlannedConversion;
  /** The paths that the connector may use. Undefined allows every path. */
  readonly allowedPaths: readonly string[] | undefined;
}

export interface PlannedSink extends Planned {
  readonly kind: 'sink';
  readonly definition: SinkDefinition;
  readonly common: SinkSettings;
  readonly settings: SettingsOf<Settings>;
}

export interface PlannedSource extends Planned {
  readonly kind: 'source';
  readonly definition: SourceDefinition;
  readonly common: SettingsOf<typeof SOURCE_SETTINGS>;
  readonly settings: SettingsOf<Settings>;
}

export interface PlanOptions {
  /** The base directory for plugin paths. If it is unset, plugins cannot be loaded by path. */
  readonly folder?: string;
  readonly access: ConnectorAccess;
  /** Custom connectors, in addition to the built-in ones. */
  readonly own?: readonly ConnectorDefinition[];
}

/**
 * Validates and plans all connectors.
 *
 * @throws ConfigError with every validation error
 */
export async function planConnectors(
  given: Readonly<Record<string, GivenSettings>>,
  options: PlanOptions,
): Promise<readonly (PlannedSink | PlannedSource)[]> {
  const problems: string[] = [];
  const planned: (PlannedSink | PlannedSource)[] = [];
  for (const [name, settings] of Object.entries(given)) {
    const definition = await findConnector(settings['connector.class'], options.folder, options.own);
    if (typeof definition === 'string') problems.push(`${name}: ${definition}`);
    else {
      const plan = (access: ConnectorAccess, found: string[]): PlannedSink | PlannedSource =>
        planOne(name, definition, settings, access, found);
      const found: string[] = [];
      planned.push(plan(options.access, found));
      problems.push(...withoutResolvedValues(found, name, settings, options.access, plan));
    }
  }
  if (problems.length > 0) throw new SettingsError(problems);
  return planned;
}

/**
 * Replaces each message that depends on the value of a placeholder. Searching messages for the value is not enough,
 * because a check may quote it split, trimmed or escaped. So the config is planned again with every placeholder
 * masked, and only the messages that both plans produce are kept.
 */
function withoutResolvedValues(
  problems: readonly string[],
  connector: string,
  settings: GivenSettings,
  access: ConnectorAccess,
  plan: (access: ConnectorAccess, problems: string[]) => unknown,
): readonly string[] {
  const names = Object.keys(settings).filter((name) => hasPlaceholder(settingText(settings[name]) ?? ''));
  if (!access.hidesResolvedValues || problems.length === 0 || names.length === 0) return problems;
  const providers = new Map(
    access.providers.entries().map(([name, provider]) => {
      const masked = (reference: string): string => (provider(reference), HIDDEN);
      return [name, masked] as const;
    }),
  );
  const safe: string[] = [];
  plan({ ...access, providers }, safe);
  const hidden = problems.map((problem) => {
    if (safe.includes(problem)) return problem;
    const name = Object.keys(settings).find((each) => problem.startsWith(`${connector}: "${each}"`));
    return (
      `${connector}: "${name ?? names[0]}" is not valid. The reason is hidden because it could reveal the value of ` +
      'a placeholder. To see it, run "moldau connect run --check" on the worker\'s machine.'
    );
  });
  return [...new Set(hidden)];
}

/** Returns the definitions of all configs that a connector accepts, including the common ones. */
export function settingsOf({ kind, settings }: ConnectorDefinition): Settings {
  return { ...(kind === 'sink' ? SINK_SETTINGS : SOURCE_SETTINGS), ...settings };
}

function planOne(
  name: string,
  definition: ConnectorDefinition,
  told: GivenSettings,
  access: ConnectorAccess,
  problems: string[],
): PlannedSink | PlannedSource {
  const sink = definition.kind === 'sink';
  const foreign = sink ? separateForeignConfigs(definition, withOwnNames(told)) : undefined;
  const given = foreign?.remaining ?? told;
  const before = problems.length;
  problems.push(...(foreign?.problems ?? []).map((problem) => `${name}: ${problem}`));
  const withoutEffect = {
    ...runtimeConfigNames(definition.kind),
    ...definition.withoutEffect,
  };
  const passedOver = [...(foreign?.warnings ?? [])];
  const warn = (warning: string): void => void passedOver.push(warning);
  const passOver = hasOtherName(definition, given['connector.class']) ? warn : undefined;
  const checkPaths = (settings: Settings, values: SettingsOf<Settings>): readonly string[] =>
    pathProblems({ settings }, values, values, access);
  const options = { of: name, providers: access.providers, withoutEffect, passOver, warn, checkPaths };
  passedOver.push(...checkRuntimeConfigs(definition.kind, given, options, problems));
  const all = checkSettings(settingsOf(definition), outsideConversion(given), options, problems);
  const common = all as SinkSettings | PlannedSource['common'];
  const conversion = planConversion(common, given, options, problems);
  if (problems.length === before) {
    const more = [
      ...(sink ? sinkProblems(all as SinkSettings) : []),
      ...(definition.check?.(all, given) ?? []),
      ...pathProblems(definition, all, given, access),
    ];
    problems.push(...more.map((problem) => `${name}: ${problem}`));
    if (sink && more.length === 0) passedOver.push(...(definition.warnings?.(all) ?? []));
  }
  const { allowedPaths } = access;
  return {
    kind: definition.kind,
    name,
    definition,
    common,
    settings: all,
    conversion,
    passedOver,
    allowedPaths,
  } as PlannedSink | PlannedSource;
}
