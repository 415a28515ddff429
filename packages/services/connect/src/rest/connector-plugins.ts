// Implements the `/connector-plugins` endpoints, which list plugins, describe their configs and validate a
// config. Kafka Connect UIs build their forms from these responses.

import { hasPlaceholder } from '@moldau/primitives/config';
import { toDisplayText } from '@moldau/schemas/data/json';
import { CONNECT_API_VERSION } from '@moldau/protocol';
import { type ConfigDef, type ConfigKey, nonEmptyString } from '../config/config-def.ts';
import { ConfigError, type RawConfig, toConfigString } from '../config/parse-config.ts';
import { getConfigDef, type PlannedSink, type PlannedSource } from '../plan/connector-plan.ts';
import { CONNECTORS, findRegisteredConnector } from '../plan/connector-registry.ts';
import type { ConnectorDefinition } from '../api/connector.ts';
import type { ForeignDestination } from '../api/destination-api.ts';
import { findForeignDestinations } from '../lifecycle/sink-destinations.ts';
import { errorMessage } from '../toolkit/retry.ts';
import { CONVERTERS } from '../converters/built-in-converters.ts';
import { maskConnectorConfig } from '../plan/secrets.ts';
import { probeSink, verifySink } from '../lifecycle/verify-sink.ts';
import { probeSource, type SourceVerdict, verifySource } from '../lifecycle/source-calls.ts';
import { PREDICATES, TRANSFORMS } from '../transforms/transform-chain.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import { RestError } from './rest-error.ts';
import { withStoredSecrets } from './stored-secrets.ts';

/**
 * A converter, transform or predicate. `/connector-plugins` lists these by Java class name, in addition to
 * the connectors.
 */
interface OtherPlugin {
  readonly class: string;
  readonly type: 'converter' | 'transformation' | 'predicate';
  readonly configDef: ConfigDef;
}

const PACKAGE = 'org.apache.kafka.connect.transforms';

const OTHER_PLUGINS: readonly OtherPlugin[] = [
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

const GROUP = 'Common';

interface ConfigKeyInfo {
  readonly name: string;
  readonly type: ConfigKey['type'];
  readonly required: boolean;
  readonly default_value: string | null;
  readonly importance: 'HIGH' | 'MEDIUM';
  readonly documentation: string;
  readonly group: string;
  readonly order_in_group: number;
  readonly width: 'MEDIUM';
  readonly display_name: string;
  readonly dependents: readonly string[];
}

interface ConfigInfo {
  readonly definition: ConfigKeyInfo | null;
  readonly value: {
    readonly name: string;
    readonly value: string | null;
    readonly recommended_values: readonly string[];
    readonly errors: readonly string[];
    readonly visible: boolean;
  };
}

interface ValidateOptions {
  /** Also checks a valid connector against its topics and its external system. */
  readonly verifies: boolean;
  /** Also returns warnings, and the configs that differ from the stored ones, including masked ones. */
  readonly compares: boolean;
  /** With `compares`, also tries the external system of a connector whose config differs. */
  readonly probes?: boolean;
  /** With `probes`: lists the destinations of other clusters instead of refusing them. `true` takes them. */
  readonly takeover?: string | undefined;
}

interface Verified {
  /** By config. */
  readonly errors: ReadonlyMap<string, readonly string[]>;
  /** What a source would publish, if it can tell. */
  readonly publishes?: readonly string[];
}

export class ConnectorPlugins {
  readonly #worker: ConnectWorker;

  constructor(worker: ConnectWorker) {
    this.#worker = worker;
  }

  list(connectorsOnly: boolean): readonly object[] {
    const connectors = [...this.#worker.options.plugins, ...CONNECTORS];
    const all = connectors.map(({ name, kind }) => ({ class: name, type: kind as string }));
    if (!connectorsOnly) all.push(...OTHER_PLUGINS);
    return all.map(({ class: name, type }) => ({ class: name, type, version: CONNECT_API_VERSION }));
  }

  /**
   * Returns the config definitions of a plugin.
   *
   * @throws RestError 404 if the plugin is unknown
   */
  definitions(plugin: string): readonly ConfigKeyInfo[] {
    const connector = findRegisteredConnector(plugin, this.#worker.options.plugins);
    if (typeof connector !== 'string') return toConfigKeyInfos(fullConfigDef(connector));
    const found = findOtherPlugin(plugin);
    if (found === undefined) throw new RestError(404, `Unknown plugin ${plugin}.`);
    return toConfigKeyInfos(found.configDef);
  }

  /**
   * Returns each config with its validation errors.
   *
   * @throws RestError 400 if `connector.class` is missing, unknown or different from `plugin`
   */
  async validate(
    plugin: string,
    submitted: RawConfig,
    { verifies, compares, probes = false, takeover }: ValidateOptions,
  ): Promise<object> {
    const connectorClass = submitted['connector.class'];
    if (connectorClass === undefined) throw new RestError(400, `Connector config contains no connector type`);
    const found = findRegisteredConnector(connectorClass, this.#worker.options.plugins);
    if (typeof found === 'string') throw new RestError(400, found);
    if (found !== findRegisteredConnector(plugin, this.#worker.options.plugins))
      throw new RestError(
        400,
        `Included connector type ${toDisplayText(connectorClass)} does not match request type ${plugin}`,
      );
    const name = typeof submitted.name === 'string' ? submitted.name : '';
    const stored = this.#worker.connectors.get(name)?.config ?? {};
    const config = withStoredSecrets(submitted, stored);
    let errors = groupByConfig(await this.findErrors(name, config));
    let publishes: Verified['publishes'];
    if (verifies && errors.size === 0) ({ errors, publishes } = await this.#verify(name, config));
    const changed = Object.keys({ ...stored, ...config }).filter(
      (key) => stored[key] !== toConfigString(config[key]),
    );
    const planned = compares && errors.size === 0 ? await this.#worker.plan(name, config) : undefined;
    const warnings = [...(planned?.warnings ?? [])];
    let foreign: readonly ForeignDestination[] = [];
    if (probes && planned?.kind === 'sink' && (changed.length > 0 || takeover !== undefined)) {
      const probed = await probeSink(planned, this.#worker.options.kafka);
      const isReachable = probed.errors.length + probed.warnings.length === 0;
      if (isReachable || takeover === 'true') foreign = await this.#findForeign(planned, takeover === 'true');
      const rejections = takeover === undefined ? foreign.slice(0, 1).map(({ reason }) => reason) : [];
      errors = this.#groupProblems([...probed.errors, ...rejections], planned, config);
      for (const reasons of this.#groupProblems(probed.warnings, planned, config).values())
        warnings.push(...reasons);
    }
    if (probes && planned?.kind === 'source' && changed.length > 0) {
      const { kafka, logger } = this.#worker.options;
      const probed = this.#toVerified(await probeSource(planned, kafka.cluster, logger), planned, config);
      // These do not prevent a change: its table can be created later, and the source checks again.
      warnings.push(...[...probed.errors.values()].flat());
      publishes = probed.publishes;
    }
    const masked = maskConnectorConfig(submitted, this.#worker.options.plugins);
    const configs = toConfigInfos(found, masked, errors);
    const count = configs.reduce((sum, { value }) => sum + value.errors.length, 0);
    return {
      name: connectorClass,
      error_count: count,
      groups: [GROUP],
      configs,
      ...(compares && { changed_configs: changed, warnings }),
      ...(publishes && { publishes }),
      ...(takeover !== undefined && {
        foreign_destinations: foreign.map((each) => planned!.maskValues(each.name)),
      }),
    };
  }

  /** @throws RestError if a takeover fails */
  async #findForeign(planned: PlannedSink, takesOver: boolean): Promise<readonly ForeignDestination[]> {
    try {
      return await findForeignDestinations(planned, this.#worker.options.kafka, { takesOver });
    } catch (error) {
      if (takesOver) throw new RestError(500, planned.maskValues(errorMessage(error)));
      // The sink makes the same check before it writes, and its status then has the error.
      return [];
    }
  }

  async #verify(name: string, config: RawConfig): Promise<Verified> {
    const { kafka, logger } = this.#worker.options;
    const planned = await this.#worker.plan(name, config);
    return planned.kind === 'sink'
      ? { errors: this.#groupProblems(await verifySink(planned, kafka), planned, config) }
      : this.#toVerified(await verifySource(planned, kafka.cluster, logger), planned, config);
  }

  #toVerified({ problems, plan }: SourceVerdict, planned: PlannedSource, config: RawConfig): Verified {
    const errors = this.#groupProblems(problems, planned, config);
    if (planned.definition.verify === undefined) return { errors };
    const isHidden = this.#findRevealing(planned, config) !== undefined;
    return { errors, publishes: isHidden ? [] : plan.map(planned.maskValues) };
  }

  /** Returns the problems of a valid config, by the first config that each message names. */
  #groupProblems(
    found: readonly string[],
    planned: PlannedSink | PlannedSource,
    config: RawConfig,
  ): ReadonlyMap<string, readonly string[]> {
    const configDef = getConfigDef(planned.definition);
    const problems = Map.groupBy(found, (problem) => {
      const quoted = Array.from(problem.matchAll(/"([^"]+)"/g), ([, key]) => key!);
      return quoted.find((key) => Object.hasOwn(configDef, key)) ?? 'connector.class';
    });
    const revealing = this.#findRevealing(planned, config);
    if (revealing === undefined)
      return new Map(Array.from(problems, ([key, messages]) => [key, messages.map(planned.maskValues)]));
    const hidden = `The task would fail or wait. The reason is hidden because it could reveal the value of "${revealing}".`;
    return new Map(Array.from(problems.keys(), (key) => [key, [hidden]]));
  }

  /** Returns a config whose hidden value a message could quote, such as the host or the user of a URL. */
  #findRevealing({ definition }: PlannedSink | PlannedSource, config: RawConfig): string | undefined {
    if (!this.#worker.options.access.hidesResolvedValues) return undefined;
    const configDef = getConfigDef(definition);
    return Object.keys(config).find(
      (key) => configDef[key]?.secret !== true && hasPlaceholder(toConfigString(config[key]) ?? ''),
    );
  }

  /** Returns one message for each validation error. */
  async findErrors(name: string, config: RawConfig): Promise<readonly string[]> {
    const errors = Object.entries(config).flatMap(([key, value]) =>
      value === null ? [`"${key}" is null. Omit it or give it a value.`] : [],
    );
    if (!/^\P{Cc}+$/u.test(name) || !name.isWellFormed())
      errors.push('"name" is missing or contains control characters.');
    try {
      await this.#worker.plan(name, config);
    } catch (error) {
      if (!(error instanceof ConfigError)) throw error;
      errors.push(...error.errors.map((error) => error.slice(`${name}: `.length)));
    }
    return errors;
  }
}

function fullConfigDef(connector: ConnectorDefinition): ConfigDef {
  return { name: nonEmptyString('the name of the connector'), ...getConfigDef(connector) };
}

function toConfigKeyInfos(configDef: ConfigDef): readonly ConfigKeyInfo[] {
  return Object.entries(configDef).map(([key, definition], order) => {
    const defaultValue = definition.default;
    const required = defaultValue === undefined && !definition.optional;
    return {
      name: key,
      type: definition.type,
      required,
      default_value: toConfigString(defaultValue) ?? null,
      importance: required || definition.important === true ? 'HIGH' : 'MEDIUM',
      documentation: `${definition.doc}: ${definition.kind}`,
      group: GROUP,
      order_in_group: order + 1,
      width: 'MEDIUM',
      display_name: key,
      dependents: [],
    };
  });
}

function toConfigInfos(
  connector: ConnectorDefinition,
  masked: Readonly<Record<string, string>>,
  errors: ReadonlyMap<string, readonly string[]>,
): readonly ConfigInfo[] {
  const definitions = new Map(
    toConfigKeyInfos(fullConfigDef(connector)).map((definition) => [definition.name, definition]),
  );
  const names = new Set([...definitions.keys(), ...errors.keys()]);
  return [...names].map((name) => {
    const definition = definitions.get(name) ?? null;
    const value = masked[name] ?? definition?.default_value ?? null;
    return {
      definition,
      value: { name, value, recommended_values: [], errors: errors.get(name) ?? [], visible: true },
    };
  });
}

/**
 * Groups the errors by config. An error belongs to the first name in double quotes in its message, or to
 * `connector.class` if there is none.
 */
function groupByConfig(errors: readonly string[]): ReadonlyMap<string, readonly string[]> {
  return Map.groupBy(errors, (error) => /"([^"]+)"/.exec(error)?.[1] ?? 'connector.class');
}

/** Finds a plugin by its full or simple class name. */
function findOtherPlugin(name: string): OtherPlugin | undefined {
  return OTHER_PLUGINS.find((item) => item.class === name || item.class.endsWith(`.${name}`));
}
