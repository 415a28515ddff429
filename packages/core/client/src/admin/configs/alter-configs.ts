// Changes configs with IncrementalAlterConfigs (KIP-339, Kafka 2.3). Older brokers support only AlterConfigs,
// which replaces all configs of a resource. For those brokers, we read the current configs and send them back
// with the changes applied, so a concurrent change to the same resource can be lost.
//
// Invariant: configs that the change does not name keep their values.

import { ErrorCode } from '@moldau/protocol';
import {
  alterConfigsRequest,
  alterConfigsResponse,
  newAlterConfigsRequest,
} from '@moldau/protocol/messages/alter-configs';
import {
  type AlterableConfig,
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
  newIncrementalAlterConfigsRequest,
} from '@moldau/protocol/messages/incremental-alter-configs';
import type { RequestOptions, Target } from '../../cluster/cluster.ts';
import { clientError } from '../../errors/kafka-error.ts';
import type { AdminContext } from '../core/admin-context.ts';
import type { CallOptions } from '../core/call-options.ts';
import { executeBatch, type Outcome } from '../core/executor.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import type { ConfigValue } from '../topics/create-topics.ts';
import {
  type ConfigResource,
  describeConfigs,
  formatResource,
  resourceTarget,
  resourceTypeId,
} from './describe-configs.ts';

/** The changes to one resource. They are applied atomically. */
export interface ConfigChange extends ConfigResource {
  readonly set?: Readonly<Record<string, ConfigValue>>;
  /** Configs to reset to their defaults. */
  readonly remove?: readonly string[];
  /** Values to add to list configs such as `cleanup.policy`. */
  readonly append?: Readonly<Record<string, ConfigValue>>;
  /** Values to remove from list configs. */
  readonly subtract?: Readonly<Record<string, ConfigValue>>;
}

export interface AlterConfigsOptions extends CallOptions {
  /** Validates the changes without applying them. Defaults to false. */
  readonly validateOnly?: boolean;
}

const SET = 0;
const DELETE = 1;
const APPEND = 2;
const SUBTRACT = 3;

const incrementalApi = { request: incrementalAlterConfigsRequest, response: incrementalAlterConfigsResponse };
const legacyApi = { request: alterConfigsRequest, response: alterConfigsResponse };

export function alterConfigs(
  context: AdminContext,
): OneOrMany<ConfigChange, void, AlterConfigsOptions, ConfigResource> {
  return oneOrMany(async (changes, options = {}) => {
    const items = changes.map((change) => ({ change, configs: toOperations(change) }));
    const results = await executeBatch(
      context,
      {
        description: 'altering configs',
        items,
        route: (batch) => Promise.resolve(batch.map(({ change }) => ({ target: resourceTarget(change) }))),
        send: async (target, batch, requestOptions) => {
          const incremental =
            (await context.cluster.version(target, incrementalApi, requestOptions)) !== undefined;
          const send = incremental ? sendIncremental : sendLegacy;
          const responses = await send(context, target, batch, options.validateOnly ?? false, requestOptions);
          return batch.map(({ change }) => toOutcome(change, responses));
        },
        errorDetails: ({ change }) =>
          change.type === 'topic'
            ? { topic: change.name }
            : { hint: `The request was for ${formatResource(change)}.` },
      },
      options,
    );
    return results.mapItems(({ change: { type, name } }) => ({ type, name }));
  });
}

interface PreparedChange {
  readonly change: ConfigChange;
  readonly configs: readonly AlterableConfig[];
}

interface ResourceResponse {
  readonly errorCode: number;
  readonly errorMessage: string | null;
  readonly resourceType: number;
  readonly resourceName: string;
}

/** @throws KafkaError INVALID_ARGUMENT if the change is empty or names a config twice */
function toOperations(change: ConfigChange): AlterableConfig[] {
  const toEntries = (
    values: Readonly<Record<string, ConfigValue>> | undefined,
    operation: number,
  ): AlterableConfig[] =>
    Object.entries(values ?? {}).map(([name, value]) => ({
      name,
      configOperation: operation,
      value: String(value),
    }));
  const all = [
    ...toEntries(change.set, SET),
    ...(change.remove ?? []).map((name) => ({ name, configOperation: DELETE, value: null })),
    ...toEntries(change.append, APPEND),
    ...toEntries(change.subtract, SUBTRACT),
  ];
  const names = new Set(all.map(({ name }) => name));
  if (all.length === 0)
    throw clientError('INVALID_ARGUMENT', `no config changes were given for ${formatResource(change)}`);
  if (names.size < all.length)
    throw clientError('INVALID_ARGUMENT', `a config of ${formatResource(change)} is named twice`);
  return all;
}

async function sendIncremental(
  context: AdminContext,
  target: Target,
  items: readonly PreparedChange[],
  validateOnly: boolean,
  requestOptions: RequestOptions,
): Promise<readonly ResourceResponse[]> {
  const resources = items.map(({ change, configs }) => ({
    resourceType: resourceTypeId(change.type),
    resourceName: change.name,
    configs: [...configs],
  }));
  const message = newIncrementalAlterConfigsRequest({ resources, validateOnly });
  return (await context.request(target, incrementalApi, message, requestOptions)).message.responses;
}

async function sendLegacy(
  context: AdminContext,
  target: Target,
  items: readonly PreparedChange[],
  validateOnly: boolean,
  requestOptions: RequestOptions,
): Promise<readonly ResourceResponse[]> {
  const before = await describeConfigs(context)(
    items.map(({ change }) => change),
    requestOptions.timeout === undefined
      ? {}
      : { timeout: requestOptions.timeout, signal: requestOptions.signal },
  );
  const resources = items.map(({ change, configs }) => {
    const found = before.get(change);
    if (found?.error !== undefined) throw found.error;
    const ownSource = change.type === 'broker' && change.name === '' ? 'default-broker' : change.type;
    const overrides = [...(found?.value.values() ?? [])].filter(({ source }) => source === ownSource);
    assertNoSensitiveConfigs(change, overrides);
    const values = new Map(overrides.map(({ name, value }) => [name, value]));
    for (const config of configs) applyOperation(values, config, found?.value.get(config.name)?.value);
    return {
      resourceType: resourceTypeId(change.type),
      resourceName: change.name,
      configs: Array.from(values, ([name, value]) => ({ name, value })),
    };
  });
  const message = newAlterConfigsRequest({ resources, validateOnly });
  return (await context.request(target, legacyApi, message, requestOptions)).message.responses;
}

/**
 * Throws UNSUPPORTED_BY_BROKER if the resource has sensitive configs. The broker hides their values, so
 * replacing all configs would erase them.
 */
function assertNoSensitiveConfigs(
  change: { readonly type: string; readonly name: string },
  overrides: readonly { readonly name: string; readonly sensitive: boolean }[],
): void {
  const secrets = overrides.filter(({ sensitive }) => sensitive).map(({ name }) => name);
  if (secrets.length === 0) return;
  throw clientError(
    'UNSUPPORTED_BY_BROKER',
    `${change.type} ${change.name} has sensitive configs (${secrets.join(', ')}). This broker ` +
      'supports only AlterConfigs, which would erase them',
    { hint: 'Use the tools of that Kafka version, or upgrade to Kafka 2.3 or later.' },
  );
}

/**
 * Applies one config operation to `values`, as a broker would.
 *
 * @param values the resource's config overrides, by name
 * @param inherited the config's effective value. APPEND and SUBTRACT start from it if `values` has no
 *   override for the config.
 */
export function applyOperation(
  values: Map<string, string | null>,
  config: AlterableConfig,
  inherited?: string | null,
): void {
  const { name, value } = config;
  const list = (values.get(name) ?? inherited ?? '').split(',').filter((part) => part !== '');
  const parts = (value ?? '').split(',');
  if (config.configOperation === SET) values.set(name, value);
  else if (config.configOperation === DELETE) values.delete(name);
  else if (config.configOperation === APPEND) values.set(name, [...new Set([...list, ...parts])].join(','));
  else values.set(name, list.filter((part) => !parts.includes(part)).join(','));
}

function toOutcome(change: ConfigChange, responses: readonly ResourceResponse[]): Outcome<undefined> {
  const type = resourceTypeId(change.type);
  const response = responses.find(
    (candidate) => candidate.resourceType === type && candidate.resourceName === change.name,
  );
  if (response?.errorCode === 0) return { value: undefined };
  const errorCode = response?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
  return { errorCode, message: response?.errorMessage ?? null };
}
