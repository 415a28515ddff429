// A configuration, checked as a whole: which connectors it names, with typed settings. Nothing has been connected or read by then.

import { directoryProvider, envProvider, fileProvider } from '@moldau/primitives/config-providers.ts';
import type { ConnectorDefinition, SinkDefinition, SourceDefinition } from './connector.ts';
import { findConnector, hasOtherName } from './known-connectors.ts';
import { outsideConversion, planConversion, type PlannedConversion } from './plan-conversion.ts';
import { checkSettings, type GivenSettings, SettingsError } from './settings/check-settings.ts';
import type { Settings, SettingsOf } from './settings/setting.ts';
import {
  SINK_SETTINGS,
  SINK_WITHOUT_EFFECT,
  sinkProblems,
  type SinkSettings,
  withOwnNames,
} from './sink/sink-settings.ts';
import { SOURCE_SETTINGS, SOURCE_WITHOUT_EFFECT } from './source/source-settings.ts';

interface Planned {
  readonly name: string;
  /** Settings that are passed over, as sentences. */
  readonly passedOver: readonly string[];
  readonly conversion: PlannedConversion;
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
  /** For paths of one's own connectors. Without it they cannot be named by path. */
  readonly folder?: string;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Connectors of one's own, beside ours. */
  readonly own?: readonly ConnectorDefinition[];
}

/** @throws SettingsError (rejects) with all that is wrong */
export async function planConnectors(
  given: Readonly<Record<string, GivenSettings>>,
  options: PlanOptions,
): Promise<readonly (PlannedSink | PlannedSource)[]> {
  const problems: string[] = [];
  const planned: (PlannedSink | PlannedSource)[] = [];
  for (const [name, settings] of Object.entries(given)) {
    const definition = await findConnector(settings['connector.class'], options.folder, options.own);
    if (typeof definition === 'string') problems.push(`${name}: ${definition}`);
    else planned.push(planOne(name, definition, settings, options.environment, problems));
  }
  if (problems.length > 0) throw new SettingsError(problems);
  return planned;
}

/** All that a connector can be told. */
export function settingsOf({ kind, settings }: ConnectorDefinition): Settings {
  return { ...(kind === 'sink' ? SINK_SETTINGS : SOURCE_SETTINGS), ...settings };
}

function planOne(
  name: string,
  definition: ConnectorDefinition,
  told: GivenSettings,
  environment: PlanOptions['environment'],
  problems: string[],
): PlannedSink | PlannedSource {
  const sink = definition.kind === 'sink';
  const given = sink ? withOwnNames(told) : told;
  const before = problems.length;
  const withoutEffect = {
    ...(sink ? SINK_WITHOUT_EFFECT : SOURCE_WITHOUT_EFFECT),
    ...definition.withoutEffect,
  };
  const passedOver: string[] = [];
  const passOver = hasOtherName(definition, given['connector.class'])
    ? (what: string) => void passedOver.push(what)
    : undefined;
  const providers = new Map([
    ['env', envProvider(environment)],
    ['file', fileProvider()],
    ['directory', directoryProvider()],
  ]);
  const options = { of: name, providers, withoutEffect, passOver };
  const all = checkSettings(settingsOf(definition), outsideConversion(given), options, problems);
  const common = all as SinkSettings | PlannedSource['common'];
  const conversion = planConversion(common, given, options, problems);
  if (problems.length === before) {
    const more = [
      ...(sink ? sinkProblems(all as SinkSettings) : []),
      ...(definition.check?.(all, given) ?? []),
    ];
    problems.push(...more.map((problem) => `${name}: ${problem}`));
  }
  return { kind: definition.kind, name, definition, common, settings: all, conversion, passedOver } as
    | PlannedSink
    | PlannedSource;
}
