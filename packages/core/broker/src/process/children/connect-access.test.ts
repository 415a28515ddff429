import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type AclBinding, AclOperation, CLUSTER_NAME, ResourceType } from '@moldau/protocol/acls';
import { testAcl } from '@moldau/protocol/test-support';
import type { BrokerContext } from '../../api/context.ts';
import { AccessControl } from '../../security/acls/access-control.ts';
import { canReadArchive, canUseConnectors } from './connect-access.ts';

const { ALTER, DESCRIBE, DESCRIBE_CONFIGS, READ } = AclOperation;
const ALICE = { principal: 'alice', clientHost: '/10.0.0.1' };

function withAcls(bindings: readonly AclBinding[]) {
  const acls = new Map(bindings.map((each, index) => [String(index), each]));
  const config = { authorizerEnabled: true, superUsers: new Set<string>(), allowEveryoneIfNoAclFound: false };
  const denials: string[] = [];
  const audit = { denied: (_client: unknown, ...action: string[]) => void denials.push(action.join(' ')) };
  return {
    denials,
    context: { access: new AccessControl(config, () => acls), audit } as unknown as BrokerContext,
  };
}

test('connectors need DESCRIBE_CONFIGS on the cluster, in addition to DESCRIBE or ALTER', () => {
  for (const [operations, expected] of [
    [[DESCRIBE_CONFIGS], []],
    [[ALTER], []],
    [[DESCRIBE_CONFIGS, DESCRIBE], ['describe']],
    [
      [DESCRIBE_CONFIGS, ALTER],
      ['describe', 'alter'],
    ],
  ] as const) {
    const { context, denials } = withAcls(
      operations.map((operation) =>
        testAcl({ resourceType: ResourceType.CLUSTER, resourceName: CLUSTER_NAME, operation }),
      ),
    );
    const allowed = (['describe', 'alter'] as const).filter((each) => canUseConnectors(context, ALICE, each));
    assert.deepEqual([allowed, denials.length], [expected, 2 - expected.length]);
  }
});

test('an archive needs READ on its topic', () => {
  const { context, denials } = withAcls([
    testAcl({ resourceName: 'orders', operation: READ }),
    testAcl({ resourceName: 'payments', operation: DESCRIBE }),
  ]);
  assert.deepEqual(
    ['orders', 'payments'].map((topic) => canReadArchive(context, ALICE, topic)),
    [true, false],
  );
  assert.deepEqual(denials, ['read topic payments']);
});
