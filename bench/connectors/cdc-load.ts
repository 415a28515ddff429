// The table, the changes and the JVM that the benchmarks `cdc` and `replica` share.

/** The flags of Kafka's connect-distributed.sh. */
export const JAVA_FLAGS = ['-Xms256M', '-Xmx2G', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20'];
export const POSTGRES_CONFIG = ['fsync = on', 'max_wal_size = 4GB', 'autovacuum = off'];
export const CREATE_ORDERS =
  'create table orders (id bigint primary key, customer int not null, status text, total numeric(10,2), note text, placed timestamptz)';

/** Returns the statements that add the orders 1 to `rows`. */
export function insertOrders(rows: number): string {
  return `insert into orders select i, i % 1000, 'paid', i % 9999 / 100.0, md5(i::text), now() - i * interval '1.5 s' from generate_series(1, ${rows}) i;
    analyze orders`;
}

/** Returns a statement that sets the status of the orders 1 to `rows`, in that order. */
export function updateOrders(rows: number, perTransaction: number, status: string): string {
  return `do $$ begin for i in 0..${rows - 1} by ${perTransaction} loop set local synchronous_commit = off;
    update orders set status = '${status}' where id > i and id <= least(i + ${perTransaction}, ${rows}); commit; end loop; end $$`;
}

/** Returns the number of changes of each backlog, and the size of its transactions. */
export function listBacklogs(rows: number): (readonly [changes: number, perTransaction: number])[] {
  return [
    [Math.round(rows / 10), 1],
    [Math.round(rows / 3), 100],
    [rows, 10_000],
  ];
}

export function jsonConverters(hasSchemas: boolean): Record<string, string> {
  return Object.fromEntries(
    ['key', 'value'].flatMap((part) => [
      [`${part}.converter`, 'org.apache.kafka.connect.json.JsonConverter'],
      [`${part}.converter.schemas.enable`, String(hasSchemas)],
    ]),
  );
}
