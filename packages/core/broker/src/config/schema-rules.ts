// Derives a topic's schema validation rules from its configs, and rejects the combinations that the broker
// cannot apply.
import { scheduleTargetOf } from '@moldau/protocol/records/schedule';
import type { PartRules, SchemaRules } from '@moldau/protocol/records/schema-validator';
import { type ConfigLookup, readTable } from './config-definition.ts';
import { SCHEMA_VALIDATION_CONFIGS, TOPIC_CONFIGS } from './definitions/topic-configs.ts';
import { INTERNAL_TOPICS } from './internal-topics.ts';

const PARTS = ['key', 'value'] as const;
const CONTEXT_NAME = /^[\w.-]{0,255}$/;

/** Returns undefined if the topic validates neither keys nor values. */
export function readSchemaRules(lookup: ConfigLookup): SchemaRules | undefined {
  const { idAction, context, ...parts } = readTable(SCHEMA_VALIDATION_CONFIGS, lookup);
  const [key, value] = PARTS.map((part): PartRules | undefined => {
    const { enabled, strategy, payload } = parts[part];
    if (enabled) return { strategy, id: idAction, payload };
    return payload === 'off'
      ? undefined
      : { strategy, id: payload, payload, isPlainJson: strategy === 'topic' };
  });
  if (key === undefined && value === undefined) return undefined;
  return { key, value, context: context === 'default' ? '.' : context.replace(/^\.?/, '.') };
}

/** Returns true if a violation at this level or a later one can reject a batch. */
export function canReject({ key, value }: SchemaRules, from: 'id' | 'payload'): boolean {
  return [key, value].some((part) => part?.payload === 'reject' || (from === 'id' && part?.id === 'reject'));
}

/** The topic whose configs are validated, and the registry of the process that validates them. */
export interface RulesTarget {
  readonly topic: string;
  readonly registry: { readonly enabled: boolean; readonly topic: string };
}

/** Returns the reason why the topic's validation configs cannot be applied, if there is one. */
export function findSchemaRulesError(lookup: ConfigLookup, target?: RulesTarget): string | undefined {
  const { context } = SCHEMA_VALIDATION_CONFIGS;
  if (!CONTEXT_NAME.test(context.read(lookup)))
    return `${context.name} must have at most 255 letters, digits, periods, underscores and hyphens.`;
  const rules = readSchemaRules(lookup);
  if (rules === undefined) return undefined;
  const { enabled, payload } = SCHEMA_VALIDATION_CONFIGS[rules.value === undefined ? 'key' : 'value'];
  const { name } = enabled.read(lookup) ? enabled : payload;
  if (TOPIC_CONFIGS.acceptsDeadLetters.read(lookup) && canReject(rules, 'id'))
    return (
      `A topic with ${TOPIC_CONFIGS.acceptsDeadLetters.name}=true cannot reject records by their schema, ` +
      `because dead letters would be lost. Use the action "log", or remove ${name}.`
    );
  if (target === undefined) return undefined;
  if (!target.registry.enabled)
    return `${name} requires the built-in schema registry, which moldau.schema.registry.enable=false disables.`;
  if (isInternalTarget(target)) return `${name} cannot be enabled for the internal topic ${target.topic}.`;
  return undefined;
}

/** Returns true for the broker's own topics. For all other topics, validation ignores the topic's name. */
export function isInternalTarget({ topic, registry }: RulesTarget): boolean {
  return topic === registry.topic || INTERNAL_TOPICS.has(topic) || scheduleTargetOf(topic) !== undefined;
}
