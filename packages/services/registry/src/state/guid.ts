// Computes the GUID of a schema as Confluent's open-source Java client does (`Schema.getGuid`): the MD5 hash
// of the text, the references, the metadata and the rule set, without separators.
//
// The hash omits the type and the context, and its input is ambiguous. Two different schemas can therefore
// have the same GUID, and the caller must check for that.

import { createHash } from 'node:crypto';
import { formatUuid, type SchemaContent } from './model.ts';

/** Precedes metadata and a rule set, and marks a disabled rule. */
const PRESENT = Uint8Array.of(1);

type Part = string | Uint8Array;

export function guidOf({ text, references, metadata, ruleSet }: SchemaContent): string {
  const parts: Part[][] = [
    [text],
    ...references.map(({ name, subject, version }) => [name, subject, int32(version)]),
  ];
  if (metadata !== undefined)
    parts.push([PRESENT], ...[metadata.tags, metadata.properties, metadata.sensitive].map(flatten));
  if (ruleSet !== undefined) {
    const rules = [ruleSet.migrationRules, ruleSet.domainRules, ruleSet.encodingRules].flatMap(
      (list) => list ?? [],
    );
    parts.push([PRESENT], ...rules.map(ruleParts), flatten(ruleSet.enableAt));
  }
  const md5 = createHash('md5');
  for (const part of parts.flat()) md5.update(part);
  return formatUuid(md5.digest('hex'));
}

function ruleParts(rule: Readonly<Record<string, unknown>>): Part[] {
  const { name, doc, kind = 'TRANSFORM', mode = 'WRITEREAD', type, tags, params, expr } = rule;
  const values = [name, doc, kind, mode, type, tags, params, expr, rule.onSuccess, rule.onFailure];
  return [...values.flatMap(flatten), ...(rule.disabled === true ? [PRESENT] : [])];
}

/** Lists the strings of a value in the order of Java's sorted sets and maps. */
function flatten(value: unknown): string[] {
  if (typeof value === 'string') return [value];
  if (Array.isArray(value)) return [...new Set(value as string[])].sort();
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([key, item]) => [key, ...flatten(item)]);
}

function int32(value: number): Uint8Array {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
}
