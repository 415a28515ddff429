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
import { errorOutcome } from '../settings/outcome.ts';
import { describeConfigsGuard } from './access/config-guards.ts';
import { checkArrayLengths } from './as-a-whole.ts';
import { defineApi, type Services } from './services.ts';

/** The encoded size of a config or synonym, excluding its strings. */
const FIXED_CONFIG_SIZE = 10;

export const describeConfigs = defineApi<DescribeConfigsRequest, DescribeConfigsResponse>({
  request: describeConfigsRequest,
  response: describeConfigsResponse,
guard: describeConfigsGuard,
  async handle(services, { connection }, request) {
    const { config, brokerId, scheduler } = services;
    const context = { config, brokerId, logLevel: services.logger.level, derivedConfigs: getDerivedConfigs(services) };
    const results = new Map<string, DescribeConfigsResult>();
    // A few request bytes, such as a group name, produce kilobytes of response, so the total is limited.
    let remainingBytes = config.maxDescribedConfigBytes;
    for (const { resourceType, resourceName, configurationKeys } of request.resources) {
      await scheduler.yieldIfNeeded(connection);
      const key = `${resourceType}/${resourceName}`;
      if (results.has(key)) continue;
      const requested = { resourceType, resourceName, names: configurationKeys };
      const rejected = remainingBytes > 0 ? checkArrayLengths({ configurationKeys }) : RESPONSE_TOO_LARGE;
      const described: DescribedResource =
        rejected === undefined
          ? describeResourceConfigs(services.metadata.image, requested, context)
          : { ...rejected, configs: [] };
      const configs = described.configs.map((config) => toConfigResult(config, request));
      const { errorCode, errorMessage } = described;
      results.set(
        key,
        newDescribeConfigsResult({ errorCode, errorMessage, resourceType, resourceName, configs }),
      );
      for (const config of configs) remainingBytes -= estimateConfigSize(config);
    }
    return newDescribeConfigsResponse({ results: [...results.values()] });
  },
});

const RESPONSE_TOO_LARGE = errorOutcome(
  ErrorCode.POLICY_VIOLATION,
  'The response has reached moldau.max.described.config.bytes. Request fewer resources at a ' + 'time, or omit the documentation.',
);

/** Returns the approximate size of the config in the response. */
function estimateConfigSize({ name, value, synonyms, documentation }: DescribeConfigsResourceResult): number {
  let size = FIXED_CONFIG_SIZE + name.length + (value?.length ?? 0) + (documentation?.length ?? 0);
  for (const synonym of synonyms)
    size += FIXED_CONFIG_SIZE + synonym.name.length + (synonym.value?.length ?? 0);
  return size;
}

function toConfigResult(config: DescribedConfig, request: DescribeConfigsRequest): DescribeConfigsResourceResult {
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
function getDerivedConfigs(services: Services): ReadonlyMap<string, string> {
  const broker = services.metadata.image.brokers.get(services.brokerId);
  const derived = new Map([
    ['node.id', String(services.brokerId)],
    ['broker.id', String(services.brokerId)],
    ['log.dirs', services.dataDirectory],
  ]);
  if (broker !== undefined) {
    const address = `PLAINTEXT://${broker.host}:${broker.port}`;
    derived.set('advertised.listeners', address);
    derived.set('listeners', address);
  }
  return derived;
}
