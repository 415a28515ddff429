// Feature levels (KIP-584). ApiVersions reports them and UpdateFeatures changes them.

import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsRequest,
} from '@moldau/protocol/generated/api-versions.ts';
import {
  newFeatureUpdateKey,
  newUpdateFeaturesRequest,
  updateFeaturesRequest,
  updateFeaturesResponse,
} from '@moldau/protocol/generated/update-features.ts';
import { requireInteger } from '../core/arguments.ts';
import { executeOne } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';

export interface Feature {
  /** For example `metadata.version`, `group.version`, `transaction.version` or `share.version`. */
  readonly name: string;
  /** The finalized level of the cluster. 0 means that the feature is disabled. */
  readonly level: number;
  /** The levels that the queried broker supports. Undefined if it does not know the feature. */
  readonly supported: { readonly min: number; readonly max: number } | undefined;
}

export interface FeatureUpdate {
  readonly name: string;
  /** The new level. 0 disables the feature. */
  readonly level: number;
  /** The kind of change. Defaults to `upgrade`. An `unsafe-downgrade` may lose metadata. */
  readonly as?: 'upgrade' | 'safe-downgrade' | 'unsafe-downgrade';
}

const UPGRADE_TYPES = ['upgrade', 'safe-downgrade', 'unsafe-downgrade'];
const versionsApi = { request: apiVersionsRequest, response: apiVersionsResponse };
const updateApi = { request: updateFeaturesRequest, response: updateFeaturesResponse };
const UPGRADE_TYPE_MIN_VERSION = 1;

export interface DescribeFeaturesOptions extends CallOptions {
  /** The ID of the broker to query. Defaults to any broker. */
  readonly broker?: number;
}

/** Returns the features sorted by name. Brokers before Kafka 2.7 report none. */
export function describeFeatures(
  context: AdminContext,
  options: DescribeFeaturesOptions = {},
): Promise<readonly Feature[]> {
  return executeOne(
    context,
    'describing features',
    options.broker === undefined ? 'any' : requireInteger(options.broker, 0, '`broker`'),
    async (target, request) => {
      const message = newApiVersionsRequest({ clientSoftwareName: 'moldau', clientSoftwareVersion: '0' });
      const response = (await context.request(target, versionsApi, message, request)).message;
      if (response.errorCode !== 0) return { errorCode: response.errorCode };
      const levels = new Map(
        response.finalizedFeatures.map(({ name, maxVersionLevel }) => [name, maxVersionLevel]),
      );
      const supported = new Map(
        response.supportedFeatures.map(({ name, minVersion, maxVersion }) => [
          name,
          { min: minVersion, max: maxVersion },
        ]),
      );
      const names = [...new Set([...levels.keys(), ...supported.keys()])].sort();
      return {
        value: names.map((name) => ({ name, level: levels.get(name) ?? 0, supported: supported.get(name) })),
      };
    },
    options,
  );
}

export function updateFeatures(
  context: AdminContext,
  updates: readonly FeatureUpdate[],
  options: CallOptions & { readonly validateOnly?: boolean } = {},
): Promise<void> {
  const validateOnly = options.validateOnly ?? false;
  return executeOne<void>(
    context,
    'updating features',
    'controller',
    async (target, request) => {
      const { message } = await context.request(
        target,
        updateApi,
        (version) =>
          newUpdateFeaturesRequest({
            timeoutMs: request.timeout,
            validateOnly,
            featureUpdates: updates.map(({ name, level, as = 'upgrade' }) =>
              newFeatureUpdateKey({
                feature: name,
                maxVersionLevel: requireInteger(level, 0, '`level`'),
                ...(version < UPGRADE_TYPE_MIN_VERSION
                  ? { allowDowngrade: as !== 'upgrade' }
                  : { upgradeType: UPGRADE_TYPES.indexOf(as) + 1 }),
              }),
            ),
          }),
        { ...request, minVersion: validateOnly ? UPGRADE_TYPE_MIN_VERSION : 0 },
      );
      const failed =
        message.errorCode === 0 ? message.results.find(({ errorCode }) => errorCode !== 0) : message;
      return failed === undefined
        ? { value: undefined }
        : { errorCode: failed.errorCode, message: failed.errorMessage };
    },
    options,
  );
}
