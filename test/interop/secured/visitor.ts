// A probe connects to a secured listener with one client, writes a few records and reads them back.
import type { AuthMethod } from './locked-broker.ts';

export const RECORDS = 10;

export interface ClientProbe {
  readonly name: string;
  /**
   * Installs the client's dependencies.
   * @throws MissingToolError
   */
  prepare(): Promise<PreparedProbe>;
}

export interface PreparedProbe {
  readonly supportsDelegationTokens: boolean;
  /** Writes to the topic, which must be empty, and resolves once the records have been read back. */
  roundTrip(method: AuthMethod, topic: string): Promise<void>;
  close?(): Promise<void>;
}
