// A receipt proves that a subject had a schema under an id. It is an HMAC, whose key consists of a record of
// the schemas topic and a configured secret. Both survive a failover or a restore that has lost the id.
//
// Invariant: a receipt covers the subject, the id, and everything in a request that affects decoding. That
// includes the texts of the referenced schemas, but not their versions, which can be lost too.

import { createHmac, hash, timingSafeEqual } from 'node:crypto';
import type { TypedSource } from '@moldau/schemas/analyzer/analyzer';
import type { Contract } from './data-contract.ts';

const RECEIPT_BYTES = 16;

export class Receipts {
  readonly #key: string;
  readonly #digest: string;

  constructor(key: string, { type, text, references }: TypedSource, { metadata, ruleSet }: Contract) {
    this.#key = key;
    this.#digest = hash('sha256', JSON.stringify([type, text, references, metadata, ruleSet]));
  }

  issue(subject: string, id: number): string {
    const mac = createHmac('sha256', this.#key).update(JSON.stringify([subject, id, this.#digest]));
    return mac.digest().toString('base64url', 0, RECEIPT_BYTES);
  }

  verify(subject: string, id: number, receipts: readonly string[]): boolean {
    const expected = Buffer.from(this.issue(subject, id));
    return receipts
      .map((receipt) => Buffer.from(receipt))
      .some((receipt) => receipt.length === expected.length && timingSafeEqual(receipt, expected));
  }
}
