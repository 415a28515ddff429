// Validates a complete configuration and turns it into a plan: the connectors to run, each with a typed
// config. Planning opens no connections and reads no records.
//
// Invariants:
// - A config that another vendor's connector has, but the equivalent built-in one lacks, is either rejected
//   or reported as having no effect. If it has a value, it is never dropped silently, unless the value turns
//   an unsupported feature off.
// - For a fixed-behaviour config, an invalid value is an error, and a valid value other than the implemented
//   one causes a warning. None of these configs can change which records are delivered, or their content.

import {
  hasPlaceholder,
  MASKED_CONFIGS,
  maskedConfigNames,
  SECRET_MASK,
  SECRET_NAME,
} from '@moldau/primitives/config';
import { listUrlSecrets } from '@moldau/primitives/url-secrets';
import {
  boolean,
  type ConfigDef,
  type ConfigKey,
  integer,
  list,
  nonEmptyString,
  oneOf,
  optional,
  type ParsedConfig,
} from '../config/config-def.ts';
import {
  ConfigError,
  parseConfig,
  type RawConfig,
  toConfigString,
  type ValidationOptions,
} from '../config/parse-config.ts';
import { createSecretMask, createValueMask, findUrlPasswords } from '../config/resolved-values.ts';
import { type ConnectorAccess, validateCredentialsEndpoint, validatePaths } from './connector-access.ts';
import { findConnector, hasAlias } from './connector-registry.ts';
import type { ConnectorDefinition, SinkDefinition, SourceDefinition } from '../api/connector.ts';
import { omitConversionConfigs, planConversion, type PlannedConversion } from '../runtime/conversion.ts';
import {
  resolveConfigAliases,
  SINK_CONFIG_DEF,
  type SinkConfig,
  validateSinkConfig,
  withEventDefaults,
} from '../sink/sink-config.ts';
import { SOURCE_CONFIG_DEF, type SourceConfig } from '../source/source-config.ts';
import { defineTopicGroups, validateTopicGroups } from '../source/topic-creation.ts';

const CLIENT_OVERRIDE_REASON =
  "a connector uses the worker's brokers and credentials. Run the connector on a worker that has " +
  'the ones it needs';

/**
 * Client overrides that are rejected. Ignoring such an override would make the connector use the wrong
 * cluster or the wrong principal.
 */
const CLIENT_OVERRIDES = Object.fromEntries(
  ['bootstrap.servers', 'security.protocol', 'sasl.', 'ssl.'].flatMap((name) =>
    ['consumer', 'producer'].map((client) => [`${client}.override.${name}`, CLIENT_OVERRIDE_REASON]),
  ),
);

const MASKING_CONFIG_DEF = {
  [MASKED_CONFIGS]: list('further configs whose values the REST API and error messages hide', {
    default: [],
  }),
};

interface PlannedConnector {
  readonly name: string;
  /** Warnings about configs that have no effect. */
  readonly warnings: readonly string[];
  readonly conversion: PlannedConversion;
  /** The local paths that the connector is allowed to use. Undefined allows every path. */
  readonly allowedPaths: readonly string[] | undefined;
  readonly registry?: ConnectorAccess['registry'];
  /** Hides passwords and keys, which a destination or a library can quote in an error. */
  readonly hideSecrets: (message: string) => string;
  /** Also hides the values of placeholders, if the author of the config must not see them. */
  readonly maskValues: (message: string) => string;
}

export interface PlannedSink extends PlannedConnector {
  readonly kind: 'sink';
  readonly definition: SinkDefinition;
  readonly common: SinkConfig;
  /** True if the sink skips rejected records because it writes events, and not because of its config. */
  readonly hasDefaultTolerance: boolean;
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
      const plan = (access: ConnectorAccess, connectorErrors: string[]): PlannedSink | PlannedSource =>
        planConnector(name, definition, config, access, connectorErrors);
      const connectorErrors: string[] = [];
      planned.push(plan(options.access, connectorErrors));
      errors.push(...withoutResolvedValues(connectorErrors, name, config, options.access, plan));
    }
  }
  if (errors.length > 0) throw new ConfigError(errors);
  return planned;
}

/**
 * Replaces each error message that depends on the value of a placeholder. Searching the messages for the
 * value is not enough, because a message might quote the value split, trimmed or escaped. So the config is
 * planned again with every placeholder masked, and only the messages that both plans produce are kept.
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
  const maskedErrors: string[] = [];
  plan({ ...access, providers }, maskedErrors);
  const safeErrors = errors.map((error) => {
    if (maskedErrors.includes(error)) return error;
    const name = Object.keys(config).find((item) => error.startsWith(`${connector}: "${item}"`));
    return (
      `${connector}: "${name ?? names[0]}" is not valid. The reason is hidden because it could reveal the value of ` +
      'a placeholder. To see it, validate the config with the value in place of the placeholder.'
    );
  });
  return [...new Set(safeErrors)];
}

/** Returns the definitions of all configs that a connector accepts, including the common ones. */
export function getConfigDef({ kind, configDef }: ConnectorDefinition): ConfigDef {
  return { ...(kind === 'sink' ? SINK_CONFIG_DEF : SOURCE_CONFIG_DEF), ...configDef, ...MASKING_CONFIG_DEF };
}

function planConnector(
  name: string,
  definition: ConnectorDefinition,
  original: RawConfig,
  access: ConnectorAccess,
  errors: string[],
): PlannedSink | PlannedSource {
  const isSink = definition.kind === 'sink';
  const vendorConfigs = separateVendorConfigs(definition, isSink ? resolveConfigAliases(original) : original);
  const raw = vendorConfigs.remaining;
  const initialErrorCount = errors.length;
  errors.push(...vendorConfigs.errors.map((error) => `${name}: ${error}`));
  const ignoredConfigs = {
    ...runtimeConfigNames(definition.kind),
    ...definition.ignoredConfigs,
  };
  const warnings = [...vendorConfigs.warnings];
  const warn = (warning: string): void => void warnings.push(warning);
  const hasJavaClass = hasAlias(definition, raw['connector.class']);
  const warnUnknown = hasJavaClass ? warn : undefined;
  const checkPaths = (config: ConfigDef, values: ParsedConfig<ConfigDef>): readonly string[] =>
    validatePaths({ configDef: config }, values, values, access);
  const resolvedValues = new Set<string>();
  const options = {
    connector: name,
    providers: access.providers,
    onResolved: (value: string): void => void resolvedValues.add(value),
    ignoredConfigs,
    warnUnknown,
    warn,
    checkPaths,
    sharesKafkaCredentials: access.sharesKafkaCredentials,
    allowedPaths: access.allowedPaths,
    registry: access.registry,
  };
  warnings.push(...checkRuntimeConfigs(definition.kind, raw, options, errors));
  const configDef: ConfigDef = {
    ...(!isSink && defineTopicGroups(raw)),
    ...definition.defineConfigs?.(raw),
    ...getConfigDef(definition),
  };
  const parsed = parseConfig(configDef, omitConversionConfigs(raw), options, errors);
  const isOwnSink = isSink && !hasJavaClass;
  const writesEvents =
    isOwnSink && errors.length === initialErrorCount && definition.writesEvents?.(parsed) === true;
  const hasDefaultTolerance = writesEvents && parsed['errors.tolerance'] === undefined;
  const common = writesEvents
    ? withEventDefaults(parsed as SinkConfig, name)
    : (parsed as SinkConfig | PlannedSource['common']);
  const conversion = planConversion(common, raw, options, errors, !hasJavaClass);
  if (errors.length === initialErrorCount) {
    const crossFieldErrors = [
      ...(isSink ? validateSinkConfig(common as SinkConfig) : validateTopicGroups(parsed as SourceConfig)),
      ...(definition.check?.(parsed, raw) ?? []),
      ...validatePaths(definition, parsed, raw, access),
      ...(isSink ? validateCredentialsEndpoint(definition, parsed, access) : []),
    ];
    errors.push(...crossFieldErrors.map((error) => `${name}: ${error}`));
    if (crossFieldErrors.length === 0) warnings.push(...(definition.warnings?.(parsed) ?? []));
  }
  // A connector never quotes the configs that it defines as secrets, but it may quote any other.
  const listedValues = maskedConfigNames(original).flatMap((key) =>
    configDef[key]?.secret === true ? [] : (toConfigString(original[key]) ?? []),
  );
  const maskListed = createValueMask(listedValues);
  const prefix = `${name}: `;
  errors.push(
    ...errors.splice(initialErrorCount).map((error) => prefix + maskListed(error.slice(prefix.length))),
  );
  const hideSecrets = createSecretMask(listSecrets(configDef, { ...raw, ...parsed }));
  const maskResolved = access.hidesResolvedValues
    ? createValueMask([...resolvedValues, ...listedValues])
    : maskListed;
  const { allowedPaths } = access;
  return {
    kind: definition.kind,
    name,
    definition,
    common,
    hasDefaultTolerance,
    config: parsed,
    conversion,
    warnings: warnings.map(maskResolved),
    allowedPaths,
    hideSecrets,
    maskValues: (message: string) => hideSecrets(maskResolved(message)),
    registry: access.registry,
  } as PlannedSink | PlannedSource;
}

function listSecrets(configDef: ConfigDef, config: RawConfig): string[] {
  return Object.entries(config).flatMap(([name, value]) => {
    const texts = [value]
      .flat()
      .flatMap((item) => (item instanceof URL ? item.href : (toConfigString(item) ?? [])));
    const isSecret = configDef[name]?.secret ?? (name.includes('.converter.') && SECRET_NAME.test(name));
    return isSecret
      ? texts
      : texts.flatMap((text) => [...findUrlPasswords(text), ...listUrlSecrets(name, text)]);
  });
}

interface VendorConfigs {
  /**
   * The configs that the connector still has to parse, merged with those from its `defaults()`.
   */
  readonly remaining: RawConfig;
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
}

/** Handles config keys that another vendor's connector has but the equivalent built-in one lacks. */
function separateVendorConfigs(connector: ConnectorDefinition, original: RawConfig): VendorConfigs {
  const errors: string[] = [];
  const warnings: string[] = [];
  const raw = connector.translate?.(original, errors) ?? original;
  const remaining = Object.entries(raw).filter(([name, value]) => {
    if (Object.hasOwn(connector.configDef, name)) return true;
    const mustBeOffReason = findReason(connector.mustBeOff, name);
    if (mustBeOffReason !== undefined && /^(?:false|none)$/i.test(toConfigString(value) ?? '')) return false;
    const unsupportedReason =
      mustBeOffReason ?? findReason({ ...CLIENT_OVERRIDES, ...connector.unsupported }, name);
    const ignoredReason = findReason(connector.ignoredConfigs, name);
    if (unsupportedReason === undefined && ignoredReason === undefined) return true;
    // Web forms send every config, and leave the unused ones empty.
    const text = toConfigString(value ?? '');
    if (text === '') return false;
    if (unsupportedReason === undefined) warnings.push(`"${name}" has no effect: ${ignoredReason}.`);
    else errors.push(`"${name}" is not supported: ${unsupportedReason}.`);
    return false;
  });
  return { remaining: { ...connector.defaults?.(raw), ...Object.fromEntries(remaining) }, errors, warnings };
}

function findReason(reasons: Readonly<Record<string, string>> = {}, name: string): string | undefined {
  return Object.entries(reasons).find(([key]) =>
    key.endsWith('.') ? name.startsWith(key) : name === key,
  )?.[1];
}

/**
 * The fixed-behaviour configs: Kafka Connect runtime configs, such as `config.action.reload`, for which this
 * runtime implements only one value.
 *
 * Maps each config name to its definition and to the one value that matches this runtime's behaviour. The
 * definition's `doc` describes that behaviour.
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
  if (kind === 'source')
    return {
      ...common,
      'tasks.max': [integer('a source has one task', { min: 1 }), 1],
      'transaction.boundary': [
        oneOf('the source chooses its transactions', ['poll', 'connector']),
        'connector',
      ],
    };
  return {
    ...common,
    'errors.log.enable': [boolean('skipped records are always logged'), true],
    'errors.log.include.messages': [
      boolean("the log has a record's topic, partition and offset, but not its content"),
      false,
    ],
  };
}

/** Returns the names of the fixed-behaviour configs, in the form of `ValidationOptions.ignoredConfigs`. */
function runtimeConfigNames(kind: 'sink' | 'source'): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(fixedConfigs(kind)).map(([name, [{ doc }]]) => [name, doc]));
}

/** Checks the fixed-behaviour configs. Returns warnings, and appends validation errors to `errors`. */
function checkRuntimeConfigs(
  kind: 'sink' | 'source',
  raw: RawConfig,
  options: ValidationOptions,
  errors: string[],
): readonly string[] {
  return Object.entries(fixedConfigs(kind, options.connector)).flatMap(([name, [definition, fixed]]) => {
    const value = parseConfig({ [name]: optional(definition) }, { [name]: raw[name] }, options, errors)[name];
    return value === undefined || value === fixed ? [] : [`"${name}" has no effect: ${definition.doc}.`];
  });
}
