import { BROKER_PRINCIPAL } from '../../security/acls/access.ts';
import type { AnyApi } from '../services.ts';
import { findAuditExtractor } from './changes.ts';

/**
 * Wraps an API so that its changes are written to the audit log. Auditing is active only with an authorizer.
 * The guards audit denials.
 */
export function withAudit(api: AnyApi): AnyApi {
  const getEntries = findAuditExtractor(api.request.apiKey);
  if (getEntries === undefined) return api;
  return {
    ...api,
    async handle(services, context, request) {
      const response = await api.handle(services, context, request);
      const { access, audit } = services;
      if (access.enabled && context.principal !== BROKER_PRINCIPAL && response !== undefined)
        for (const { action, resources, rateLimited } of getEntries(request, response))
          audit[rateLimited === true ? 'recordRateLimited' : 'record'](context, action, resources);
      return response;
    },
  };
}
