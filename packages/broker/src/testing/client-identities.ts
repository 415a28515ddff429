import type { ClientIdentity } from '../telemetry/client-metrics/subscription.ts';

/** Returns a client identity with only its IDs set. */
export const testClientIdentity = (id: string): ClientIdentity => ({
  client_instance_id: id,
  client_id: id,
  client_software_name: undefined,
  client_software_version: undefined,
  client_source_address: undefined,
  client_source_port: undefined,
});
