// Steps that describe, upgrade and downgrade features. Every downgrade is reverted, because other tests use
// the same Kafka.
import type { StructValue } from '@moldau/protocol/test-support';
import type { Step } from '../step.ts';

const UPGRADE = 1;
const SAFE_DOWNGRADE = 2;
const UNSAFE_DOWNGRADE = 3;

/** Version 0 has allowDowngrade instead of upgrade types. */
const firstVersion = (name: string, maxVersionLevel: number, allowDowngrade: boolean): Step => ({
  name: `features: first version, ${name}`,
  api: 'UpdateFeatures',
  version: 0,
  propagates: true,
  fields: () => ({
    timeoutMs: 5000,
    featureUpdates: [{ feature: 'transaction.version', maxVersionLevel, allowDowngrade }],
  }),
});

/** Ignores the list of APIs, which docs/reference/compatibility.md documents. */
const withoutApiKeys = (response: StructValue): unknown => ({ ...response, apiKeys: [] });

const versions = (name: string, version?: number): Step => ({
  name: `versions: features ${name}`,
  api: 'ApiVersions',
  version,
  fields: () => ({ clientSoftwareName: 'oracle', clientSoftwareVersion: '1' }),
  compared: withoutApiKeys,
});

export const features: Step[] = [
  versions('at first'),
  versions('for older clients', 3),
  update('nothing', []),
  update('unknown', [['no.such.version', 1, UPGRADE]]),
  update('unknown, to zero', [['no.such.version', 0, SAFE_DOWNGRADE]]),
  update('no name', [['', 1, UPGRADE]]),
  update('too high', [['transaction.version', 3, UPGRADE]]),
  update('negative', [['transaction.version', -1, SAFE_DOWNGRADE]]),
  update('lower with the upgrade type', [['transaction.version', 1, UPGRADE]]),
  update('unknown upgrade type', [['transaction.version', 1, 0]]),
  update('another unknown upgrade type', [['transaction.version', 1, 9]]),
  update('lower, validate only', [['transaction.version', 1, SAFE_DOWNGRADE]], true),
  versions('as before'),
  update('one good, one bad', [
    ['transaction.version', 1, SAFE_DOWNGRADE],
    ['no.such.version', 1, UPGRADE],
  ]),
  update('lower', [['transaction.version', 1, SAFE_DOWNGRADE]]),
  versions('lowered'),
  update('downgrade to a higher level', [['transaction.version', 2, SAFE_DOWNGRADE]]),
  update('unsafe downgrade to a higher level', [['transaction.version', 2, UNSAFE_DOWNGRADE]]),
  update('lower to zero', [['transaction.version', 0, UNSAFE_DOWNGRADE]]),
  versions('without'),
  firstVersion('raised', 1, false),
  firstVersion('lower without allowDowngrade', 0, false),
  update('raised', [['transaction.version', 2, UPGRADE]]),
  update('the same', [['transaction.version', 2, UPGRADE]]),
  update('the same, as a downgrade', [['transaction.version', 2, SAFE_DOWNGRADE]]),
  versions('as at first'),
  update('metadata too high', [['metadata.version', 34, UPGRADE]]),
  update('metadata too low', [['metadata.version', 5, SAFE_DOWNGRADE]]),
  update('metadata lower', [['metadata.version', 29, SAFE_DOWNGRADE]], true),
  update('metadata lower, unsafe', [['metadata.version', 29, UNSAFE_DOWNGRADE]], true),
  update('metadata the same', [['metadata.version', 33, UPGRADE]]),
  ...['group', 'share', 'streams', 'eligible.leader.replicas', 'kraft'].flatMap((name) => {
    const feature = `${name}.version`;
    return [
      update(`${feature} too high`, [[feature, 9, UPGRADE]]),
      update(`${feature} lower with the upgrade type`, [[feature, 0, UPGRADE]]),
      update(`${feature} lower`, [[feature, 0, SAFE_DOWNGRADE]]),
      versions(`without ${feature}`),
      update(`${feature} again`, [[feature, 1, UPGRADE]]),
      update(`${feature} the same`, [[feature, 1, UPGRADE]]),
      versions(`with ${feature}`),
    ];
  }),
];

function update(
  name: string,
  updates: readonly (readonly [feature: string, level: number, upgradeType: number])[],
  validateOnly = false,
): Step {
  return {
    name: `features: ${name}`,
    api: 'UpdateFeatures',
    propagates: true,
    fields: () => ({
      timeoutMs: 5000,
      validateOnly,
      featureUpdates: updates.map(([feature, maxVersionLevel, upgradeType]) => ({
        feature,
        maxVersionLevel,
        upgradeType,
      })),
    }),
  };
}
