import { BROKER_PRINCIPAL } from '../../security/acls/access.ts';
import type { AnyApi } from '../services.ts';
import { changesOf } from './changes.ts';

/**
 * Wraps an API so that its changes are written to the audit log. Auditing is active only with an authorizer.
 * The guards audit denials.
 */
export function audited(api: AnyApi): AnyApi {
  const changes = changesOf(api.request.apiKey);
  if (changes === undefined) return api;
  return {
    ...api,
    async handle(services, context, request) {
      const response = await api.handle(services, context, request);
      const { access, audit } = services;
      if (access.enabled && context.principal !== BROKER_PRINCIPAL && response !== undefined)
        for (const { action, what, often } of changes(request, response))
          audit[often === true ? 'doneOften' : 'done'](context, action, what);
      return response;
    },
  };
}
