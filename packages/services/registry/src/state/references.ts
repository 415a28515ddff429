// Resolves a schema's references to the texts that the analyzer and the codecs need.
//
// Invariant: the work is bounded, even if the stored references form a cycle.

import type { TypedSource } from '@moldau/schemas/analyzer/analyzer';
import type { Reference, SchemaContent } from './model.ts';
import { RegistryError } from './registry-error.ts';
import type { RegistryState } from './registry-state.ts';
import { qualify } from './subject-name.ts';

/** These two limits count direct and indirect references. */
export const MAX_REFERENCES = 1000;
const MAX_REFERENCED_CHARACTERS = 8 * 1024 * 1024;
const MAX_REFERENCE_DEPTH = 100;

/**
 * Soft-deleted versions are resolved too, because existing records can depend on them. If two references
 * have the same name, the first one is used.
 *
 * @throws RegistryError if a reference is missing, is cyclic or exceeds a limit
 */
export function resolveSource(
  state: RegistryState,
  { type, text, references }: Pick<SchemaContent, 'type' | 'text' | 'references'>,
  context: string,
): TypedSource {
  const resolved = new Map<string, { name: string; text: string }>();
  const path: unknown[] = [];
  let characters = 0;
  const visit = (reference: Reference, parentContext: string): void => {
    const { name } = reference;
    if (resolved.has(name)) return;
    const entry = state.version(qualify(reference.subject, parentContext), reference.version);
    if (entry === undefined) throw invalidReference(reference, 'does not exist. Register it first');
    const { schema } = entry;
    if (schema.type !== type) throw invalidReference(reference, `has the type ${schema.type}, not ${type}`);
    if (path.includes(entry)) throw invalidReference(reference, 'refers to itself');
    if (path.push(entry) > MAX_REFERENCE_DEPTH)
      throw invalidReference(reference, `is nested more than ${MAX_REFERENCE_DEPTH} references deep`);
    for (const nested of schema.references) visit(nested, schema.context);
    path.pop();
    resolved.set(name, { name, text: schema.text });
    characters += schema.text.length;
    if (resolved.size > MAX_REFERENCES || characters > MAX_REFERENCED_CHARACTERS)
      throw invalidReference(
        reference,
        `exceeds the limit of ${MAX_REFERENCES} references with ${MAX_REFERENCED_CHARACTERS} characters`,
      );
  };
  for (const reference of references) visit(reference, context);
  return { type, text, references: [...resolved.values()] };
}

export const invalidReference = ({ name, subject, version }: Reference, problem: string): RegistryError =>
  new RegistryError(
    'INVALID_SCHEMA',
    `Invalid schema: the reference '${name}' (subject '${subject}', version ${version}) ${problem}.`,
  );
