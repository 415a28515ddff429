// Implements the `/connector-plugins` endpoints, which list plugins, describe their configs and validate a
// config. Kafka Connect UIs build their forms from these responses.

import type { ConnectorDefinition } from '../connector.ts';
import { textOf } from '../json-value.ts';
import { CONNECTORS, knownConnector } from '../known-connectors.ts';
import { settingsOf } from '../planned-connectors.ts';
import { type GivenSettings, SettingsError, settingText } from '../settings/check-settings.ts';
import { type Setting, type Settings, text } from '../settings/setting.ts';
import type { ConnectWorker } from '../worker/worker.ts';
import { KAFKA_VERSION } from './kafka-version.ts';
import { OTHER_PLUGINS, otherPlugin } from './other-plugins.ts';
import { RestError } from './rest-error.ts';
import { shownConfig } from '../shown-config.ts';

const GROUP = 'Common';

interface Definition {
  readonly name: string;
  readonly type: Setting['type'];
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

interface Validated {
  readonly definition: Definition | null;
  readonly value: {
    readonly name: string;
    readonly value: string | null;
    readonly recommended_values: readonly string[];
    readonly errors: readonly string[];
    readonly visible: boolean;
  };
}

export class ConnectorPlugins {
  readonly #worker: ConnectWorker;

  constructor(worker: ConnectWorker) {
    this.#worker = worker;
  }

  list(connectorsOnly: boolean): readonly object[] {
    const connectors = [...this.#worker.options.own, ...CONNECTORS];
    const all = connectors.map(({ name, kind }) => ({ class: name, type: kind as string }));
    if (!connectorsOnly) all.push(...OTHER_PLUGINS);
    return all.map(({ class: name, type }) => ({ class: name, type, version: KAFKA_VERSION }));
  }

  /**
   * Returns the config definitions of a plugin.
   *
   * @throws RestError 404 if the plugin is unknown
   */
  definitions(plugin: string): readonly Definition[] {
    const connector = knownConnector(plugin, this.#worker.options.own);
    if (typeof connector !== 'string') return definitionsOf(allSettings(connector));
    const found = otherPlugin(plugin);
    if (found === undefined) throw new RestError(404, `Unknown plugin ${plugin}.`);
    return definitionsOf(found.settings);
  }

  /**
   * Returns each config with its validation errors.
   *
   * @throws RestError 400 if `connector.class` is missing, unknown or different from `plugin`
   */
  async validate(plugin: string, config: GivenSettings): Promise<object> {
    const named = config['connector.class'];
    if (named === undefined) throw new RestError(400, `Connector config contains no connector type`);
    const found = knownConnector(named, this.#worker.options.own);
    if (typeof found === 'string') throw new RestError(400, found);
    if (found !== knownConnector(plugin, this.#worker.options.own))
      throw new RestError(
        400,
        `Included connector type ${textOf(named)} does not match request type ${plugin}`,
      );
    const name = typeof config.name === 'string' ? config.name : '';
    const errors = bySetting(await this.problems(name, config));
    const shown = shownConfig(config, this.#worker.options.own);
    const configs = validated(found, shown, errors);
    const count = configs.reduce((sum, { value }) => sum + value.errors.length, 0);
    return { name: named, error_count: count, groups: [GROUP], configs };
  }

  /** Returns one message for each validation error. */
  async problems(name: string, config: GivenSettings): Promise<readonly string[]> {
    const problems = Object.entries(config).flatMap(([setting, value]) =>
      value === null ? [`"${setting}" is null. Omit it or give it a value.`] : [],
    );
    if (!/^\P{Cc}+$/u.test(name) || !name.isWellFormed())
      problems.push('"name" is missing or contains control characters.');
    try {
      await this.#worker.plan(name, config);
    } catch (error) {
      if (!(error instanceof SettingsError)) throw error;
      problems.push(...error.problems.map((problem) => problem.slice(`${name}: `.length)));
    }
    return problems;
  }
}

function allSettings(connector: ConnectorDefinition): Settings {
  return { name: text('the name of the connector'), ...settingsOf(connector) };
}

function definitionsOf(settings: Settings): readonly Definition[] {
  return Object.entries(settings).map(([setting, told], order) => {
    const given = told.default;
    const required = given === undefined && !told.optional;
    return {
      name: setting,
      type: told.type,
      required,
      default_value: settingText(given) ?? null,
      importance: required ? 'HIGH' : 'MEDIUM',
      documentation: `${told.doc}: ${told.kind}`,
      group: GROUP,
      order_in_group: order + 1,
      width: 'MEDIUM',
      display_name: setting,
      dependents: [],
    };
  });
}

function validated(
  connector: ConnectorDefinition,
  shown: Readonly<Record<string, string>>,
  errors: ReadonlyMap<string, readonly string[]>,
): readonly Validated[] {
  const definitions = new Map(
    definitionsOf(allSettings(connector)).map((definition) => [definition.name, definition]),
  );
  const names = new Set([...definitions.keys(), ...errors.keys()]);
  return [...names].map((name) => {
    const definition = definitions.get(name) ?? null;
    const value = shown[name] ?? definition?.default_value ?? null;
    return {
      definition,
      value: { name, value, recommended_values: [], errors: errors.get(name) ?? [], visible: true },
    };
  });
}

/** Attributes each error to the first config that its message names. */
function bySetting(problems: readonly string[]): ReadonlyMap<string, readonly string[]> {
  return Map.groupBy(problems, (problem) => /"([^"]+)"/.exec(problem)?.[1] ?? 'connector.class');
}
