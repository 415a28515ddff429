// Intended differences between Moldau's REST responses and Kafka Connect's. The comparison fails on a
// difference that is not listed, and on an entry that no longer differs.

export interface MeantDifference {
  readonly calls: readonly string[];
  /** Prefix of the field's path. An empty string matches all fields. */
  readonly path: string;
  readonly reason: string;
}

export const MEANT: readonly MeantDifference[] = [
  {
    calls: ['the worker'],
    path: 'body.commit',
    reason: 'It says that this is Moldau.',
  },
  {
    calls: [
      'create: no JSON',
      'create: a list',
      'create: no settings',
      'create: unknown state',
      'create: a setting is an object',
      'validate: no class',
    ],
    path: '',
    reason:
      'What the caller has to mend is `400`, and says what it is; Kafka Connect answers `500` with what its library threw.',
  },
  {
    calls: [
      'create: no class',
      'create: unknown class',
      'create: two settings wrong',
      'create: no name',
      'change: wrong',
    ],
    path: 'body.message',
    reason: 'Each wrong setting is named once, with what it has to be.',
  },
  {
    calls: ['tasks'],
    path: 'body.config.task.class',
    reason: 'There are no Java classes of tasks.',
  },
  {
    calls: ['plugins'],
    path: 'body',
    reason: 'The connectors are ours. The names of the well-known ones that do the same are understood.',
  },
  {
    calls: ['plugin', 'validate', 'validate: wrong', 'validate: a setting is null'],
    path: 'body',
    reason: 'Each connector has its own settings, and those that do nothing here are not shown.',
  },
];
