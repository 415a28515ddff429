// AlterClientQuotas and DescribeClientQuotas: quotas for users, client IDs and IP addresses.
import {
  alterClientQuotasRequest,
  alterClientQuotasResponse,
  newAlterClientQuotasResponse,
  newAlterClientQuotasResponseEntityData,
  newAlterClientQuotasResponseEntryData,
  type AlterClientQuotasRequest,
  type AlterClientQuotasResponse,
} from '@moldau/protocol/generated/alter-client-quotas.ts';
import { alterClientQuotas as decideAlterClientQuotas } from '../security/quotas/alter-client-quotas.ts';
import { alterClientQuotasGuard } from './access/cluster-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

export const alterClientQuotas = defineApi<AlterClientQuotasRequest, AlterClientQuotasResponse>({
  request: alterClientQuotasRequest,
  response: alterClientQuotasResponse,
guard: alterClientQuotasGuard,
  chunking: {
    levels: [{ requestField: 'entries', responseField: 'entries', keyFields: ['entity'] }],
    size: 50,
    rejectsDuplicates: true,
  },
  async handle(services, _context, request) {
    const { entries, validateOnly } = request;
    const { result, failure } = await propose(services, (image) => decideAlterClientQuotas(image, entries, { validateOnly }));
    const results = result ?? entries.map(({ entity }) => ({ entity, ...failure }));
    return newAlterClientQuotasResponse({
      entries: results.map(({ entity, errorCode, errorMessage }) =>
        newAlterClientQuotasResponseEntryData({
          errorCode,
          errorMessage,
          entity: entity.map((component) => newAlterClientQuotasResponseEntityData(component)),
        }),
      ),
    });
  },
});
