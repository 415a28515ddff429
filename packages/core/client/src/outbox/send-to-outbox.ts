// Sends a record from within an application's PostgreSQL transaction. The record travels through the WAL,
// and `moldau cdc --outbox` publishes it exactly once if the transaction commits.
//
// Invariant: the record is serialized before the first statement, so an invalid one changes nothing.

import { NodeClientRandom } from '@moldau/runtime/node';
import { checkOptions } from '../errors/check-options.ts';
import { clientError } from '../errors/kafka-error.ts';
import type { Sendable } from '../producer/producer-api.ts';
import {
  serializeHeaders,
  serializeKey,
  serializeValue,
  topicName,
} from '../producer/record-serialization.ts';
import { resolveSchedule } from '../producer/scheduled-records.ts';
import type { AnyTopic } from '../topic.ts';
import { formatOutboxMessage, MAX_OUTBOX_BYTES, OUTBOX_FUNCTION } from './outbox-message.ts';
import { resolvePart } from './resolve-part.ts';

/**
 * A connection with an open transaction: a `Client` or a `PoolClient` of `pg`, or the argument that Prisma's
 * `$transaction()` or TypeORM's `transaction()` passes to its callback.
 */
export type OutboxConnection =
  | { query(text: string, values: string[]): Promise<{ readonly rows: Rows } | Rows> }
  | { $queryRawUnsafe(text: string, ...values: string[]): Promise<unknown> };

type Rows = readonly unknown[];

export interface OutboxOptions {
  /**
   * The outbox table, as `schema.table`. It must match the source's `outbox.table`. Default: the outbox that
   * the source has created.
   */
  readonly table?: string;
}

/** The key, value, headers and schedule of a record. A `delay` counts from when the source publishes it. */
export type OutboxRecord<T extends AnyTopic | string> = Omit<Sendable<T>, 'partition' | 'timestamp'>;

/** The WAL keeps a record only for the slots that exist. Without one, it would be lost without an error. */
const HAS_SLOT = 'exists (select from pg_catalog.pg_replication_slots where database = current_database())';
const START_SOURCE = 'Start "moldau cdc --outbox" once before the application.';

/** The failures of a call of the outbox's function, by SQLSTATE. */
const CALL_FAILURES = new Map([
  ['3F000', { problem: 'the database has no outbox', hint: START_SOURCE }],
  [
    '42501',
    {
      problem: "the database's user may not write to the outbox",
      hint: `As the source's user, or as the outbox's owner, run: GRANT EXECUTE ON FUNCTION ${OUTBOX_FUNCTION} TO the_user;`,
    },
  ],
]);

/**
 * Sends a record if, and only if, the connection's transaction commits. Records arrive in the order of the
 * commits.
 *
 *     await client.query('begin');
 *     await client.query('insert into orders values ($1)', [order.id]);
 *     await sendToOutbox(client, orders, { key: order.id, value: order });
 *     await client.query('commit');
 *
 * @throws KafkaError SERIALIZATION_FAILED, INVALID_ARGUMENT (for example above about 750 kB),
 *   INVALID_STATE if no source has started yet or the user lacks the grant, or the connection's error. Roll
 *   the transaction back after any of them.
 */
export async function sendToOutbox<T extends AnyTopic | string>(
  connection: OutboxConnection,
  topic: T,
  record: OutboxRecord<T>,
  options: OutboxOptions = {},
): Promise<void> {
  checkOptions('sendToOutbox()', options, { table: true });
  await writeToOutbox(connection, topicName(topic), [await toOutboxMessage(topic, record)], options);
}

/** Writes the messages in order with one statement, so they commit together even without a transaction. */
export async function writeToOutbox(
  connection: OutboxConnection,
  topic: string,
  messages: string[],
  options: OutboxOptions,
): Promise<void> {
  const values = messages.map((_, index) => `($${index + 1}::text)`).join(', ');
  const source = `from (values ${values}) as messages (message) where ${HAS_SLOT}`;
  const table = options.table
    ?.split('.')
    .map((part) => `"${part.replaceAll('"', '""')}"`)
    .join('.');
  // The results are text, because Prisma cannot read `void`.
  const rows = await query(
    connection,
    table === undefined
      ? `select ${OUTBOX_FUNCTION}(message)::text ${source}`
      : `insert into ${table} (message) select message ${source} returning id::text`,
    messages,
  ).catch((cause: unknown) => {
    const failure = table === undefined ? CALL_FAILURES.get(sqlStateOf(cause)) : undefined;
    if (failure === undefined) throw cause;
    throw clientError('INVALID_STATE', failure.problem, { topic, hint: failure.hint, cause });
  });
  if (rows.length === 0)
    throw clientError('INVALID_STATE', 'the database has no replication slot, so the record would be lost', {
      topic,
      hint: START_SOURCE,
    });
  // The insert is in the WAL now, so the table can stay empty.
  if (table === undefined) return;
  for (const { id } of rows as { id: string }[])
    await query(connection, `delete from ${table} where id = $1`, [id]);
}

/** Prisma has a code of its own, and PostgreSQL's in `meta`. */
function sqlStateOf(error: unknown): string {
  const { code, meta } = (error ?? {}) as { code?: unknown; meta?: { code?: unknown } };
  return String(meta?.code ?? code);
}

async function query(connection: OutboxConnection, text: string, values: string[]): Promise<Rows> {
  // Prisma is first, because its client has a property `query` if the schema has a model of that name.
  if ('$queryRawUnsafe' in connection) return (await connection.$queryRawUnsafe(text, ...values)) as Rows;
  if (typeof connection.query !== 'function')
    throw clientError('INVALID_ARGUMENT', 'the connection has no method query() or $queryRawUnsafe()', {
      hint: 'Pass a transaction of pg, Prisma or TypeORM. With another library, use toOutboxMessage().',
    });
  const result = await connection.query(text, values);
  return 'rows' in result ? result.rows : result;
}

/**
 * Returns the text that `sendToOutbox` writes, for an ORM that builds its own statements. Pass it to
 * `_moldau_outbox.send(text)`, or insert it into your own outbox table.
 *
 * @throws KafkaError SERIALIZATION_FAILED or INVALID_ARGUMENT, or a schema registry's error
 */
export async function toOutboxMessage<T extends AnyTopic | string>(
  topic: T,
  record: OutboxRecord<T>,
): Promise<string> {
  const name = topicName(topic);
  checkOptions('a record in the outbox', record as OutboxRecord<string>, {
    key: true,
    value: true,
    headers: 'opaque',
    delay: true,
    deliverAt: true,
    scheduleId: true,
  });
  const sendable = record as Sendable<string>;
  const key = serializeKey(topic, sendable);
  const value = serializeValue(topic, sendable);
  const headers = serializeHeaders(topic, sendable.headers) ?? [];
  const schedule = resolveSchedule(name, sendable, headers, new NodeClientRandom());
  const message = formatOutboxMessage({
    topic: name,
    key: await resolvePart(name, 'key', key),
    value: await resolvePart(name, 'value', value),
    headers: headers.map((header) => [header.key, header.value]),
    schedule,
  });
  const size = Buffer.byteLength(message);
  if (size <= MAX_OUTBOX_BYTES) return message;
  throw clientError(
    'INVALID_ARGUMENT',
    `the record has ${size} bytes in base64, but the outbox allows ${MAX_OUTBOX_BYTES}`,
    {
      topic: name,
      hint: 'Store the data in a table, and send its key.',
    },
  );
}
