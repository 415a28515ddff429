// A probe connects to a secured listener with one client, writes a few records and reads them back.
import type { Way } from './locked-broker.ts';

export const RECORDS = 10;

export interface Visitor {
  readonly name: string;
  /**
   * Installs the client's dependencies.
   * @throws MissingToolError
   */
  prepare(): Promise<Visiting>;
}

export interface Visiting {
  readonly knowsTokens: boolean;
  /** Writes to the topic, which must be empty, and resolves once the records have been read back. */
  visit(way: Way, topic: string): Promise<void>;
  close?(): Promise<void>;
}
