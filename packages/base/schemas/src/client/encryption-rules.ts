// Finds the rules with which Confluent's serializers encrypt a record. Moldau executes no rules, so its
// writers would store those fields in plain text. Not a public API.

import { MoldauError } from '@moldau/primitives';
import type { SchemaDefinition } from './registry-client.ts';

type Rule = { readonly type?: unknown; readonly disabled?: unknown } | null;

/** @throws MoldauError INVALID_ARGUMENT if records with this schema must be encrypted */
export function rejectEncryptionRules({ ruleSet }: Pick<SchemaDefinition, 'ruleSet'>): void {
  const rules = Object.values(ruleSet ?? {}).flat() as Rule[];
  const rule = rules.find((each) => /^ENCRYPT/i.test(String(each?.type)) && each?.disabled !== true);
  if (rule === undefined) return;
  throw new MoldauError(
    'INVALID_ARGUMENT',
    `The schema has a rule of the type ${String(rule?.type)}. Moldau executes no rules, and would write the ` +
      "data unencrypted. Write these records with Confluent's serializer.",
  );
}
