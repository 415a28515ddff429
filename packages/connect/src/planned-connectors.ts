// Validates a complete configuration and turns it into a plan: the connectors to run, each with a typed
// config. Planning opens no connections and reads no records.

import { hasPlaceholder } from '@moldau/primitives/config-providers.ts';
import { type ConnectorAccess, validatePaths } from './connector-access.ts';
import type { ConnectorDefinition, SinkDefinition, SourceDefinition } from './connector.ts';
import { findConnector, hasAlias } from './known-connectors.ts';
import { omitConversionConfigs, planConversion, type PlannedConversion } from './plan-conversion.ts';
import {
  parseConfig,
  type RawConfig,
  SECRET_MASK,
  ConfigError,
  toConfigString,
} from './settings/check-settings.ts';
import { separateVendorConfigs } from './settings/foreign-configs.ts';
import { checkRuntimeConfigs, runtimeConfigNames } from './settings/runtime-configs.ts';
import type { ConfigDef, ParsedConfig } from './settings/setting.ts';
import { SINK_CONFIG_DEF, validateSinkConfig, type SinkConfig, resolveConfigAliases } from './sink/sink-settings.ts';
import { SOURCE_CONFIG_DEF } from './source/source-settings.ts';

interface PlannedConnector {
  readonly name: string;
  /** Warnings about configs that have no effect. */
  readonly warnings: readonly string[];
  readonly conversion: PlannedConversion;
  /** The paths that the connector may use. Undefined allows every path. */
  readonly allowedPaths: readonly string[] | undefined;
}

export interface PlannedSink extends PlannedConnector {
  readonly kind: 'sink';
  readonly definition: SinkDefinition;
  readonly common: SinkConfig;
  readonly config: ParsedConfig<ConfigDef>;
}

export interface PlannedSource extends PlannedConnector {
  readonly kind: 'source';
  readonly definition: SourceDefinition;
  readonly common: ParsedConfig<typeof SOURCE_CONFIG_DEF>;
  readonly config: ParsedConfig<ConfigDef>;
}

export interface PlanOptions {
  /** The base directory for plugin paths. If it is unset, plugins cannot be loaded by path. */
  readonly directory?: string;
  readonly access: ConnectorAccess;
  /** Custom connectors, in addition to the built-in ones. */
  readonly plugins?: readonly ConnectorDefinition[];
}

/**
 * Validates and plans all connectors.
 *
 * @throws ConfigError with every validation error
 */
export async function planConnectors(
  raw: Readonly<Record<string, RawConfig>>,
  options: PlanOptions,
): Promise<readonly (PlannedSink | PlannedSource)[]> {
  const errors: string[] = [];
  const planned: (PlannedSink | PlannedSource)[] = [];
  for (const [name, config] of Object.entries(raw)) {
    const definition = await findConnector(config['connector.class'], options.directory, options.plugins);
    if (typeof definition === 'string') errors.push(`${name}: ${definition}`);
    else {
      const plan = (access: ConnectorAccess, found: string[]): PlannedSink | PlannedSource =>
        planConnector(name, definition, config, access, found);
      const found: string[] = [];
      planned.push(plan(options.access, found));
      errors.push(...withoutResolvedValues(found, name, config, options.access, plan));
    }
  }
  if (errors.length > 0) throw new ConfigError(errors);
  return planned;
}

/**
 * Replaces each message that depends on the value of a placeholder. Searching messages for the value is not enough,
 * because a check may quote it split, trimmed or escaped. So the config is planned again with every placeholder
 * masked, and only the messages that both plans produce are kept.
 */
function withoutResolvedValues(
  errors: readonly string[],
  connector: string,
  config: RawConfig,
  access: ConnectorAccess,
  plan: (access: ConnectorAccess, errors: string[]) => unknown,
): readonly string[] {
  const names = Object.keys(config).filter((name) => hasPlaceholder(toConfigString(config[name]) ?? ''));
  if (!access.hidesResolvedValues || errors.length === 0 || names.length === 0) return errors;
  const providers = new Map(
    access.providers.entries().map(([name, provider]) => {
      const masked = (reference: string): string => (provider(reference), SECRET_MASK);
      return [name, masked] as const;
    }),
  );
  const safe: string[] = [];
  plan({ ...access, providers }, safe);
  const hidden = errors.map((error) => {
    if (safe.includes(error)) return error;
    const name = Object.keys(config).find((item) => error.startsWith(`${connector}: "${item}"`));
    return (
      `${connector}: "${name ?? names[0]}" is not valid. The reason is hidden because it could reveal the value of ` +
      'a placeholder. To see it, run "moldau connect run --check" on the worker\'s machine.'
    );
  });
  return [...new Set(hidden)];
}

/** Returns the definitions of all configs that a connector accepts, including the common ones. */
export function getConfigDef({ kind, config }: ConnectorDefinition): ConfigDef {
  return { ...(kind === 'sink' ? SINK_CONFIG_DEF : SOURCE_CONFIG_DEF), ...config };
}

function planConnector(
  name: string,
  definition: ConnectorDefinition,
  original: RawConfig,
  access: ConnectorAccess,
  errors: string[],
): PlannedSink | PlannedSource {
  const isSink = definition.kind === 'sink';
  const foreign = isSink ? separateVendorConfigs(definition, resolveConfigAliases(original)) : undefined;
  const raw = foreign?.remaining ?? original;
  const initialErrorCount = errors.length;
  errors.push(...(foreign?.errors ?? []).map((error) => `${name}: ${error}`));
  const ignoredConfigs = {
    ...runtimeConfigNames(definition.kind),
    ...definition.ignoredConfigs,
  };
  const warnings = [...(foreign?.warnings ?? [])];
  const warn = (warning: string): void => void warnings.push(warning);
  const warnUnknown = hasAlias(definition, raw['connector.class']) ? warn : undefined;
  const checkPaths = (config: ConfigDef, values: ParsedConfig<ConfigDef>): readonly string[] =>
    validatePaths({ config }, values, values, access);
  const options = { connector: name, providers: access.providers, ignoredConfigs, warnUnknown, warn, checkPaths };
  warnings.push(...checkRuntimeConfigs(definition.kind, raw, options, errors));
  const parsed = parseConfig(getConfigDef(definition), omitConversionConfigs(raw), options, errors);
  const common = parsed as SinkConfig | PlannedSource['common'];
  const conversion = planConversion(common, raw, options, errors);
  if (errors.length === initialErrorCount) {
    const crossFieldErrors = [
      ...(isSink ? validateSinkConfig(parsed as SinkConfig) : []),
      ...(definition.check?.(parsed, raw) ?? []),
      ...validatePaths(definition, parsed, raw, access),
    ];
    errors.push(...crossFieldErrors.map((error) => `${name}: ${error}`));
    if (isSink && crossFieldErrors.length === 0) warnings.push(...(definition.warnings?.(parsed) ?? []));
  }
  const { allowedPaths } = access;
  return {
    kind: definition.kind,
    name,
    definition,
    common,
    config: parsed,
    conversion,
    warnings,
    allowedPaths,
  } as PlannedSink | PlannedSource;
}
