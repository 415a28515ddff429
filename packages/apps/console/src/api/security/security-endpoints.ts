// Manages SCRAM users and ACLs, explains access decisions, and lists the audit log.
//
// Invariant: a password appears only in a request body, never in a URL or a response.
import { createRoute, z } from '@hono/zod-openapi';
import { AclEvaluator, fetchAuthorizerPolicy } from '@moldau/client/admin';
import { AuditEntry } from '../../activity/activity-contract.ts';
import { ApiError, ifAvailable } from '../api-error.ts';
import { createEndpoints, type Endpoints, jsonBody, returnsJson } from '../endpoint.ts';
import { listPage, listQuery, selectPage } from '../list.ts';
import {
  AccessCheck,
  AccessQuery,
  Acl,
  AclList,
  NewPassword,
  NewUser,
  ResourceType,
  User,
  UserPath,
} from './security-contract.ts';

const tags = ['Security'];

export function securityEndpoints(): Endpoints {
  const endpoints = createEndpoints();
  addUserEndpoints(endpoints);
  addAclEndpoints(endpoints);

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/audit',
      tags,
      summary: 'List the recent entries of the audit log (Moldau only)',
      request: {
        query: listQuery(['timeMs', 'action', 'user']).extend({
          order: z.enum(['asc', 'desc']).default('desc'),
        }),
      },
      responses: returnsJson('One page of entries. The search covers all text fields.', listPage(AuditEntry)),
    }),
    async (c) => {
      const describe = ({ action, user, host, resource, operation }: AuditEntry): string =>
        [action, user, host, resource, operation].join('\n');
      return c.json(selectPage(await c.var.activity.audit(), c.req.valid('query'), describe), 200);
    },
  );

  return endpoints;
}

function addUserEndpoints(endpoints: Endpoints): void {
  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/users',
      tags,
      summary: 'List the SCRAM users',
      request: { query: listQuery(['name']) },
      responses: returnsJson('One page of users.', listPage(User)),
    }),
    async (c) => {
      const users = (await c.var.kafka.admin.users.list(c.var.call)).map(({ user, credentials }) => ({
        name: user,
        mechanisms: credentials.map(({ mechanism }) => mechanism).sort(),
      }));
      return c.json(
        selectPage(users, c.req.valid('query'), ({ name }) => name),
        200,
      );
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/users',
      tags,
      summary: 'Create a SCRAM user',
      request: { body: jsonBody(NewUser) },
      responses: returnsJson('The user was created.', z.object({})),
    }),
    async (c) => {
      const { name, password, mechanism } = c.req.valid('json');
      const { users } = c.var.kafka.admin;
      // Kafka would silently replace the password of an existing user.
      if ((await users.list(c.var.call)).some(({ user }) => user === name))
        throw new ApiError(409, 'USER_ALREADY_EXISTS', `User ${name} exists. Change its password instead.`);
      await users.set({ user: name, password, mechanism }, c.var.call);
      return c.json({}, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'put',
      path: '/users/{name}/password',
      tags,
      summary: "Change a user's password for all of its mechanisms",
      request: { params: UserPath, body: jsonBody(NewPassword) },
      responses: returnsJson('The password was changed.', z.object({})),
    }),
    async (c) => {
      const { users } = c.var.kafka.admin;
      const { user, credentials } = await users.describe(c.req.valid('param').name, c.var.call);
      const { password } = c.req.valid('json');
      await users.set({ user, password, ...credentials[0] }, c.var.call);
      return c.json({}, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'delete',
      path: '/users/{name}',
      tags,
      summary: "Delete a user's credentials. Its ACLs remain.",
      request: { params: UserPath },
      responses: returnsJson('The user was deleted.', z.object({})),
    }),
    async (c) => {
      const { users } = c.var.kafka.admin;
      await users.delete({ user: c.req.valid('param').name }, c.var.call);
      return c.json({}, 200);
    },
  );
}

function addAclEndpoints(endpoints: Endpoints): void {
  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/acls',
      tags,
      summary: 'List the ACLs',
      request: {
        query: listQuery(['principal', 'resourceName', 'operation']).extend({
          resourceType: ResourceType.optional(),
        }),
      },
      responses: returnsJson('One page of ACLs. The search covers all fields.', listPage(Acl)),
    }),
    async (c) => {
      const { resourceType, ...query } = c.req.valid('query');
      const acls = await c.var.kafka.admin.acls.list(resourceType ? { resourceType } : {}, c.var.call);
      const describe = (acl: Acl): string =>
        [acl.principal, acl.resourceType, acl.resourceName, acl.operation, acl.permission, acl.host].join(
          '\n',
        );
      return c.json(selectPage(acls, query, describe), 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/acls',
      tags,
      summary: 'Add ACLs',
      request: { body: jsonBody(AclList) },
      responses: returnsJson('The ACLs were added.', z.object({})),
    }),
    async (c) => {
      (await c.var.kafka.admin.acls.create(c.req.valid('json').acls, c.var.call)).orThrow();
      return c.json({}, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'post',
      path: '/acls/remove',
      tags,
      summary: 'Remove exactly the given ACLs',
      request: { body: jsonBody(AclList) },
      responses: returnsJson('The number of ACLs that existed.', z.object({ removed: z.number().int() })),
    }),
    async (c) => {
      const results = await c.var.kafka.admin.acls.delete(c.req.valid('json').acls, c.var.call);
      results.orThrow();
      return c.json({ removed: [...results].flatMap(({ value }) => value ?? []).length }, 200);
    },
  );

  endpoints.openapi(
    createRoute({
      method: 'get',
      path: '/acls/explain',
      tags,
      summary: 'Explain what a principal may do with a resource. No operation is attempted.',
      request: { query: AccessQuery },
      responses: returnsJson('The decision for each operation.', AccessCheck),
    }),
    async (c) => {
      const { principal, resourceType, resourceName, host } = c.req.valid('query');
      const { admin } = c.var.kafka;
      const acls = await admin.acls.list({}, c.var.call);
      const policy = (await ifAvailable(fetchAuthorizerPolicy(admin, c.var.call))) ?? {
        superUsers: new Set<string>(),
        allowEveryoneIfNoAclFound: false,
        isHidden: true,
      };
      const decisions = new AclEvaluator(acls, policy)
        .explain({ principal, host: host ?? '' }, resourceType, resourceName)
        .map(({ reason, ...decision }) =>
          typeof reason === 'string'
            ? { ...decision, reason, acl: null }
            : { ...decision, reason: 'acl' as const, acl: reason },
        );
      return c.json(
        {
          decisions,
          superUsers: [...policy.superUsers],
          isPolicyKnown: policy.isHidden !== true,
          ignoresHostAcls: host === undefined && acls.some((acl) => acl.host !== '*'),
        },
        200,
      );
    },
  );
}
