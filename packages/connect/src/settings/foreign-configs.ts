// Handles the configs of other vendors' connectors that the equivalent built-in sink does not have.
// Invariants: such a config is rejected, or it is reported as having no effect. It is never dropped silently.

import type { SinkDefinition } from '../connector.ts';
import { type GivenSettings, settingText } from './check-settings.ts';

export interface ForeignConfigs {
  /** The remaining configs, with the defaults that depend on them. */
  readonly remaining: GivenSettings;
  readonly problems: readonly string[];
  readonly warnings: readonly string[];
}

const ONE_CLIENT = 'a connector uses the worker\'s brokers and credentials. Run it on a worker that is configured with them';

/** Ignoring one of these would read another cluster, or read as another principal. */
const CLIENT_OVERRIDES = Object.fromEntries(
  ['bootstrap.servers', 'security.protocol', 'sasl.', 'ssl.'].map((name) => [
    `consumer.override.${name}`,
    ONE_CLIENT,
  ]),
);

export function separateForeignConfigs(sink: SinkDefinition, written: GivenSettings): ForeignConfigs {
  const problems: string[] = [];
  const warnings: string[] = [];
  const given = sink.translate?.(written, problems) ?? written;
  const remaining = Object.entries(given).filter(([name, value]) => {
    if (Object.hasOwn(sink.settings, name)) return true;
    const feature = findReason(sink.mustBeOff, name);
    if (feature !== undefined && /^(?:false|none)$/i.test(settingText(value) ?? '')) return false;
    const unsupported = feature ?? findReason({ ...CLIENT_OVERRIDES, ...sink.unsupported }, name);
    const ignored = findReason(sink.withoutEffect, name);
    if (unsupported === undefined && ignored === undefined) return true;
    // Web forms send every config, and leave the unused ones empty.
    const text = settingText(value ?? '');
    if (text === '') return false;
    if (unsupported === undefined) warnings.push(`"${name}" has no effect: ${ignored}.`);
    else problems.push(`"${name}" is not supported: ${unsupported}.`);
    return false;
  });
  return { remaining: { ...sink.defaults?.(given), ...Object.fromEntries(remaining) }, problems, warnings };
}

function findReason(reasons: Readonly<Record<string, string>> = {}, name: string): string | undefined {
  return Object.entries(reasons).find(([key]) =>
    key.endsWith('.') ? name.startsWith(key) : name === key,
  )?.[1];
}
