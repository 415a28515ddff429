// The shapes of users, ACLs and access checks.
import { z } from '@hono/zod-openapi';

const MAX_NAME_LENGTH = 1000;
const MAX_ACLS_PER_REQUEST = 100;

const name = z.string().min(1).max(MAX_NAME_LENGTH);
const password = z.string().min(1).max(MAX_NAME_LENGTH).openapi({ format: 'password' });
const principal = name
  .regex(/^[^:]+:./s, 'Expected TYPE:NAME, such as User:alice')
  .describe('Such as User:alice. User:* matches every user.');

const Mechanism = z.enum(['SCRAM-SHA-256', 'SCRAM-SHA-512']);

export const User = z.object({ name: z.string(), mechanisms: z.array(Mechanism) }).openapi('User');
export type User = z.infer<typeof User>;

export const UserPath = z.object({ name });
export const NewUser = z.strictObject({ name, password, mechanism: Mechanism.default('SCRAM-SHA-512') });
export const NewPassword = z.strictObject({ password });

export const ResourceType = z.enum([
  'topic',
  'group',
  'transactional-id',
  'cluster',
  'delegation-token',
  'user',
]);

const Operation = z.enum([
  'all',
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'cluster-action',
  'describe-configs',
  'alter-configs',
  'idempotent-write',
  'create-tokens',
  'describe-tokens',
  'two-phase-commit',
]);

export const Acl = z
  .strictObject({
    principal,
    permission: z.enum(['allow', 'deny']).default('allow'),
    operation: Operation,
    resourceType: ResourceType,
    resourceName: name.describe('A name, a prefix, or * for all. The cluster is named kafka-cluster.'),
    pattern: z.enum(['literal', 'prefixed']).default('literal'),
    host: name.default('*').describe("The client's IP address, or * for all."),
  })
  .openapi('Acl');
export type Acl = z.infer<typeof Acl>;

export const AclList = z.strictObject({ acls: z.array(Acl).min(1).max(MAX_ACLS_PER_REQUEST) });

export const AccessQuery = z.object({
  principal,
  resourceType: ResourceType,
  resourceName: name,
  host: name.optional().describe("The client's IP address. Without it, only ACLs for all hosts apply."),
});

export const AccessCheck = z
  .object({
    decisions: z.array(
      z.object({
        operation: Operation,
        allowed: z.boolean(),
        reason: z
          .enum(['acl', 'super-user', 'no-acl-found', 'no-allow-acl'])
          .describe('no-acl-found: the resource has no ACL, so allow.everyone.if.no.acl.found decides.'),
        acl: z.union([Acl, z.null()]).describe('The deciding ACL, if the reason is acl.'),
      }),
    ),
    superUsers: z.array(z.string()),
    isPolicyKnown: z
      .boolean()
      .describe(
        'False if super.users or allow.everyone.if.no.acl.found is hidden. A hidden config is assumed to ' +
          'have its default.',
      ),
    ignoresHostAcls: z.boolean().describe('Whether no host was given, although some ACLs name a host.'),
  })
  .openapi('AccessCheck');
export type AccessCheck = z.infer<typeof AccessCheck>;
