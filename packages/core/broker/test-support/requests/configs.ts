// Helpers that set and read a single config.
import { describeConfigsRequest, describeConfigsResponse } from '@moldau/protocol/messages/describe-configs';
import {
  incrementalAlterConfigsRequest,
  incrementalAlterConfigsResponse,
} from '@moldau/protocol/messages/incremental-alter-configs';
import type { ErrorCode } from '@moldau/protocol';
import { ConfigResourceType } from '../../src/config/config-resource.ts';
import { sendRequest } from './send-request.ts';
import type { SimulatedClient } from '../simulation/simulated-client.ts';

const SET = 0;
const DELETE = 1;

export interface ConfigResourceName {
  /** See `ConfigResourceType`. */
  readonly resourceType: number;
  readonly resourceName: string;
}

export const topicResource = (resourceName: string): ConfigResourceName => ({
  resourceType: ConfigResourceType.TOPIC,
  resourceName,
});

/** Sets one config, or deletes it if `value` is null. */
export async function setConfig(
  client: SimulatedClient,
  resource: ConfigResourceName,
  name: string,
  value: string | null,
): Promise<ErrorCode> {
  const configs = [{ name, value, configOperation: value === null ? DELETE : SET }];
  const response = await sendRequest(
    client,
    incrementalAlterConfigsRequest,
    incrementalAlterConfigsResponse,
    {
      resources: [{ ...resource, configs }],
    },
  );
  return response.responses[0]!.errorCode as ErrorCode;
}

/** Returns a config's value and its `ConfigSource`. */
export async function getConfig(
  client: SimulatedClient,
  resource: ConfigResourceName,
  name: string,
): Promise<readonly [value: string | null, source: number] | undefined> {
  const response = await sendRequest(client, describeConfigsRequest, describeConfigsResponse, {
    resources: [{ ...resource, configurationKeys: [name] }],
  });
  const [config] = response.results[0]!.configs;
  return config === undefined ? undefined : [config.value, config.configSource];
}
