// Handles the configs of other vendors' connectors that the equivalent built-in sink does not have.
// Invariants: such a config is rejected, or it is reported as having no effect. It is never dropped silently.

import type { SinkDefinition } from '../connector.ts';
import { type RawConfig, toConfigString } from './check-settings.ts';

export interface VendorConfigs {
  /** The remaining configs, with the defaults that depend on them. */
  readonly remaining: RawConfig;
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
}

const CLIENT_OVERRIDE_REASON = 'a connector uses the worker\'s brokers and credentials. Run it on a worker that is configured with them';

/** Ignoring one of these would read another cluster, or read as another principal. */
const CLIENT_OVERRIDES = Object.fromEntries(
  ['bootstrap.servers', 'security.protocol', 'sasl.', 'ssl.'].map((name) => [
    `consumer.override.${name}`,
    CLIENT_OVERRIDE_REASON,
  ]),
);

export function separateVendorConfigs(sink: SinkDefinition, original: RawConfig): VendorConfigs {
  const errors: string[] = [];
  const warnings: string[] = [];
  const raw = sink.translate?.(original, errors) ?? original;
  const remaining = Object.entries(raw).filter(([name, value]) => {
    if (Object.hasOwn(sink.config, name)) return true;
    const feature = findReason(sink.mustBeOff, name);
    if (feature !== undefined && /^(?:false|none)$/i.test(toConfigString(value) ?? '')) return false;
    const unsupported = feature ?? findReason({ ...CLIENT_OVERRIDES, ...sink.unsupported }, name);
    const ignored = findReason(sink.ignoredConfigs, name);
    if (unsupported === undefined && ignored === undefined) return true;
    // Web forms send every config, and leave the unused ones empty.
    const text = toConfigString(value ?? '');
    if (text === '') return false;
    if (unsupported === undefined) warnings.push(`"${name}" has no effect: ${ignored}.`);
    else errors.push(`"${name}" is not supported: ${unsupported}.`);
    return false;
  });
  return { remaining: { ...sink.defaults?.(raw), ...Object.fromEntries(remaining) }, errors, warnings };
}

function findReason(reasons: Readonly<Record<string, string>> = {}, name: string): string | undefined {
  return Object.entries(reasons).find(([key]) =>
    key.endsWith('.') ? name.startsWith(key) : name === key,
  )?.[1];
}
