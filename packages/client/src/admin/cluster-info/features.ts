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
import { integerFrom } from '../core/arguments.ts';
import { askOne } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';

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
const WITH_TYPES = 1;

export interface DescribeFeaturesOptions extends CallOptions {
  /** The ID of the broker to query. Defaults to any broker. */
  readonly broker?: number;
}

/** Returns the features sorted by name. Brokers before Kafka 2.7 report none. */
export function describeFeatures(
  door: AdminDoor,
  options: DescribeFeaturesOptions = {},
): Promise<readonly Feature[]> {
  return askOne(
    door,
    'describing features',
    options.broker === undefined ? 'any' : integerFrom(options.broker, 0, '`broker`'),
    async (target, request) => {
      const message = newApiVersionsRequest({ clientSoftwareName: 'moldau', clientSoftwareVersion: '0' });
      const answer = (await door.ask(target, versionsApi, message, request)).message;
      if (answer.errorCode !== 0) return { errorCode: answer.errorCode };
      const levels = new Map(
        answer.finalizedFeatures.map(({ name, maxVersionLevel }) => [name, maxVersionLevel]),
      );
      const supported = new Map(
        answer.supportedFeatures.map(({ name, minVersion, maxVersion }) => [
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
  door: AdminDoor,
  updates: readonly FeatureUpdate[],
  options: CallOptions & { readonly validateOnly?: boolean } = {},
): Promise<void> {
  const validateOnly = options.validateOnly ?? false;
  return askOne<void>(
    door,
    'updating features',
    'controller',
    async (target, request) => {
      const { message } = await door.ask(
        target,
        updateApi,
        (version) =>
          newUpdateFeaturesRequest({
            timeoutMs: request.timeout,
            validateOnly,
            featureUpdates: updates.map(({ name, level, as = 'upgrade' }) =>
              newFeatureUpdateKey({
                feature: name,
                maxVersionLevel: integerFrom(level, 0, '`level`'),
                ...(version < WITH_TYPES
                  ? { allowDowngrade: as !== 'upgrade' }
                  : { upgradeType: UPGRADE_TYPES.indexOf(as) + 1 }),
              }),
            ),
          }),
        { ...request, minVersion: validateOnly ? WITH_TYPES : 0 },
      );
      const bad =
        message.errorCode === 0 ? message.results.find(({ errorCode }) => errorCode !== 0) : message;
      return bad === undefined
        ? { value: undefined }
        : { errorCode: bad.errorCode, message: bad.errorMessage };
    },
    options,
  );
}
