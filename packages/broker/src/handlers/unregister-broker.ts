import {
  newUnregisterBrokerResponse,
  unregisterBrokerRequest,
  unregisterBrokerResponse,
  type UnregisterBrokerRequest,
  type UnregisterBrokerResponse,
} from '@moldau/protocol/generated/unregister-broker.ts';
import { unregisterBroker as decideUnregisterBroker } from '../metadata/unregister-broker.ts';
import { unregisterBrokerGuard } from './access/cluster-guards.ts';
import { propose } from './propose.ts';
import { defineApi } from './services.ts';

export const unregisterBroker = defineApi<UnregisterBrokerRequest, UnregisterBrokerResponse>({
  request: unregisterBrokerRequest,
  response: unregisterBrokerResponse,
guard: unregisterBrokerGuard,
  async handle(services, _context, { brokerId }) {
    const { result, failure } = await propose(services, (image) => decideUnregisterBroker(image, brokerId));
    return newUnregisterBrokerResponse(result ?? failure);
  },
});
