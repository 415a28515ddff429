// Changes configs with IncrementalAlterConfigs (KIP-339, Kafka 2.3). Older brokers support only AlterConfigs,
// which replaces all configs of a resource. For those, we read the current configs and send them back with
// the changes applied.
//
// Invariants: configs that the change does not name keep their values. On older brokers, a concurrent change
// to the same resource can be lost.

import { ErrorCode } from '@moldau/protocol';
import {
  alterConfigsRequest,
  alterConfigsResponse,
  newAlterConfigsRequest,
} from '@moldau/protocol/generated/alter-configs.ts';
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
  newIncrementalAlterConfigsRequest,
  type AlterableConfig,
} from '@moldau/protocol/generated/incremental-alter-configs.ts';
import type { RequestOptions, Target } from '../../cluster/cluster.ts';
import { clientError } from '../../errors/kafka-error.ts';
import { askEach, type Outcome } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import type { ConfigText } from '../topics/create-topics.ts';
import { describeConfigs } from './describe-configs.ts';
import { resourceTarget, resourceText, resourceTypeNumber, type ConfigResource } from './resource.ts';

/** The changes to one resource. They are applied atomically. */
export interface ConfigChange extends ConfigResource {
  readonly set?: Readonly<Record<string, ConfigText>>;
  /** Configs to reset to their defaults. */
  readonly remove?: readonly string[];
  /** Values to add to list configs such as `cleanup.policy`. */
  readonly append?: Readonly<Record<string, ConfigText>>;
  /** Values to remove from list configs. */
  readonly subtract?: Readonly<Record<string, ConfigText>>;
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
const wholeApi = { request: alterConfigsRequest, response: alterConfigsResponse };

export function alterConfigs(
  door: AdminDoor,
): OneOrMany<ConfigChange, void, AlterConfigsOptions, ConfigResource> {
  return oneOrMany(async (changes, options = {}) => {
    const items = changes.map((change) => ({ change, configs: operations(change) }));
    const results = await askEach(
      door,
      {
        what: 'altering configs',
        items,
        route: (some) => Promise.resolve(some.map(({ change }) => ({ target: resourceTarget(change) }))),
        send: async (target, some, request) => {
          const incremental = (await door.cluster.version(target, incrementalApi, request)) !== undefined;
          const send = incremental ? sendChanges : sendWhole;
          const answers = await send(door, target, some, options.validateOnly ?? false, request);
          return some.map(({ change }) => outcome(door, change, answers));
        },
        place: ({ change }) =>
          change.type === 'topic' ? { topic: change.name } : { hint: `The request was for ${resourceText(change)}.` },
      },
      options,
    );
    return results.mapItems(({ change: { type, name } }) => ({ type, name }));
  });
}

interface Item {
  readonly change: ConfigChange;
  readonly configs: readonly AlterableConfig[];
}

interface Answer {
  readonly errorCode: number;
  readonly errorMessage: string | null;
  readonly resourceType: number;
  readonly resourceName: string;
}

/** @throws KafkaError INVALID_ARGUMENT if the change is empty or names a config twice */
function operations(change: ConfigChange): AlterableConfig[] {
  const of = (
    values: Readonly<Record<string, ConfigText>> | undefined,
    operation: number,
  ): AlterableConfig[] =>
    Object.entries(values ?? {}).map(([name, value]) => ({
      name,
      configOperation: operation,
      value: String(value),
    }));
  const all = [
    ...of(change.set, SET),
    ...(change.remove ?? []).map((name) => ({ name, configOperation: DELETE, value: null })),
    ...of(change.append, APPEND),
    ...of(change.subtract, SUBTRACT),
  ];
  const names = new Set(all.map(({ name }) => name));
  if (all.length === 0)
    throw clientError('INVALID_ARGUMENT', `no config changes were given for ${resourceText(change)}`);
  if (names.size < all.length)
    throw clientError('INVALID_ARGUMENT', `a config of ${resourceText(change)} is named twice`);
  return all;
}

async function sendChanges(
  door: AdminDoor,
  target: Target,
  items: readonly Item[],
  validateOnly: boolean,
  request: RequestOptions,
): Promise<readonly Answer[]> {
  const resources = items.map(({ change, configs }) => ({
    resourceType: resourceTypeNumber(change.type),
    resourceName: change.name,
    configs: [...configs],
  }));
  const message = newIncrementalAlterConfigsRequest({ resources, validateOnly });
  return (await door.ask(target, incrementalApi, message, request)).message.responses;
}

async function sendWhole(
  door: AdminDoor,
  target: Target,
  items: readonly Item[],
  validateOnly: boolean,
  request: RequestOptions,
): Promise<readonly Answer[]> {
  const before = await describeConfigs(door)(
    items.map(({ change }) => change),
    request.timeout === undefined ? {} : { timeout: request.timeout, signal: request.signal },
  );
  const resources = items.map(({ change, configs }) => {
    const found = before.get(change);
    if (found?.error !== undefined) throw found.error;
    const own = [...(found?.value.values() ?? [])].filter(({ source }) => source === change.type);
    refuseSecrets(change, own);
    const values = new Map(own.map(({ name, value }) => [name, value]));
    for (const config of configs) apply(values, config, found?.value.get(config.name)?.value);
    return {
      resourceType: resourceTypeNumber(change.type),
      resourceName: change.name,
      configs: Array.from(values, ([name, value]) => ({ name, value })),
    };
  });
  const message = newAlterConfigsRequest({ resources, validateOnly });
  return (await door.ask(target, wholeApi, message, request)).message.responses;
}

/**
 * Throws UNSUPPORTED_BY_BROKER if the resource has sensitive configs. The broker hides their values, so
 * replacing all configs would erase them.
 */
function refuseSecrets(
  change: { readonly type: string; readonly name: string },
  own: readonly { readonly name: string; readonly sensitive: boolean }[],
): void {
  const secrets = own.filter(({ sensitive }) => sensitive).map(({ name }) => name);
  if (secrets.length === 0) return;
  throw clientError(
    'UNSUPPORTED_BY_BROKER',
    `${change.type} ${change.name} has sensitive configs (${secrets.join(', ')}). This broker ` + 'supports only AlterConfigs, which would erase them',
    { hint: 'Use the tools of that Kafka version, or upgrade to Kafka 2.3 or later.' },
  );
}

/**
 * Applies one operation as a broker would.
 *
 * @param inherited the effective value if the resource does not override the config. List operations start
 *   from it.
 */
export function apply(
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

function outcome(door: AdminDoor, change: ConfigChange, answers: readonly Answer[]): Outcome<undefined> {
  const type = resourceTypeNumber(change.type);
  const answer = answers.find((one) => one.resourceType === type && one.resourceName === change.name);
  if (answer?.errorCode === 0) return { value: undefined };
  const errorCode = answer?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
  const again = errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION && door.isNewTopic(change.name);
  return { errorCode, message: answer?.errorMessage ?? null, again };
}
