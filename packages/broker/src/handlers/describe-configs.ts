// DescribeConfigs (KIP-133, KIP-226), AlterConfigs, IncrementalAlterConfigs and ListConfigResources.
import {
  describeConfigsRequest,
  describeConfigsResponse,
  newDescribeConfigsResourceResult,
  newDescribeConfigsResponse,
  newDescribeConfigsResult,
  newDescribeConfigsSynonym,
  type DescribeConfigsRequest,
  type DescribeConfigsResourceResult,
  type DescribeConfigsResponse,
  type DescribeConfigsResult,
} from '@moldau/protocol/generated/describe-configs.ts';
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import {
  describeConfigs as describeResourceConfigs,
  type DescribedConfig,
  type DescribedResource,
} from '../settings/describe-configs.ts';
import { refusal } from '../settings/outcome.ts';
import { describeConfigsGuard } from './access/config-guards.ts';
import { lengthRefusal } from './as-a-whole.ts';
import { defineApi, type Services } from './services.ts';

/** The encoded size of a config or synonym, excluding its strings. */
const FIXED_CONFIG_SIZE = 10;

export const describeConfigs = defineApi<DescribeConfigsRequest, DescribeConfigsResponse>({
  request: describeConfigsRequest,
  response: describeConfigsResponse,
guard: describeConfigsGuard,
  async handle(services, { connection }, request) {
    const { settings, brokerId, turns } = services;
    const context = { settings, brokerId, logLevel: services.logger.level, facts: factsOf(services) };
    const results = new Map<string, DescribeConfigsResult>();
    // A few request bytes, such as a group name, produce kilobytes of response, so the total is limited.
    let room = settings.maxDescribedConfigBytes;
    for (const { resourceType, resourceName, configurationKeys } of request.resources) {
      await turns.pause(connection);
      const key = `${resourceType}/${resourceName}`;
      if (results.has(key)) continue;
      const asked = { resourceType, resourceName, names: configurationKeys };
      const refused = room > 0 ? lengthRefusal({ configurationKeys }) : NO_ROOM;
      const described: DescribedResource =
        refused === undefined
          ? describeResourceConfigs(services.metadata.image, asked, context)
          : { ...refused, configs: [] };
      const configs = described.configs.map((config) => resultOf(config, request));
      const { errorCode, errorMessage } = described;
      results.set(
        key,
        newDescribeConfigsResult({ errorCode, errorMessage, resourceType, resourceName, configs }),
      );
      for (const config of configs) room -= sizeOf(config);
    }
    return newDescribeConfigsResponse({ results: [...results.values()] });
  },
});

const NO_ROOM = refusal(
  ErrorCode.POLICY_VIOLATION,
  'The response has reached moldau.max.described.config.bytes. Request fewer resources at a ' + 'time, or omit the documentation.',
);

/** Returns the approximate size of the config in the response. */
function sizeOf({ name, value, synonyms, documentation }: DescribeConfigsResourceResult): number {
  let size = FIXED_CONFIG_SIZE + name.length + (value?.length ?? 0) + (documentation?.length ?? 0);
  for (const synonym of synonyms)
    size += FIXED_CONFIG_SIZE + synonym.name.length + (synonym.value?.length ?? 0);
  return size;
}

function resultOf(config: DescribedConfig, request: DescribeConfigsRequest): DescribeConfigsResourceResult {
  return newDescribeConfigsResourceResult({
    name: config.name,
    value: config.value,
    readOnly: config.readOnly,
    configSource: config.configSource,
    isSensitive: config.isSensitive,
    synonyms: request.includeSynonyms
      ? config.synonyms.map((synonym) => newDescribeConfigsSynonym(synonym))
      : [],
    configType: config.configType,
    documentation: request.includeDocumentation ? config.documentation : null,
  });
}

/** Returns the config values that are derived from command-line flags and bound ports. */
function factsOf(services: Services): ReadonlyMap<string, string> {
  const broker = services.metadata.image.brokers.get(services.brokerId);
  const facts = new Map([
    ['node.id', String(services.brokerId)],
    ['broker.id', String(services.brokerId)],
    ['log.dirs', services.dataFolder],
  ]);
  if (broker !== undefined) {
    const address = `PLAINTEXT://${broker.host}:${broker.port}`;
    facts.set('advertised.listeners', address);
    facts.set('listeners', address);
  }
  return facts;
}
