import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  type AclBinding,
  AclOperation,
  CLUSTER_NAME,
  PatternType,
  PermissionType,
  ResourceType,
} from '@moldau/protocol/acls';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';
import type { RequestContext } from '../../api/context.ts';
import { proposeAccessChange } from '../../api/propose.ts';
import { parseBrokerConfig } from '../../config/broker-config.ts';
import { applyChanges, emptyImage } from '../../metadata-image/apply-change.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';
import { type ScramCredential, scramKey } from '../../metadata-image/credentials.ts';
import { BROKER_PRINCIPAL } from './access-control.ts';
import { removesLastAdministrator } from './last-administrator.ts';

const ACLS = 'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer';
const SASL = ['listeners=SASL_PLAINTEXT://:9092', 'sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512'];
const SECURE = [...SASL, ACLS, 'super.users=User:admin'];
const LENIENT = [...SECURE, 'allow.everyone.if.no.acl.found=true'];
const STATIC = [
  ...SECURE,
  'sasl.enabled.mechanisms=PLAIN',
  'sasl.jaas.config=PlainLoginModule required user_admin="secret";',
];
const OAUTH = [
  ...SECURE,
  'sasl.enabled.mechanisms=SCRAM-SHA-512,OAUTHBEARER',
  'sasl.oauthbearer.jwks.endpoint.url=file:///keys',
  'sasl.oauthbearer.expected.issuer=issuer',
  'sasl.oauthbearer.expected.audience=kafka',
];

const acl = (user: string, more: Partial<AclBinding> = {}): AclBinding => ({
  resourceType: ResourceType.CLUSTER,
  resourceName: CLUSTER_NAME,
  patternType: PatternType.LITERAL,
  principal: `User:${user}`,
  host: '*',
  operation: AclOperation.ALTER,
  permissionType: PermissionType.ALLOW,
  ...more,
});
const add = (...added: AclBinding[]): MetadataChange => ({ kind: 'acls-changed', added, removed: [] });
const revoke = (...removed: AclBinding[]): MetadataChange => ({ kind: 'acls-changed', added: [], removed });
const deny = (user: string) => add(acl(user, { permissionType: PermissionType.DENY }));
const create = (...users: string[]): MetadataChange => ({
  kind: 'scram-credentials-changed',
  added: users.flatMap((user) => [1, 2].map((mechanism) => ({ user, mechanism }) as ScramCredential)),
  removed: [],
});
const remove = (...users: string[]): MetadataChange => ({
  kind: 'scram-credentials-changed',
  added: [],
  removed: users.map((user) => scramKey(user, 1)),
});
const OVERRIDE: MetadataChange = { kind: 'static-passwords-overridden', overrides: [['admin', 'removed']] };
const BOTH = create('admin', 'ada');
const ADA = [create('ada'), add(acl('ada'))];

type Case = readonly [name: string, configs: string[], state: MetadataChange[], change: MetadataChange];

const REJECTED: Case[] = [
  ['one credential of the only super user', SECURE, [BOTH], remove('admin')],
  ['both administrators at once', SECURE, [BOTH, ...ADA], remove('admin', 'ada')],
  ['admin, if the ACL is of no user', SECURE, [BOTH, add(acl('unknown'))], remove('admin')],
  ['admin, if the other one is denied', SECURE, [BOTH, ...ADA, deny('*')], remove('admin')],
  ['admin, although a token could have its name', OAUTH, [BOTH], remove('admin')],
  ['the last ACL', SECURE, ADA, revoke(acl('ada'))],
  ['the last permission with a denial', SECURE, ADA, deny('ada')],
  ['the last ACL of a token', [...OAUTH, 'super.users='], [add(acl('sso'))], revoke(acl('sso'))],
  ['the last user that has the default permission', LENIENT, [create('ada')], remove('ada')],
  ['the last user without an authorizer', SASL, [create('ada')], remove('ada')],
  ['the only static password', STATIC, [], OVERRIDE],
];

const ACCEPTED: Case[] = [
  ['the default permission, as Kafka does', LENIENT, [create('ada')], add(acl('other'))],
  ['another user', SECURE, [BOTH], remove('ada')],
  ['admin, if another user may alter the cluster', SECURE, [BOTH, ...ADA], remove('admin')],
  [
    'admin, with an ACL for a network',
    SECURE,
    [BOTH, add(acl('ada', { host: '10.0.0.0/8' }))],
    remove('admin'),
  ],
  ['admin, with an ACL for everyone', SECURE, [BOTH, add(acl('*'))], remove('admin')],
  ['admin, with an ACL for a token', OAUTH, [BOTH, add(acl('sso'))], remove('admin')],
  ['every permission, beside a super user', SECURE, [BOTH, ...ADA], deny('*')],
  ['a credential, beside a static password', STATIC, [BOTH], remove('admin')],
  ['the last user of an unsecured broker', [], [create('ada')], remove('ada')],
  ['a user of a cluster without an administrator', SECURE, [create('ada')], remove('ada')],
];

for (const [cases, isRejected] of [
  [REJECTED, true],
  [ACCEPTED, false],
] as const)
  for (const [name, configs, state, change] of cases)
    test(`${isRejected ? 'rejects' : 'accepts'} removing ${name}`, () => {
      const { config, errors } = parseBrokerConfig('', configs);
      assert.deepEqual(errors, []);
      assert.equal(removesLastAdministrator(config, applyChanges(emptyImage(), state), [change]), isRejected);
    });

test('of two concurrent removals, the second fails, and only a mirror may remove both', () =>
  simulate({ config: [...SECURE, 'listeners=SASL_PLAINTEXT://broker:9092'] }, async (cluster) => {
    const broker = cluster.running.brokers[0]!.context;
    const submit = async (principal: string, ...changes: MetadataChange[]) => {
      const decide = () => ({ changes, response: true });
      return (await proposeAccessChange(broker, { principal } as RequestContext, decide)).failure?.errorCode;
    };
    await submit('admin', BOTH, add(acl('ada')));
    const { image } = broker.metadata;
    const removed = [1, 2].map((each) => scramKey('admin', each));
    const removeAdmin = { kind: 'scram-credentials-changed', added: [], removed } as const;
    const results = await Promise.all([submit('ada', removeAdmin), submit('admin', revoke(acl('ada')))]);
    assert.deepEqual(results, [undefined, ErrorCode.POLICY_VIOLATION]);
    assert.deepEqual(broker.metadata.image.acls, image.acls);
    assert.equal(await submit(BROKER_PRINCIPAL, revoke(acl('ada'))), undefined);
  }));
