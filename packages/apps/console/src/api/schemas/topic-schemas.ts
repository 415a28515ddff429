// Derives a topic's subjects and its validation settings from its configs.
import type { TopicSchemas, Validation } from './schema-contract.ts';

/** A broker lists a validation config only if it is set. */
type ReadConfig = (name: string) => string | null | undefined;

const PARTS = ['key', 'value'] as const;

/**
 * @param readConfig undefined if the user cannot see the topic's configs
 * @param allSubjects the subjects that the user can see
 */
export function describeTopicSchemas(
  topic: string,
  readConfig: ReadConfig | undefined,
  allSubjects: readonly string[],
): Omit<TopicSchemas, 'subjects'> & { readonly subjects: string[] } {
  const config: ReadConfig = (name) => readConfig?.(name);
  const validation = PARTS.map((part): Validation => {
    const isOn = config(`confluent.${part}.schema.validation`) === 'true';
    const toAction = (value: unknown, otherwise: Validation['id']): Validation['id'] =>
      value === 'log' || value === 'reject' ? value : otherwise;
    return {
      part,
      id: isOn ? toAction(config('moldau.schema.id.validation.action'), 'reject') : 'off',
      payload: toAction(config(`moldau.${part}.payload.validation`), 'off'),
      strategy: config(`confluent.${part}.subject.name.strategy`)?.split('.').at(-1) ?? 'TopicNameStrategy',
    };
  });
  const context = config('confluent.schema.validation.context.name') ?? 'default';
  const qualifier = /^(?:default|\.?)$/.test(context) ? '' : `:.${context.replace(/^\./, '')}:`;
  const prefix = `${qualifier}${topic}-`;
  // A record name contains no hyphen, so `orders-eu-value` is not a subject of the topic `orders`.
  const suffix = validation.some(({ strategy }) => strategy === 'TopicRecordNameStrategy')
    ? /^[^-]+$/
    : /^(?:key|value|\w+(?:\.\w+)+)$/;
  return {
    keySubject: `${prefix}key`,
    valueSubject: `${prefix}value`,
    subjects: allSubjects.filter((name) => name.startsWith(prefix) && suffix.test(name.slice(prefix.length))),
    validation: readConfig === undefined ? null : validation,
  };
}
