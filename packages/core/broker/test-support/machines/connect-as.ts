// Connects to a simulated machine with the software name of a client library (KIP-511).
import {
  apiVersionsRequest,
  apiVersionsResponse,
  newApiVersionsRequest,
} from '@moldau/protocol/messages/api-versions';
import type { SimulatedClient } from '../simulation/simulated-client.ts';
import type { SimulatedMachines } from './simulated-machines.ts';

export const JAVA = 'apache-kafka-java';

export async function connectAs(
  clientSoftwareName: string,
  machines: SimulatedMachines,
  machine: number,
): Promise<SimulatedClient> {
  const client = await machines.connect(machine);
  const request = newApiVersionsRequest({ clientSoftwareName, clientSoftwareVersion: '1' });
  await client.request(apiVersionsRequest, apiVersionsResponse, request);
  return client;
}
