// A receipt proves that a subject had a schema under an id. It is an HMAC, whose key consists of a record of
// the schemas topic and a secret. A configured secret survives a failover or a restore that has lost the id.
//
// Invariants:
// - A reader of the topic cannot compute a receipt.
// - A receipt covers the subject, the id, and everything that affects decoding. That includes inherited rules
//   and tags, and the texts of the referenced schemas, but not their versions, which can be lost too.

import { createHmac, hash, timingSafeEqual } from 'node:crypto';
import type { TypedSource } from '@moldau/schemas/analyzer/analyzer';
import { type Contract, mergeContract } from './data-contract.ts';

const RECEIPT_BYTES = 16;

export class Receipts {
  readonly #key: string;
  readonly #digest: string;

  /** @param stored the contract of the id, which can have parts that `requested` has inherited */
  constructor(key: string, { type, text, references }: TypedSource, requested: Contract, stored: Contract) {
    const { ruleSet, metadata } = mergeContract({}, stored, 0);
    const contracts = [requested.metadata, requested.ruleSet, metadata?.tags, ruleSet];
    this.#key = key;
    this.#digest = hash('sha256', JSON.stringify([type, text, references, contracts]));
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
