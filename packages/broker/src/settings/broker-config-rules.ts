// Dynamic broker configs (KIP-226). Validates which configs can change at run time, per broker or
// cluster-wide, and tracks the resulting broker config.
import { hasPlaceholder } from '@moldau/primitives/config-providers.ts';
import type { ConfigOverrides, MetadataImage } from '../image/image.ts';
import { BROKER_SETTINGS } from './all-settings.ts';
import { applyDynamicConfigs, type BrokerSettings } from './broker-settings.ts';
import { isProviderConfig } from './config-placeholders.ts';
import { parseSetting } from './setting-value.ts';

const LISTENER_PREFIX = /^listener\.name\.[^.]+\.(.+)$/;

/**
 * Validates the dynamic configs that a broker resource would have after a change, and returns the first
 * error. The client receives the error, so it never contains the value of a placeholder.
 *
 * @param resourceName the broker id, or '' for the cluster-wide defaults
 */
export function dynamicBrokerConfigProblem(
  image: MetadataImage,
  settings: BrokerSettings,
  resourceName: string,
  next: ConfigOverrides,
): string | undefined {
  const { configs, problems } = settings.placeholders.resolve(next);
  const defaults = resourceName === '' ? undefined : image.brokerConfigs.get('');
  const unresolved =
    listed(
      'Config providers can be set only in the static broker config',
      [...next.keys()].filter(isProviderConfig),
    ) ?? problems[0];
  if (unresolved !== undefined) return unresolved;
  const isDefault = resourceName === '';
  const problem =
    brokerConfigProblem(configs, isDefault) ??
    applyDynamicConfigs(settings, [defaults, next]).problems.find(isSaslProblem);
  const names = [...(defaults ?? []), ...next]
    .filter(([, text]) => hasPlaceholder(text))
    .map(([name]) => name);
  if (problem === undefined || names.length === 0) return problem;
  // A check may quote a value split or trimmed, so searching the message for it is not enough. A message is safe if
  // it also occurs when no placeholder is resolved.
  const safe = [
    brokerConfigProblem(next, isDefault),
    brokerConfigProblem(withoutPlaceholders(next), isDefault),
    ...applyDynamicConfigs(settings, [withoutPlaceholders(defaults), withoutPlaceholders(next)]).problems,
  ];
  return safe.includes(problem)
    ? problem
    : `Invalid value for one of the configurations [${names.join(', ')}]. The reason is hidden because it could reveal the value of a placeholder.`;
}

function withoutPlaceholders(configs: ConfigOverrides = new Map()): ConfigOverrides {
  return new Map([...configs].filter(([, text]) => !hasPlaceholder(text)));
}

/** SASL configs take effect at the next startup, where an invalid one would stop the broker. */
export const isSaslProblem = (problem: string): boolean => problem.includes('sasl.');

/** Returns Kafka's error message for invalid dynamic broker configs, or undefined if they are valid. */
export function brokerConfigProblem(configs: ConfigOverrides, allBrokers: boolean): string | undefined {
  const names = [...configs.keys()];
  const refused =
    listed('Cannot update these configs dynamically', names.filter(isReadOnly)) ??
    listed(
      'These security configs can be dynamically updated only per-listener using the listener prefix',
      names.filter(isSecurityConfig),
    );
  if (refused !== undefined) {
    return refused;
  }
  for (const [name, text] of configs) {
    const definition = BROKER_SETTINGS.get(LISTENER_PREFIX.exec(name)?.[1] ?? name);
    const parsed = definition === undefined ? undefined : parseSetting(definition, text);
    if (parsed !== undefined && 'problem' in parsed) {
      return parsed.problem;
    }
  }
  return allBrokers
    ? listed(
        'Cannot update these configs at default cluster level, broker id must be specified',
        names.filter(isForOneBroker),
      )
    : undefined;
}

function listed(problem: string, names: readonly string[]): string | undefined {
  return names.length === 0 ? undefined : `${problem}: [${names.join(', ')}]`;
}

function isReadOnly(name: string): boolean {
  return BROKER_SETTINGS.get(name)?.dynamic === 'read-only';
}

function isSecurityConfig(name: string): boolean {
  return name.startsWith('ssl.') && BROKER_SETTINGS.get(name)?.dynamic === 'per-broker';
}

function isForOneBroker(name: string): boolean {
  return LISTENER_PREFIX.test(name) || BROKER_SETTINGS.get(name)?.dynamic === 'per-broker';
}
