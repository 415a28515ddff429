// Intended differences between Moldau's REST responses and Kafka Connect's. The comparison fails on a
// difference that is not listed, and on an entry that no longer differs.

export interface IntendedDifference {
  /** Describes the calls in the documentation. */
  readonly title: string;
  readonly calls: readonly string[];
  /** Prefix of the field's path. An empty string matches all fields. */
  readonly path: string;
  readonly reason: string;
}

export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [
  {
    title: '`GET /`',
    calls: ['worker info'],
    path: 'body.commit',
    reason: 'The field `commit` is `moldau` instead of a commit hash.',
  },
  {
    title: '`POST /connectors` with a malformed body, or a validation request without `connector.class`',
    calls: [
      'create: invalid JSON',
      'create: array body',
      'create: no config',
      'create: unknown state',
      'create: object as config value',
      'validate: no class',
    ],
    path: '',
    reason:
      'An invalid request gets `400` with an explanation. Kafka Connect returns `500` with the ' +
      'exception from its library.',
  },
  {
    title: 'Creating or updating a connector with missing or invalid configs',
    calls: [
      'create: no class',
      'create: unknown class',
      'create: two invalid configs',
      'create: no name',
      'change: invalid',
    ],
    path: 'body.message',
    reason: 'Each invalid config is reported once, with the values that it accepts.',
  },
  {
    title: '`GET /connectors/NAME/tasks`',
    calls: ['tasks'],
    path: 'body.config.task.class',
    reason: 'Tasks have no Java class.',
  },
  {
    title: '`GET /connector-plugins`',
    calls: ['plugins'],
    path: 'body',
    reason:
      "The list contains Moldau's connectors. The class names of well-known equivalent connectors " +
      'are accepted as aliases.',
  },
  {
    title: '`GET /connector-plugins/NAME/config` and `PUT /connector-plugins/NAME/config/validate`',
    calls: ['plugin', 'validate', 'validate: invalid', 'validate: null config value'],
    path: 'body',
    reason: 'Each connector has different configs, and ignored configs are not listed.',
  },
];
