// The sequence of REST calls that both workers receive. It covers a connector's life cycle and common
// mistakes.

export interface Call {
  readonly name: string;
  /** Method and path. */
  readonly call: string;
  /** An object is sent as JSON. A string is sent unchanged. */
  readonly body?: unknown;
  readonly type?: string;
  /** The call is repeated until the response matches, because many operations complete asynchronously. */
  readonly until?: RegExp;
}

/** `{file}` is replaced with a separate file for each worker. */
const FILE_SINK_CONFIG = {
  'connector.class': 'org.apache.kafka.connect.file.FileStreamSinkConnector',
  'tasks.max': '1',
  file: '{file}',
  topics: 'lines',
  'key.converter': 'org.apache.kafka.connect.storage.StringConverter',
  'value.converter': 'org.apache.kafka.connect.storage.StringConverter',
};
const partition = { kafka_topic: 'lines', kafka_partition: 0 };
const offsetsBody = (offset: unknown): object => ({
  offsets: [{ partition, offset: { kafka_offset: offset } }],
});
const STATUS = 'GET /connectors/file/status';

/**
 * Matches a status in which the connector and exactly `tasks` tasks are in this state. Each changes state
 * independently.
 */
const allInState = (state: string, tasks = 1): RegExp =>
  new RegExp(
    `"connector":\\{"state":"${state}"[^}]*\\},"tasks":\\[(\\{[^}]*"state":"${state}"[^}]*\\},?){${tasks}}\\]`,
  );

export const CALLS: readonly Call[] = [
  { name: 'worker info', call: 'GET /' },
  { name: 'health', call: 'GET /health' },
  { name: 'no connectors', call: 'GET /connectors' },
  { name: 'no connectors, expanded', call: 'GET /connectors?expand=status' },
  { name: 'unknown path', call: 'GET /nothing' },
  { name: 'unknown method', call: 'DELETE /connectors' },
  { name: 'unknown connector', call: 'GET /connectors/none' },
  { name: 'unknown connector: config', call: 'GET /connectors/none/config' },
  { name: 'unknown connector: status', call: 'GET /connectors/none/status' },
  { name: 'unknown connector: tasks', call: 'GET /connectors/none/tasks' },
  { name: 'unknown connector: task', call: 'GET /connectors/none/tasks/0/status' },
  { name: 'unknown connector: topics', call: 'GET /connectors/none/topics' },
  { name: 'unknown connector: offsets', call: 'GET /connectors/none/offsets' },
  { name: 'unknown connector: pause', call: 'PUT /connectors/none/pause' },
  { name: 'unknown connector: resume', call: 'PUT /connectors/none/resume' },
  { name: 'unknown connector: stop', call: 'PUT /connectors/none/stop' },
  { name: 'unknown connector: restart', call: 'POST /connectors/none/restart' },
  { name: 'unknown connector: restart with tasks', call: 'POST /connectors/none/restart?includeTasks=true' },
  { name: 'unknown connector: restart a task', call: 'POST /connectors/none/tasks/0/restart' },
  { name: 'unknown connector: patch', call: 'PATCH /connectors/none/config', body: { a: 'b' } },
  { name: 'unknown connector: alter offsets', call: 'PATCH /connectors/none/offsets', body: offsetsBody(0) },
  { name: 'unknown connector: reset', call: 'DELETE /connectors/none/offsets' },
  { name: 'unknown connector: delete', call: 'DELETE /connectors/none' },

  { name: 'create: invalid JSON', call: 'POST /connectors', body: '{', type: 'application/json' },
  { name: 'create: wrong content type', call: 'POST /connectors', body: '{}', type: 'text/plain' },
  { name: 'create: array body', call: 'POST /connectors', body: [] },
  { name: 'create: no config', call: 'POST /connectors', body: { name: 'file' } },
  { name: 'create: no class', call: 'POST /connectors', body: { name: 'file', config: { topics: 'lines' } } },
  {
    name: 'create: unknown class',
    call: 'POST /connectors',
    body: { name: 'file', config: { ...FILE_SINK_CONFIG, 'connector.class': 'Nothing' } },
  },
  {
    name: 'create: two invalid configs',
    call: 'POST /connectors',
    body: { name: 'file', config: { ...FILE_SINK_CONFIG, topics: '', 'tasks.max': 'many' } },
  },
  {
    name: 'create: mismatched name',
    call: 'POST /connectors',
    body: { name: 'file', config: { ...FILE_SINK_CONFIG, name: 'x' } },
  },
  { name: 'create: no name', call: 'POST /connectors', body: { config: FILE_SINK_CONFIG } },
  {
    name: 'create: unknown state',
    call: 'POST /connectors',
    body: { name: 'file', config: FILE_SINK_CONFIG, initial_state: 'x' },
  },
  {
    name: 'create: object as config value',
    call: 'POST /connectors',
    body: { name: 'file', config: { ...FILE_SINK_CONFIG, a: {} } },
  },
  {
    name: 'create',
    call: 'POST /connectors',
    body: { name: 'file', config: { ...FILE_SINK_CONFIG, 'tasks.max': 1 } },
  },
  { name: 'create again', call: 'POST /connectors', body: { name: 'file', config: FILE_SINK_CONFIG } },
  { name: 'running', call: STATUS, until: allInState('RUNNING') },
  { name: 'info', call: 'GET /connectors/file' },
  { name: 'config', call: 'GET /connectors/file/config' },
  { name: 'tasks', call: 'GET /connectors/file/tasks' },
  { name: 'task status', call: 'GET /connectors/file/tasks/0/status' },
  { name: 'unknown task', call: 'GET /connectors/file/tasks/7/status' },
  { name: 'non-numeric task', call: 'GET /connectors/file/tasks/x/status' },
  { name: 'topics', call: 'GET /connectors/file/topics', until: /lines/ },
  { name: 'topics: reset', call: 'PUT /connectors/file/topics/reset' },
  { name: 'all names', call: 'GET /connectors' },
  { name: 'all, expanded', call: 'GET /connectors?expand=status&expand=info&expand=x' },
  { name: 'offsets', call: 'GET /connectors/file/offsets', until: /kafka_offset/ },
  { name: 'offsets: alter while running', call: 'PATCH /connectors/file/offsets', body: offsetsBody(0) },
  { name: 'offsets: reset while running', call: 'DELETE /connectors/file/offsets' },

  { name: 'change', call: 'PUT /connectors/file/config', body: { ...FILE_SINK_CONFIG, 'tasks.max': '2' } },
  { name: 'changed', call: STATUS, until: allInState('RUNNING', 2) },
  {
    name: 'change: mismatched name',
    call: 'PUT /connectors/file/config',
    body: { ...FILE_SINK_CONFIG, name: 'x' },
  },
  {
    name: 'change: invalid',
    call: 'PUT /connectors/file/config',
    body: { ...FILE_SINK_CONFIG, 'tasks.max': '0' },
  },
  { name: 'patch', call: 'PATCH /connectors/file/config', body: { 'tasks.max': '1' } },
  { name: 'patched', call: STATUS, until: allInState('RUNNING') },
  { name: 'restart', call: 'POST /connectors/file/restart' },
  { name: 'restart with tasks', call: 'POST /connectors/file/restart?includeTasks=true' },
  { name: 'restarted', call: STATUS, until: allInState('RUNNING') },
  {
    name: 'restart only failed',
    call: 'POST /connectors/file/restart?includeTasks=true&onlyFailed=true',
    until: allInState('RUNNING'),
  },
  { name: 'restart a task', call: 'POST /connectors/file/tasks/0/restart' },
  { name: 'restart an unknown task', call: 'POST /connectors/file/tasks/7/restart' },
  { name: 'pause', call: 'PUT /connectors/file/pause' },
  { name: 'paused', call: STATUS, until: allInState('PAUSED') },
  { name: 'resume', call: 'PUT /connectors/file/resume' },
  { name: 'resumed', call: STATUS, until: allInState('RUNNING') },
  { name: 'stop', call: 'PUT /connectors/file/stop' },
  { name: 'stopped', call: STATUS, until: allInState('STOPPED', 0) },
  { name: 'stopped: tasks', call: 'GET /connectors/file/tasks' },
  { name: 'offsets: empty list', call: 'PATCH /connectors/file/offsets', body: { offsets: [] } },
  {
    name: 'offsets: no partition',
    call: 'PATCH /connectors/file/offsets',
    body: { offsets: [{ offset: null }] },
  },
  { name: 'offsets: non-numeric', call: 'PATCH /connectors/file/offsets', body: offsetsBody('x') },
  {
    name: 'offsets: source keys',
    call: 'PATCH /connectors/file/offsets',
    body: { offsets: [{ partition: { filename: 'x' }, offset: { position: 1 } }] },
  },
  {
    name: 'offsets: alter',
    call: 'PATCH /connectors/file/offsets',
    body: offsetsBody(1),
    until: /successfully/,
  },
  { name: 'offsets: altered', call: 'GET /connectors/file/offsets' },
  { name: 'offsets: reset', call: 'DELETE /connectors/file/offsets' },
  { name: 'offsets: none', call: 'GET /connectors/file/offsets' },

  { name: 'plugins', call: 'GET /connector-plugins' },
  { name: 'plugin', call: 'GET /connector-plugins/FileStreamSink/config' },
  { name: 'plugin: unknown', call: 'GET /connector-plugins/Nothing/config' },
  {
    name: 'validate',
    call: 'PUT /connector-plugins/FileStreamSink/config/validate',
    body: { name: 'x', ...FILE_SINK_CONFIG },
  },
  {
    name: 'validate: invalid',
    call: 'PUT /connector-plugins/FileStreamSink/config/validate',
    body: { name: 'x', ...FILE_SINK_CONFIG, 'tasks.max': 'many' },
  },
  {
    name: 'validate: null config value',
    call: 'PUT /connector-plugins/FileStreamSink/config/validate',
    body: { name: 'x', ...FILE_SINK_CONFIG, 'tasks.max': null },
  },
  {
    name: 'validate: no class',
    call: 'PUT /connector-plugins/FileStreamSink/config/validate',
    body: { name: 'x' },
  },
  {
    name: 'validate: mismatched class',
    call: 'PUT /connector-plugins/Other/config/validate',
    body: FILE_SINK_CONFIG,
  },

  // Kafka Connect changes log levels only through log4j, which this worker's class path lacks.
  { name: 'loggers: no level', call: 'PUT /admin/loggers/mine', body: {} },

  { name: 'delete', call: 'DELETE /connectors/file' },
  { name: 'deleted', call: 'GET /connectors', until: /^\[\]$/ },
  { name: 'deleted: status', call: STATUS, until: /404/ },
  {
    name: 'create stopped',
    call: 'POST /connectors',
    body: { name: 'file', config: FILE_SINK_CONFIG, initial_state: 'STOPPED' },
  },
  { name: 'created stopped', call: STATUS, until: allInState('STOPPED', 0) },
];
