// Validates the configs of client metrics subscriptions (KIP-714), and parses them for matching against
// clients.
import { ErrorCode } from '@moldau/protocol';
import { RE2JS } from 're2js';
import { compileBoundedPattern } from '../resources/bounded-pattern.ts';
import type { ConfigOverrides, MetadataImage } from '../metadata-image/image.ts';
import {
  CLIENT_SELECTORS,
  type ClientMetricsSubscription,
  type ClientSelector,
  type TextPattern,
} from '../instrumentation/client-metrics/subscription.ts';
import { CLIENT_METRICS_CONFIG_DEFS } from './definitions/all-configs.ts';
import { CLIENT_METRICS_CONFIGS } from './definitions/client-metrics-configs.ts';
import { errorOutcome, type Outcome } from './outcome.ts';
import { parseConfigValue, parseIfValid } from './config-value.ts';
import { readTable } from './config-definition.ts';

const MIN_INTERVAL_MS = 100;
const MAX_INTERVAL_MS = 3_600_000;

/** Returns Kafka's error for an invalid subscription, or undefined if it is valid. */
export function validateClientMetricsConfig(configs: ConfigOverrides): Outcome | undefined {
  for (const name of configs.keys()) {
    if (!CLIENT_METRICS_CONFIG_DEFS.has(name)) {
      return errorOutcome(ErrorCode.INVALID_REQUEST, `Unknown client metrics configuration: ${name}`);
    }
  }
  for (const definition of CLIENT_METRICS_CONFIG_DEFS.values()) {
    const text = configs.get(definition.name);
    const parsed = text === undefined ? undefined : parseConfigValue(definition, text);
    if (parsed !== undefined && 'error' in parsed) {
      return errorOutcome(ErrorCode.INVALID_CONFIG, parsed.error);
    }
  }
  const { intervalMs, match } = readConfigs(configs);
  if (intervalMs < MIN_INTERVAL_MS || intervalMs > MAX_INTERVAL_MS) {
    return errorOutcome(
      ErrorCode.INVALID_REQUEST,
      `Invalid value ${intervalMs} for interval.ms, interval must be between ${MIN_INTERVAL_MS} and ${MAX_INTERVAL_MS} (1 hour)`,
    );
  }
  const illegal = match.find((pattern) => parsePattern(pattern) === undefined);
  return illegal === undefined
    ? undefined
    : errorOutcome(ErrorCode.INVALID_CONFIG, `Illegal client matching pattern: ${illegal}`);
}

/**
 * Parses a stored subscription. A subscription can be invalid if it was stored without being checked by
 * `validateClientMetricsConfig`. An invalid subscription is parsed as one that requests no metrics.
 */
function parseSubscription(configs: ConfigOverrides): ClientMetricsSubscription {
  if (validateClientMetricsConfig(configs) !== undefined) {
    return { metrics: [], intervalMs: MAX_INTERVAL_MS, match: new Map() };
  }
  const config = readConfigs(configs);
  return {
    ...config,
    match: new Map(
      config.match.map((pattern) => parsePattern(pattern) as readonly [ClientSelector, TextPattern]),
    ),
  };
}

/** Returns the push interval of clients that match no subscription. */
export function defaultPushIntervalMs(): number {
  return readConfigs(new Map()).intervalMs;
}

/** Caches the parsed subscriptions. `current` returns the same array until a subscription changes. */
export class ClientMetricsSubscriptions {
  readonly #image: () => MetadataImage;
  #configs: ReadonlyMap<string, ConfigOverrides> | undefined;
  /**
   * The parsed subscriptions, keyed by their configs. The cache avoids recompiling the patterns of unchanged
   * subscriptions.
   */
  readonly #cache = new WeakMap<ConfigOverrides, ClientMetricsSubscription>();
  #current: readonly ClientMetricsSubscription[] = [];

  /** @param image returns the current metadata image */
  constructor(image: () => MetadataImage) {
    this.#image = image;
  }

  get current(): readonly ClientMetricsSubscription[] {
    const { clientMetricsConfigs } = this.#image();
    if (clientMetricsConfigs !== this.#configs) {
      this.#configs = clientMetricsConfigs;
      this.#current = [...clientMetricsConfigs.values()].map((configs) => {
        const subscription = this.#cache.get(configs) ?? parseSubscription(configs);
        this.#cache.set(configs, subscription);
        return subscription;
      });
    }
    return this.#current;
  }
}

function readConfigs(configs: ConfigOverrides) {
  return readTable(
    CLIENT_METRICS_CONFIGS,
    (definition) => parseIfValid(definition, configs.get(definition.name) ?? definition.default)?.value,
  );
}

/**
 * Parses `selector=regular expression`. Returns undefined if the text is invalid. The matching time of the
 * compiled expression is bounded, whatever the expression is.
 */
function parsePattern(text: string): readonly [ClientSelector, TextPattern] | undefined {
  const [selector, expression, ...rest] = text.split('=').map((part) => part.trim());
  const known = CLIENT_SELECTORS.find((name) => name === selector);
  if (known === undefined || expression === undefined || expression === '' || rest.length > 0) {
    return undefined;
  }
  const pattern = compileBoundedPattern(expression, RE2JS.DOTALL, true);
  return pattern === undefined ? undefined : [known, pattern];
}
